"""How long the scheduler's answers take in large clusters, beside one run over the whole CIB.

The clusters are at rest, and exist only as CIBs. This machine stands in for their nodes: it runs
the commands that a live backend sends, without SSH.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import subprocess
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import cached_property
from types import SimpleNamespace
from typing import Any

from backends.backend import CommandResult
from backends.clusters.live.backend import LiveBackend
from backends.clusters.live.queries import Queries
from backends.clusters.live.state import parse_state
from backends.clusters.ssh import Login
from backends.clusters.ssh.local import LocalHost
from backends.history.why.placement import explain_placement
from backends.model.replace import replace
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from bench.caches import forget_parsed_xml
from bench.result_row import Row, timed_s
from support.pacemaker.large_clusters import at_rest, balanced, nodes, vms, with_failed_start

SIZES = ((8, 60), (8, 200), (16, 500), (16, 1000), (16, 2000))
UNEASY = (8, 300)
EVACUATED = (8, 500)
EXPLAINED = (16, 5000)
ROUNDS = 5
SINGLE = ("sh", "-c", "crm_simulate --xml-pipe --run >/dev/null")
CRM_MON = ("sh", "-c", "CIB_file=/dev/stdin crm_mon -1 --inactive --output-as=xml")


class CountingHost(LocalHost):
    """Adds up what its commands print."""

    printed_bytes = 0

    async def run(self, argv: Sequence[str], **options: Any) -> CommandResult:
        answer = await super().run(argv, **options)
        self.printed_bytes += len(answer.stdout) + len(answer.stderr)
        return answer


class PaperBackend(LiveBackend):
    """Answers about a CIB as if it were that of a live cluster."""

    def __init__(self, cib: bytes) -> None:
        super().__init__(["node1"], Login(), read_only=True)
        self._cib = cib
        self.node = CountingHost("node1", self.commands)

    async def open(self) -> None:
        forget_parsed_xml()
        shown = await self.node.run(CRM_MON, stdin=self._cib, timeout_s=600)
        cib = CommandResult(0, self._cib)
        answers = {"version": cib, "cibadmin": cib, "crm_mon": shown}
        self._reading = parse_state("node1", answers, self.agents)
        self._states.publish(replace(self._reading.cluster, queried_node="node1"))

    async def close(self) -> None:
        self._states.close()
        await self.node.close()

    async def configuration(self) -> bytes:
        return self._cib

    def forget_answers(self) -> None:
        forget_parsed_xml()
        vars(self).pop("_questions", None)

    @cached_property
    def _questions(self) -> Queries:
        async def active_host() -> LocalHost:
            return self.node

        pool: Any = SimpleNamespace(host=lambda _: self.node)
        client: Any = SimpleNamespace(active_host=active_host, reading=self._reading)
        return Queries(pool, client)


def rows() -> Iterator[Row]:
    for node_count, vm_count in SIZES:
        yield from asyncio.run(_verdicts(node_count, vm_count))
    yield from asyncio.run(_verdicts(*UNEASY, balanced, ", balanced"))
    yield from asyncio.run(_verdicts(*UNEASY, with_failed_start, ", one failed start"))
    yield from asyncio.run(_verdicts(*UNEASY, _without_stickiness, ", no stickiness"))
    yield asyncio.run(_evacuation(*EVACUATED))
    yield asyncio.run(_explanation(*EXPLAINED))


def _without_stickiness(node_count: int, vm_count: int) -> bytes:
    return at_rest(node_count, vm_count).replace(b'value="100"', b'value="0"')


async def _verdicts(
    node_count: int, vm_count: int, build: Callable[[int, int], bytes] = at_rest, kind: str = ""
) -> list[Row]:
    size = f"{vm_count} VMs on {node_count} nodes{kind}"
    cib = build(node_count, vm_count)
    firsts, wholes, singles = [], [], []
    async with PaperBackend(cib) as backend:
        for _ in range(ROUNDS):
            singles.append(_single_s(cib))
            backend.forget_answers()
            started = time.monotonic()
            backend.node.printed_bytes, came = 0, []
            async for _some in backend.preview_each([vms(1)[0]], nodes(node_count)[1:]):
                came.append(time.monotonic() - started)
            firsts.append(came[0])
            wholes.append(came[-1])
            singles.append(_single_s(cib))
    beside = statistics.median(singles)
    one = "one crm_simulate"
    return [
        Row(f"first verdict, {size}", statistics.median(firsts), "s", one, beside, "1.5 times it"),
        Row(f"all verdicts, {size}", statistics.median(wholes), "s", one, beside, "4 times it"),
        Row(f"sent back, {size}", backend.node.printed_bytes / 1000, "kB", wanted="100 kB"),
    ]


async def _evacuation(node_count: int, vm_count: int) -> Row:
    async def plan(backend: PaperBackend) -> None:
        plan = await plan_evacuation(backend, "node1")
        assert len(plan.moves) == len(vms(vm_count)[::node_count])

    what = f"evacuation plan of {len(vms(vm_count)[::node_count])} of {vm_count} VMs"
    return await _beside_single(what, at_rest(node_count, vm_count), plan, 3, "10 times it")


async def _explanation(node_count: int, vm_count: int) -> Row:
    async def explain(backend: PaperBackend) -> None:
        found = await explain_placement(backend, backend.cluster, backend.cluster.vms[0])
        assert all(place.score is not None for place in found.places)

    what = f"why a VM is where it is, {vm_count} VMs on {node_count} nodes"
    return await _beside_single(what, at_rest(node_count, vm_count), explain, 1)


async def _beside_single(
    what: str,
    cib: bytes,
    work: Callable[[PaperBackend], Awaitable[None]],
    rounds: int,
    wanted: str = "",
) -> Row:
    ours, singles = [], []
    for _ in range(rounds):
        async with PaperBackend(cib) as backend:  # a new one remembers no answer
            singles.append(_single_s(cib))
            started = time.monotonic()
            await work(backend)
            ours.append(time.monotonic() - started)
            singles.append(_single_s(cib))
    single = statistics.median(singles)
    return Row(what, statistics.median(ours), "s", "one crm_simulate", single, wanted)


def _single_s(cib: bytes) -> float:
    environment = {**os.environ, "CIB_shadow_dir": "/tmp"}
    return timed_s(lambda: subprocess.run(SINGLE, input=cib, env=environment, check=True))
