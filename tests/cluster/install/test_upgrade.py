"""From the wheel and the .deb of earlier releases to those of this tree."""

import json
import shutil
import subprocess
import sys
import venv

import pytest

from lab.pace import held
from lab.system import call
from support.install.builds import EARLIER_COMMITS, built, built_earlier
from support.install.machine import ENVIRONMENT, HOME, in_new_machine
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.dist


@pytest.fixture(scope="module", params=EARLIER_COMMITS)
def debian(request, tmp_path_factory):
    def install(machine):
        shutil.copy(built_earlier(request.param, "*.deb"), machine.path("/old.deb"))
        shutil.copy(built("*.deb"), machine.path("/new.deb"))
        machine.as_root("dpkg", "--install", "/old.deb")

    yield from in_new_machine(
        "trixie", tmp_path_factory.mktemp("debian"), ["openssh-client"], install
    )


def test_the_new_deb_finishes_a_move_that_the_old_one_began(debian, settled_lab):
    lab, move = settled_lab, ("vmferry", "migrate", "web1", "charlie", "alpha", "--yes")
    debian.trust(lab)
    before, journal = lab.guest("web1"), debian.path(f"{HOME}/.local/state/vmferry/acts")

    def leftovers():
        cib = lab.run("alpha", "cibadmin", "--query", "--scope", "configuration")
        return [each for each in ("cli-prefer-web1", 'on-fail="block"') if each in cib]

    def is_copying():
        return any(each[1:] == ("web1", "migrate_to") for each in lab.cluster.pending())

    with held(lab, "web1"), subprocess.Popen(debian.command(*move), env=ENVIRONMENT) as old:
        try:
            lab.wait(is_copying, PATIENCE_S, "web1 migrates")
        finally:
            old.kill()
    assert len(leftovers()) == 2 and list(journal.glob("*.jsonl"))

    debian.as_root("dpkg", "--install", "--refuse-downgrade", "--skip-same-version", "/new.deb")
    assert debian.run("vmferry", "--version").stdout.split()[1] in built("*.deb").name
    present = debian.run("find", "/opt/vmferry").stdout.splitlines()
    assert set(present) <= set(debian.run("dpkg", "--listfiles", "vmferry").stdout.splitlines())

    finished = debian.run("vmferry", "clear", "app1", "alpha", "--yes", "--json")
    assert json.loads(finished.stdout.splitlines()[-1])["event"] == "done", finished.stderr
    assert not leftovers() and not list(journal.glob("*.jsonl"))
    assert lab.where("web1") == "charlie"
    assert lab.wait_guest("web1", after_ticks=before.ticks + 2).boot_id == before.boot_id


@pytest.mark.root
def test_the_new_wheel_leaves_nothing_of_the_old_one(tmp_path):
    venv.create(tmp_path, symlinks=True)
    site = next(tmp_path.glob("lib/*/site-packages"))
    pip = (sys.executable, "-m", "pip", "--python", tmp_path / "bin/python", "install")
    for wheel, foreign in ((built_earlier("0.1.0", "*.whl"), 3), (built("*.whl"), 0)):
        call(*pip, "--upgrade", "--no-deps", "--no-index", wheel)
        names = {path.name for path in site.iterdir() if "vmferry" not in path.name}
        assert len(names - {"__pycache__"}) == foreign
