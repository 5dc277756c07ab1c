"""Each profile is set up once. After that the machines go on from its snapshot, within seconds."""

from __future__ import annotations

import subprocess
from contextlib import AbstractContextManager
from pathlib import Path

from lab import files, guest
from lab.system import ENVIRONMENT, LabError
from machines import image
from machines.machine import PATIENCE_S
from machines.rack import Rack, running

SCRIPTS = Path(__file__).with_name("profiles")
FUNCTIONS = image.FILES / "functions.sh"
PROFILES = ("gfs2", "lvmlockd", "ocfs2", "drbd", "sbd", "nfs")


def start(profile: str) -> AbstractContextManager[Rack]:
    """The machines with a profile, whose VM `web` runs on alpha. Builds what is missing."""
    disk = image.prepare()
    base = _snapshot("base", disk, None, [])
    of_guest = [image.FILES / "domain.xml", files.FILES / "guest.c"]
    return running(disk, _snapshot(profile, disk, base, of_guest))


def _snapshot(name: str, disk: Path, base: Path | None, inputs: list[Path]) -> Path:
    script = SCRIPTS / f"{name}.sh"

    def build(snapshot: Path) -> None:
        print(f"setting up the machines: {name}", flush=True)
        with running(disk, base) as rack:
            _set_up(rack, script)
            rack.save(snapshot)

    return image.cached(name, base or disk, [FUNCTIONS, script, *inputs], build)


def _set_up(rack: Rack, script: Path) -> None:
    guest.build(rack.directory / "guest")
    if subprocess.call(
        ["bash", "-c", '. "$0"; . "$1"', FUNCTIONS, script],
        stdin=subprocess.DEVNULL,
        cwd=rack.directory,
        env={**ENVIRONMENT, "FILES": str(image.FILES)},
        timeout=PATIENCE_S,
    ):
        errors = rack.alpha.run("journalctl -p warning -n 30; crm_mon -1r", check=False)
        raise LabError(f"{script} failed. On alpha:\n{errors}")
