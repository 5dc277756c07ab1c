"""How good the forecast of a migration is, and what vmferry adds to its duration."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

from bench.board import VMFERRY, environment
from bench.result_row import Row
from lab import Lab
from lab.pace import dirtying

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
