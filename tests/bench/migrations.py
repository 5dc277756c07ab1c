"""How good the forecast of a migration is. Do not tune it on these: they judge it.

`python -m bench.migrations PROFILE` adds two on the real machines.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from backends.model.migration import TOLERANCE
from bench.board import VMFERRY, environment
from bench.result_row import Row
from lab import Lab
from lab.pace import dirtying, limited_links
from machines.snapshots import start

VM = "app1"
"""It has no speed limit."""
SITES = {
    None: ((0, 300, 512, "hvv"), (20, 900, 2048, "vv")),
    400: ((10, 400, 1024, "vvv"), (0, 200, 512, "v")),
    100: ((2, 100, 256, "hvv"),),
}
"""By the Mbit/s that the line carries, though its links say 10,000. Of each guest: the MiB that it
writes in a second, of how many, its memory, and who migrates it in turn: v for vmferry, h for
`crm_resource` by hand."""


def forecasts(lab: Lab, home: Path) -> Iterator[Row]:
    """Each site has a vmferry that has not seen any migration."""
    ratios = []
    for mbit_per_s, guests in SITES.items():
        for *guest, movers in guests:
            with dirtying(lab, VM, *guest), limited_links(lab, mbit_per_s):
                for mover in movers:
                    target = lab.nodes[lab.nodes.index(lab.where(VM)) - 1]
                    if mover == "h":
                        _move_by_hand(lab, target)
                        continue
                    words = (VM, target, f"--ssh-config={lab.ssh_config}", "alpha")
                    expected_s, real_s = migrate(home / str(mbit_per_s), *words)
                    ratios.append(expected_s and real_s / expected_s)
                    what = f"{guest[2]} MiB over {mbit_per_s or 'unlimited'} Mbit/s"
                    yield Row(what, real_s, "s", "its figure", expected_s)
    lab.reset()
    judged = [*filter(None, ratios)]
    hits = sum(1 / TOLERANCE <= each <= TOLERANCE for each in judged)
    what = f"migrations within a factor of {TOLERANCE} of their figure"
    yield Row(what, hits, f"of {len(judged)}", wanted="8 of 10")
    yield Row("migrations without a figure", len(ratios) - len(judged), f"of {len(ratios)}")


def _move_by_hand(lab: Lab, target: str) -> None:
    lab.cluster.ask("crm_resource", "--move", "-r", VM, "-N", target)
    lab.wait(lambda: lab.where(VM) == target and lab.cluster.is_idle(), 120, f"{VM} on {target}")
    lab.cluster.ask("crm_resource", "--clear", "-r", VM)
    lab.wait(lab.cluster.is_idle, 60, "the end of the move")


def migrate(home: Path, *words: str) -> tuple[float | None, float]:
    """The figure of the plan, and the real duration."""
    argv = [str(VMFERRY), "migrate", *words, "--yes", "--json"]
    done = subprocess.run(argv, env=environment(home), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    documents = [json.loads(line) for line in done.stdout.splitlines()]
    [forecast] = next(each["forecasts"] for each in documents if "forecasts" in each)
    result = next(each["result"] for each in documents if each.get("result"))
    return forecast["expected_s"], result["duration_s"]


if __name__ == "__main__":
    with start(sys.argv[1]) as rack:
        for node in ("bravo", "alpha"):
            measured = migrate(rack.directory, "web", node, f"--ssh-config={rack.ssh_config}", node)
            print("forecast: {}, real: {} s".format(*measured), flush=True)
