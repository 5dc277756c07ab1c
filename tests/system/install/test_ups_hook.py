"""The hook for a UPS, among programs that only note how they were called."""

import subprocess

import pytest

from backends.model.other_cib import VARIABLES
from support.guides import find_block, read_guide
from support.paths import ROOT

STAND_IN = """#!/bin/sh
line="${0##*/} $*"
echo "$line"
case $line in $FAILING*) exit "${CODE-4}" ;; esac
"""
SYSTEMCTL = """#!/bin/sh
[ "$1" != is-active ] || exec test -e "${0%/*}/unit-is-active"
"""
SYSTEMD_RUN = """#!/bin/sh
[ "$FAILING" != systemd-run ] || exit 1
until [ "$1" = true ] || [ -x "$1" ]; do shift; done
echo "in a unit: $*" >&2
exec "$@"
"""


@pytest.fixture
def hook(tmp_path):
    programs = dict.fromkeys(("vmferry", "upsmon"), STAND_IN)
    programs["systemctl"] = SYSTEMCTL + STAND_IN
    programs["systemd-run"] = SYSTEMD_RUN
    programs["systemd-cat"] = '#!/bin/sh\nshift 2\nexec "$@"\n'
    programs["sleep"] = '#!/bin/sh\necho waiting\nrm "${0%/*}/unit-is-active"\n'
    for folder in ("bin", "libexec"):
        (tmp_path / folder).mkdir()
    for name, text in programs.items():
        (tmp_path / "bin" / name).write_text(text)
        (tmp_path / "bin" / name).chmod(0o755)
    script = (ROOT / "packaging/vmferry-ups").read_text()
    for folder in ("/etc/vmferry/", "/run/", "/proc/"):
        script = script.replace(folder, f"{tmp_path}/")
    (tmp_path / "uptime").write_text("100.25 7.00\n")
    path = tmp_path / "libexec/vmferry-ups"
    path.write_text(script)
    path.chmod(0o755)

    def run(words, failing="nothing", code=4, **variables):
        environment = {"PATH": str(tmp_path / "bin"), "FAILING": failing, "CODE": str(code)}
        return subprocess.run(
            [path, *words.split()],
            env=environment | variables,
            start_new_session=True,
            capture_output=True,
            text=True,
        )

    return run


@pytest.mark.parametrize("failing", ["nothing", "vmferry", "systemctl stop", "systemd-run"])
def test_shutdown_ends_the_start_first_and_always_powers_off(hook, failing):
    first, second, last = hook("shutdown 5m", failing).stdout.splitlines()
    assert first == "systemctl stop vmferry-start.service"
    assert second.startswith("vmferry shutdown-cluster") and second.endswith("--within 5m --yes")
    assert last == "systemctl poweroff"


def test_a_refused_poweroff_is_repeated_without_inhibitors(hook):
    last = hook("shutdown 5m", "systemctl poweroff").stdout.splitlines()[-1]
    assert last == "systemctl poweroff --ignore-inhibitors"


@pytest.mark.parametrize("variable", VARIABLES)
@pytest.mark.parametrize("words", ["begin", "shutdown 5m", "start 5m"])
def test_nothing_runs_while_another_cib_is_selected(hook, words, variable):
    ended = hook(words, **{variable: "1"})
    assert (ended.returncode, ended.stdout) == (4, "")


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


@pytest.mark.parametrize("verb", ["rehearse", "shutdown"])
def test_rehearsal_and_shutdown_run_in_a_unit(hook, verb):
    assert f"vmferry-ups {verb}-here 5m" in hook(f"{verb} 5m").stderr


def test_rehearsal_without_a_unit_says_what_it_cannot_test(hook):
    ended = hook("rehearse 5m", "systemd-run")
    assert "--dry-run" in ended.stdout and "real drill" in ended.stderr


def test_rehearsal_does_not_fall_back_to_the_defaults(hook, tmp_path):
    (tmp_path / "ups.toml").touch()
    assert hook("rehearse 5m", "vmferry*ups.toml --check-config", 2).returncode == 2


@pytest.mark.parametrize("verb", ["shutdown", "start"])
@pytest.mark.parametrize("code", [0, 1, 2, 3, 4, 130])
def test_faulty_file_falls_back_to_the_defaults(hook, tmp_path, verb, code):
    (tmp_path / "ups.toml").touch()
    ended = hook(f"{verb} 5m", "vmferry*ups.toml", code)
    falls_back = code in (2, 3, 4)
    assert ("--config /dev/null" in ended.stdout.partition("poweroff")[0]) == falls_back
    assert ended.returncode == (0 if falls_back or verb == "shutdown" else code)


def test_fallback_keeps_the_deadline(hook, tmp_path):
    (tmp_path / "ups.toml").touch()
    slow = f'#!/bin/sh\necho "$*"\necho 140.5 >{tmp_path}/uptime\nexit 3\n'
    (tmp_path / "bin/vmferry").write_text(slow)
    assert "--config /dev/null --elapsed 40 " in hook("shutdown 5m").stdout


def test_killed_hook_keeps_its_deadline_without_a_unit(hook, tmp_path):
    (tmp_path / "bin/vmferry").write_text('#!/bin/sh\necho "$*"\nkill -KILL 0\n')
    assert "--elapsed 0 " in hook("shutdown 5m", "systemd-run").stdout
    (tmp_path / "uptime").write_text("190.75 9.00\n")
    assert "--elapsed 90 " in hook("shutdown 5m", "systemd-run").stdout


def test_second_call_only_waits_for_the_unit_of_the_first(hook, tmp_path):
    (tmp_path / "bin/unit-is-active").touch()
    assert hook("shutdown 5m", "systemd-run").stdout == "waiting\n"
