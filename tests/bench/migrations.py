"""How good the forecast of a migration is, and what vmferry adds to its duration."""

from __future__ import annotations

import json
import statistics
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from bench.board import VMFERRY, environment
from bench.result_row import Row, timed_s
from lab import Lab
from lab.pace import dirtying
from support.terminal import Terminal

LOADS = ((0.0, 30), (3.0, 100), (6.0, 60), (8.0, 20))
"""Of web2: the MiB that it writes in a second, and of how many."""
ROUND = ("web2", "web2", "web2", "web1", "app1")
"""Limited to 22 and 14 MiB/s, and not at all."""
PAIRS = 5


def forecasts(lab: Lab, home: Path) -> Iterator[Row]:
    """Twenty migrations, from a vmferry that has not seen any."""
    measured = []
    for load in LOADS:
        with dirtying(lab, "web2", *load):
            measured += [_migrate(lab, home / "forecasts", vm) for vm in ROUND]
    lab.reset()
    hits = [(least, most) for least, real, most in measured if least <= real <= most]
    narrow = sum(most <= 2 * least for least, most in hits)
    every = "; ".join(f"{real:.1f} s for {least:g}–{most:g}" for least, real, most in measured)
    unit = f"of {len(measured)}"
    yield Row("durations within their forecast", len(hits), unit, limit=every)
    yield Row("and with an upper end of at most twice the lower", narrow, unit, wanted="16")


def _migrate(lab: Lab, home: Path, vm: str) -> tuple[float, float, float]:
    """The lower end of the forecast, the real duration, and the upper end."""
    argv = [*_command(lab, vm), "--yes", "--json"]
    done = subprocess.run(argv, env=environment(home), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    documents = [json.loads(line) for line in done.stdout.splitlines()]
    [forecast] = next(each["forecasts"] for each in documents if "forecasts" in each)
    result = next(each["result"] for each in documents if each.get("result"))
    least, most = forecast["duration_s"] or (0, 0)
    return least, result["duration_s"], most


def _command(lab: Lab, vm: str) -> list[str]:
    target = _next_node(lab, vm)
    return [str(VMFERRY), "migrate", vm, target, f"--ssh-config={lab.ssh_config}", "alpha"]


def _next_node(lab: Lab, vm: str) -> str:
    return lab.nodes[(lab.nodes.index(lab.where(vm)) + 1) % len(lab.nodes)]


def arrival(lab: Lab, home: Path) -> Iterator[Row]:
    """In turns with Pacemaker's own tools, which leave their constraint behind."""
    arrived, ended, theirs = [], [], []
    for _ in range(PAIRS):
        with Terminal(_command(lab, "web2"), environment(home)) as terminal:
            terminal.until_writes("[y/N]")
            terminal.type("y\r")
            arrived.append(timed_s(partial(terminal.until_writes, ": moved live")))
            ended.append(arrived[-1] + timed_s(partial(terminal.until_writes, ", paused ")))
            terminal.end()
        move = f"crm_resource --move -r web2 -N {_next_node(lab, 'web2')} && crm_resource --wait"
        theirs.append(timed_s(partial(lab.run, "alpha", "sh", "-c", move)))
        lab.run("alpha", "crm_resource", "--clear", "-r", "web2")
    lab.reset()
    beside = "crm_resource --move and --wait", statistics.median(theirs)
    yield Row("from Enter to the arrival", statistics.median(arrived), "s", *beside, "2 s more")
    yield Row("and to the result, after the closing check", statistics.median(ended), "s", *beside)
