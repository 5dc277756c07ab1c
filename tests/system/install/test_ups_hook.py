"""The hook for a UPS, among programs that only note how they were called."""

import shutil
import subprocess

import pytest

from support.guides import find_block, read_guide
from support.paths import ROOT

STAND_IN = """#!/bin/sh
line="${0##*/} $*"
echo "$line"
case $line in "$FAILING"*) exit 4 ;; esac
"""


@pytest.fixture
def hook(tmp_path):
    programs = dict.fromkeys(("vmferry", "systemctl", "upsmon"), STAND_IN)
    programs["systemd-cat"] = '#!/bin/sh\nshift 2\nexec "$@"\n'
    for folder in ("bin", "libexec"):
        (tmp_path / folder).mkdir()
    for name, text in programs.items():
        (tmp_path / "bin" / name).write_text(text)
        (tmp_path / "bin" / name).chmod(0o755)
    path = shutil.copy(ROOT / "packaging/vmferry-ups", tmp_path / "libexec")

    def run(words, failing="nothing"):
        environment = {"PATH": str(tmp_path / "bin"), "FAILING": failing}
        return subprocess.run(
            [path, *words.split()], env=environment, capture_output=True, text=True
        )

    return run


@pytest.mark.parametrize("failing", ["nothing", "vmferry", "systemctl stop"])
def test_shutdown_ends_the_start_first_and_always_powers_off(hook, failing):
    first, second, last = hook("shutdown 5m", failing).stdout.splitlines()
    assert first == "systemctl stop vmferry-start.service"
    assert second.startswith("vmferry shutdown-cluster") and second.endswith("--within 5m --yes")
    assert last == "systemctl poweroff"


@pytest.mark.usefixtures("hook")
def test_the_guides_script_for_apcupsd_shuts_down_in_its_place(tmp_path):
    script = find_block(read_guide("power-cut"), "apcupsd").replace("/opt/vmferry", str(tmp_path))
    environment = {"PATH": str(tmp_path / "bin"), "FAILING": "nothing"}
    ended = subprocess.run(
        ["/bin/sh", "-c", script], env=environment, capture_output=True, text=True
    )
    assert ended.stdout.endswith("--within 10m --yes\nsystemctl poweroff\n")
    assert ended.returncode == 99  # apccontrol then leaves out its own shutdown.


@pytest.mark.parametrize(
    "words", ["", "--help", "shutdown", "shutdown --help", "shutdown 5m --dry-run", "begin now"]
)
def test_wrong_arguments_run_nothing(hook, words):
    ended = hook(words)
    assert (ended.returncode, ended.stdout) == (2, "")
    assert "usage" in ended.stderr


@pytest.mark.parametrize(("failing", "code"), [("nothing", 0), ("vmferry", 4), ("systemctl", 1)])
def test_rehearsal_fails_with_the_plan_or_without_the_unit(hook, failing, code):
    ended = hook("rehearse 5m", failing)
    assert ended.returncode == code
    assert "--dry-run" in ended.stdout
    assert "--yes" not in ended.stdout and "poweroff" not in ended.stdout
