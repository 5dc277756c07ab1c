"""From the wheel and the .deb of earlier releases to those of this tree."""

import json
import shutil
import subprocess
import sys
import venv

import pytest

from lab.pace import held, hurried
from lab.system import call
from support.engine.aftermath import Aftermath
from support.engine.node_witness import boot_ids, rebooted_since
from support.engine.operator import REFUSED
from support.install.builds import EARLIER_COMMITS, OLDEST, PREVIOUS, built, built_earlier
from support.install.machine import ENVIRONMENT, HOME, in_new_machine
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.dist

JOURNAL = f"{HOME}/.local/state/vmferry/acts"


@pytest.fixture
def debian(old_release, tmp_path_factory):
    def install(machine):
        shutil.copy(built_earlier(old_release, "*.deb"), machine.path("/old.deb"))
        shutil.copy(built("*.deb"), machine.path("/new.deb"))
        machine.as_root("dpkg", "--install", "/old.deb")

    yield from in_new_machine(
        "trixie", tmp_path_factory.mktemp("debian"), ["openssh-client"], install
    )


def upgrade(debian):
    debian.as_root("dpkg", "--install", "--refuse-downgrade", "--skip-same-version", "/new.deb")
    assert debian.run("vmferry", "--version").stdout.split()[1] in built("*.deb").name
    present = debian.run("find", "/opt/vmferry").stdout.splitlines()
    assert set(present) <= set(debian.run("dpkg", "--listfiles", "vmferry").stdout.splitlines())


@pytest.mark.parametrize("old_release", EARLIER_COMMITS)
def test_the_new_deb_finishes_a_move_that_the_old_one_began(debian, settled_lab):
    lab, move = settled_lab, ("vmferry", "migrate", "web1", "charlie", "alpha", "--yes")
    debian.trust(lab)
    before, journal = lab.guest("web1"), debian.path(JOURNAL)

    def leftovers():
        cib = lab.run("alpha", "cibadmin", "--query", "--scope", "configuration")
        return [each for each in ("cli-prefer-web1", 'on-fail="block"') if each in cib]

    def is_copying():
        return any(each[1:] == ("web1", "migrate_to") for each in lab.cluster.pending())

    def kill_during_copy():
        """Return false after a refusal: on a busy machine, 0.1.0 can take libvirt for hung."""
        with subprocess.Popen(debian.command(*move), env=ENVIRONMENT) as old:
            try:
                lab.wait(lambda: is_copying() or old.poll() == REFUSED, PATIENCE_S, "web1 migrates")
            finally:
                old.kill()
        return old.returncode != REFUSED

    with held(lab, "web1"):
        lab.wait(kill_during_copy, PATIENCE_S, "the old release begins the move")
    assert len(leftovers()) == 2 and list(journal.glob("*.jsonl"))

    upgrade(debian)

    finished = debian.run("vmferry", "clear", "app1", "alpha", "--yes", "--json")
    assert json.loads(finished.stdout.splitlines()[-1])["event"] == "done", finished.stderr
    assert not leftovers() and not list(journal.glob("*.jsonl"))
    assert lab.where("web1") == "charlie"
    assert lab.wait_guest("web1", after_ticks=before.ticks + 2).boot_id == before.boot_id


@pytest.mark.parametrize("old_release", [PREVIOUS])
def test_the_new_deb_finishes_a_rolling_reboot_that_the_old_one_began(debian, settled_lab, tally):
    lab, journal = settled_lab, debian.path(JOURNAL)
    debian.trust(lab)
    aftermath, homes, before = Aftermath(lab, tally), lab.cluster.placement(), boot_ids(lab)

    def rolling_reboot(*words):
        hosts = [f"--host={node}" for node in lab.nodes]
        with hurried(lab):
            ended = debian.run("vmferry", "rolling-reboot", *words, *hosts, "--yes", "--json")
        assert ended.returncode == 0, ended.stdout + ended.stderr
        return json.loads(ended.stdout.splitlines()[-1])

    assert not rolling_reboot("charlie", "--pause", "before")["finished"]
    assert "charlie" in homes.values() and "charlie" not in lab.cluster.placement().values()
    assert not rebooted_since(lab, before) and list(journal.glob("*.jsonl"))

    upgrade(debian)

    assert rolling_reboot("--continue")["finished"]
    assert rebooted_since(lab, before) == {"charlie"}
    aftermath.check()
    assert lab.cluster.placement() == homes
    assert not list(journal.glob("*.jsonl"))


@pytest.mark.root
def test_the_new_wheel_leaves_nothing_of_the_old_one(tmp_path):
    venv.create(tmp_path, symlinks=True)
    site = next(tmp_path.glob("lib/*/site-packages"))
    pip = (sys.executable, "-m", "pip", "--python", tmp_path / "bin/python", "install")
    for wheel, foreign in ((built_earlier(OLDEST, "*.whl"), 3), (built("*.whl"), 0)):
        call(*pip, "--upgrade", "--no-deps", "--no-index", wheel)
        names = {path.name for path in site.iterdir() if "vmferry" not in path.name}
        assert len(names - {"__pycache__"}) == foreign
