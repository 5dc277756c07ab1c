"""This checkout's wheel, installed as pipx would install it, with the locked dependencies."""

import subprocess
import sys
from functools import partial
from pathlib import Path

from lab.network import outside_the_lab
from support.paths import ROOT


def install_wheel(python: Path, directory: Path) -> Path:
    """Return the command `vmferry` of a new environment in `directory`."""
    run = partial(outside_the_lab, partial(subprocess.run, cwd=ROOT, check=True))
    run([sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", directory])
    (wheel,) = directory.glob("*.whl")
    run([python, "-m", "venv", directory / "venv"])
    pip = [directory / "venv/bin/pip", "--quiet"]
    run([*pip, "install", "--require-hashes", "--requirement", "requirements/libvirt.txt"])
    run([*pip, "install", "--no-index", wheel])
    return directory / "venv/bin/vmferry"
