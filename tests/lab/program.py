"""Lets the lab's nodes run this checkout's vmferry, whichever Python their release has."""

from __future__ import annotations

import shlex
import shutil
import sys
import sysconfig
from pathlib import Path

from lab.system import write
from support.paths import PROGRAM

ON_NODE = "/opt/lab-vmferry"


def install_program(root: Path) -> None:
    """Write `ON_NODE` below a node's root, and copy this machine's Python if the node lacks it."""
    python, library = Path(sys.executable).resolve(), sysconfig.get_path("stdlib")
    if not Path(f"{root}{python}").exists():
        shutil.copy(python, f"{root}{python}")
        shutil.copytree(library, f"{root}{library}", symlinks=True, dirs_exist_ok=True)
    # Python finds its virtual environment by the name under which it is called.
    words = shlex.join(map(str, (PROGRAM.with_name("python"), python, PROGRAM)))
    write(Path(f"{root}{ON_NODE}"), f'#!/bin/bash\nexec -a {words} "$@"\n', 0o755)
