"""The command line on a simulated cluster, in a pseudo-terminal."""

from __future__ import annotations

import sys
from pathlib import Path

from support.paths import ROOT, TESTS
from support.terminal import Terminal

PROGRAM = TESTS / "support/cli/on_simulated.py"


def on_terminal(home: Path, *args: str, speed: int = 60) -> Terminal:
    """`speed`: how much faster than a real cluster it is."""
    argv = [sys.executable, str(PROGRAM), str(speed), "calm", *args]
    environment = {"HOME": str(home), "PYTHONPATH": str(ROOT)}
    return Terminal(argv, environment, columns=100, lines=24)
