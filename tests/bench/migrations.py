"""How good the forecast of a migration is. Do not tune it on these: they judge it.

`python -m bench.migrations PROFILE` adds two on the real machines.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.board import VMFERRY, environment
from bench.result_row import Row
from lab import Lab
from lab.pace import dirtying
from machines.snapshots import start

VM = "app1"
"""It has no speed limit."""
SITES = {
    None: ((0, 300, 512, 2), (20, 1500, 2048, 3), (2, 200, 2048, 2)),
    400: ((10, 600, 1024, 4), (0, 900, 2048, 2)),
    200: ((1, 100, 384, 1),),
    100: ((3, 150, 256, 4),),
}
"""By the Mbit/s that the line carries, though its links say 10,000. Of each guest: the MiB that it
writes in a second, of how many, its memory, and how often it migrates."""


def forecasts(lab: Lab, home: Path) -> Iterator[Row]:
    """Each site has a vmferry that has not seen any migration."""
    hits = []
    for mbit_per_s, guests in SITES.items():
        for *guest, times in guests:
            with dirtying(lab, VM, *guest), _limited(lab, mbit_per_s):
                for _ in range(times):
                    target = lab.nodes[lab.nodes.index(lab.where(VM)) - 1]
                    words = (VM, target, f"--ssh-config={lab.ssh_config}", "alpha")
                    forecast, real_s = migrate(home / str(mbit_per_s), *words)
                    hits.append(bool(forecast) and forecast[0] <= real_s <= forecast[1])
                    what = f"{guest[2]} MiB over {mbit_per_s or 'unlimited'} Mbit/s"
                    yield Row(what, real_s, "s", wanted=str(forecast or "no forecast"))
    lab.reset()
    yield Row("durations within their forecast", sum(hits), f"of {len(hits)}", wanted="9 of 10")


def migrate(home: Path, *words: str) -> tuple[list[float] | None, float]:
    """The forecast, and the real duration."""
    argv = [str(VMFERRY), "migrate", *words, "--yes", "--json"]
    done = subprocess.run(argv, env=environment(home), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    documents = [json.loads(line) for line in done.stdout.splitlines()]
    [forecast] = next(each["forecasts"] for each in documents if "forecasts" in each)
    result = next(each["result"] for each in documents if each.get("result"))
    return forecast["duration_s"], result["duration_s"]


@contextmanager
def _limited(lab: Lab, mbit_per_s: int | None) -> Iterator[None]:
    """By the kernel, where neither libvirt nor vmferry looks."""
    nodes = lab.nodes if mbit_per_s else ()
    for node in nodes:
        limit = f"tbf rate {mbit_per_s}mbit burst 256kb latency 20ms"
        lab.run(node, *f"tc qdisc add dev eth0 root {limit}".split())
    try:
        yield
    finally:
        for node in nodes:
            lab.run(node, "tc", "qdisc", "del", "dev", "eth0", "root")


if __name__ == "__main__":
    with start(sys.argv[1]) as rack:
        for node in ("bravo", "alpha"):
            measured = migrate(rack.directory, "web", node, f"--ssh-config={rack.ssh_config}", node)
            print("forecast: {}, real: {} s".format(*measured), flush=True)
