"""`balance` beside Ganeti's `hbal` (Debian: ganeti-htools), and the time that its plan takes.

hbal gets the same problem: shared storage, and nothing to balance but memory.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import fmean, median
from tempfile import TemporaryDirectory

from backends.analysis.moves.balance import balance, is_even, list_candidates
from backends.journal.store import Journal
from backends.model.cluster import Cluster
from backends.model.findings import Facts, Probe, Report
from backends.model.replace import replace
from backends.operations.planning.proposal import Context
from backends.operations.workflows.move.balance import plan_balance
from bench.result_row import Row
from bench.scheduler import SINGLE, PaperBackend
from support.pacemaker.large_clusters import at_rest
from support.uneven_clusters import GiB, uneven_cluster, unevenness, with_moves

SIZES = ((3, 24, 20), (5, 80, 20), (8, 300, 6))
"""Nodes, VMs, and the number of clusters."""
GROUP = "00000000-0000-0000-0000-000000000001"


def rows() -> Iterator[Row]:
    if shutil.which("hbal"):
        for size in SIZES:
            yield from compare(*size)
    else:
        print("balance: install ganeti-htools for the comparison with hbal")
    yield asyncio.run(time_plan(8, 300))


def compare(node_count: int, vm_count: int, count: int) -> Iterator[Row]:
    generated = (uneven_cluster(node_count, vm_count, seed) for seed in range(count))
    clusters = [each for each in generated if not is_even(each)]
    ours = [_measure(each, balance(each, list_candidates(each))) for each in clusters]
    theirs = [_measure(each, run_hbal(each)) for each in clusters]
    size = f"{vm_count} VMs on {node_count} nodes"
    for n, (what, unit) in enumerate(
        (("unevenness", "points"), ("moves", "VMs"), ("moved", "GiB"))
    ):
        mine, other = (fmean(each[n] for each in results) for results in (ours, theirs))
        yield Row(f"balance, {what}, {size}", mine, unit, "hbal", other, "no more")
    alike = fmean(
        _measure(each, run_hbal(each, "--min-gain=0", f"--max-length={moves}"))[0]
        for each, (_, moves, _) in zip(clusters, ours, strict=True)
    )
    what = f"balance, unevenness after as many moves, {size}"
    yield Row(what, fmean(each[0] for each in ours), "points", "hbal", alike, "no more")


def _measure(cluster: Cluster, targets: dict[str, str]) -> tuple[float, int, float]:
    moved = [vm.memory_bytes or 0 for vm in cluster.vms if targets.get(vm.id, vm.node) != vm.node]
    return unevenness(with_moves(cluster, targets)), len(moved), sum(moved) / GiB


def run_hbal(cluster: Cluster, *options: str) -> dict[str, str]:
    """Return the node of each VM after hbal's moves."""
    with TemporaryDirectory() as folder:
        Path(folder, "in").write_text("\n".join(_describe(cluster)) + "\n")
        argv = ["hbal", "-t", "in", "-S", "out", "--ignore-dynu", "--static-kvm-node-memory=0"]
        subprocess.run([*argv, *options], cwd=folder, check=True, capture_output=True)
        instances = Path(folder, "out.balanced").read_text().split("\n\n")[2]
    return {each[0]: each[6] for each in (line.split("|") for line in instances.splitlines())}


def _describe(cluster: Cluster) -> Iterator[str]:
    """Yield the lines of the text format of htools(1)."""
    yield f"default|{GROUP}|preferred||\n"
    for node in cluster.nodes:
        total, used = (node.memory_bytes or 0) >> 20, (node.memory_used_bytes or 0) >> 20
        yield f"{node.name}|{total}|0|{total - used}|1000000|1000000|64|N|{GROUP}|1000"
    yield ""
    for vm in cluster.vms:
        yield f"{vm.id}|{(vm.memory_bytes or 0) >> 20}|0|0|running|Y|{vm.node}||sharedfile||0"
    yield "\n"


class UnevenBackend(PaperBackend):
    """Has larger VMs on each node than on the one before, and no guests to sample."""

    async def open(self) -> None:
        await super().open()
        cluster, count = self.cluster, len(self.cluster.nodes)
        vms = (
            replace(vm, memory_bytes=(2 + n % count + n % 3 * 4) * GiB)
            for n, vm in enumerate(cluster.vms)
        )
        nodes = (replace(node, memory_bytes=640 * GiB) for node in cluster.nodes)
        self._states.publish(with_moves(replace(cluster, vms=tuple(vms), nodes=tuple(nodes)), {}))

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        return Facts(node)


async def time_plan(node_count: int, vm_count: int) -> Row:
    cib, ours, singles = at_rest(node_count, vm_count), [], []
    for _ in range(3):
        with TemporaryDirectory() as folder:
            async with UnevenBackend(cib) as backend:
                began = _cpu_s()
                moves, _ = await plan_balance(Context(backend, Journal(Path(folder)), Report(())))
                ours.append((planned := _cpu_s()) - began)
                environment = {**os.environ, "CIB_shadow_dir": folder}
                await asyncio.to_thread(
                    subprocess.run, SINGLE, input=cib, env=environment, check=True
                )
                singles.append(_cpu_s() - planned)
    what = f"CPU time to plan a balance of {len(moves)} of {vm_count} VMs"
    return Row(what, median(ours), "s", "one crm_simulate", median(singles), "5 times it")


def _cpu_s() -> float:
    """Return the CPU time of this process and of its children that have ended."""
    return sum(os.times()[:4])
