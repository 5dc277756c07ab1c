"""The board at rest, started as a command in a terminal."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from backends.model.text import UNKNOWN
from bench.result_row import timed_s
from support.terminal import Terminal

COMMAND_VARIABLE = "VMFERRY_BENCH_COMMAND"
"""Names the `vmferry` of another tree, to be measured instead of ours."""
VMFERRY = Path(os.environ.get(COMMAND_VARIABLE) or Path(sys.executable).with_name("vmferry"))
_UNKNOWN_LOAD = re.compile(rf"\b(cpu|mem) \S* +{UNKNOWN}")


def environment(home: Path) -> dict[str, str]:
    return {"PATH": os.environ["PATH"], "HOME": str(home)}


@contextmanager
def board(
    ssh_config: Path, home: Path, *options: str, columns: int = 120, lines: int = 40
) -> Iterator[Terminal]:
    """Open the board on the lab, and wait for its VMs. libvirt's numbers may come later."""
    argv = [str(VMFERRY), *options, "--ssh-config", str(ssh_config), "alpha"]
    with Terminal(argv, environment(home), columns=columns, lines=lines) as terminal:
        terminal.until(lambda text: "web1" in text and "cpu" in text, "the board")
        yield terminal


def wait_for_numbers(terminal: Terminal) -> None:
    """Read until the board shows the load of each node."""
    terminal.until(lambda text: not _UNKNOWN_LOAD.search(text), "the board's numbers")


def command_s(argv: list[str], home: Path) -> float:
    """How long a command takes. Raises CalledProcessError."""
    run = partial(subprocess.run, check=True, stdout=subprocess.DEVNULL, env=environment(home))
    return timed_s(lambda: run(argv))
