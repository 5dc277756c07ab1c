"""The CPU time of an audit with the real scheduler, and of the mark on the status line at rest."""

from __future__ import annotations

import asyncio
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace
from typing import Any

from backends.audit.run import audit
from backends.audit.text import summary
from backends.backend import CommandResult
from backends.clusters.live.queries import Queries
from backends.model.cluster import HypervisorState, LibvirtStatus
from backends.model.findings import Facts, Probe, ProbeResult
from backends.model.replace import replace
from backends.pacemaker.quorum import QUORUM
from bench import drawing
from bench.result_row import Row
from bench.scheduler import SINGLE, PaperBackend
from support.pacemaker.large_clusters import at_rest, nodes
from support.terminal import Terminal
from tui.session.audit import AuditService

NODES, VMS = 16, 300
SIZE = f"{VMS} VMs on {NODES} nodes"
ROUNDS = 3
GiB = 2**30
WITH_MARK = "from tui.cli import main; main()"
WITHOUT_MARK = (
    "from tui.session.audit import AuditService as Service; "
    f"Service.begin = lambda _: None; Service.is_checking = False; {WITH_MARK}"
)


def children_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


@dataclass(frozen=True, slots=True)
class PaperHost:
    """Stands in for a host. `Queries` uses hosts as keys, so it has to be hashable."""

    run: Callable[..., Awaitable[CommandResult]]
    connected: bool = True


class ManyNodes(PaperBackend):
    """Adds up the CPU time of each node's commands. They run one after the other, so that the time
    is known to be theirs."""

    def __init__(self, cib: bytes) -> None:
        super().__init__(cib)
        self.used_s: Counter[str] = Counter()
        self._turn = asyncio.Lock()
        self._paper_hosts = {name: PaperHost(partial(self._run, name)) for name in nodes(NODES)}

    async def _run(self, name: str, argv: Sequence[str], **options: Any) -> CommandResult:
        async with self._turn:
            before = children_s()
            answer = await self.node.run(argv, **options)
            self.used_s[name] += children_s() - before
        return answer

    async def open(self) -> None:
        await super().open()
        vms = tuple(replace(vm, memory_bytes=GiB) for vm in self.cluster.vms)
        self._states.publish(replace(self.cluster, vms=vms))
        self.sample(0)

    def sample(self, number: int) -> None:
        """A new state, in which each node uses another amount of memory."""
        measured = {
            "hypervisor": LibvirtStatus(HypervisorState.UP),
            "cpu_percent": 1.0,
            "memory_bytes": 64 * GiB,
            "memory_used_bytes": (20 + number % 2) * GiB,
        }
        sampled = tuple(replace(node, **measured) for node in self.cluster.nodes)
        self._states.publish(replace(self.cluster, nodes=sampled))

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        votes = "".join(f" {number} 1 {name}\n" for number, name in enumerate(nodes(NODES), 1))
        return Facts(node, {QUORUM.name: ProbeResult(stdout=f"Quorum: {NODES // 2 + 1}\n{votes}")})

    @property
    def _questions(self) -> Queries:
        async def active_host() -> object:
            return self._paper_hosts["node1"]

        pool: Any = SimpleNamespace(host=self._paper_hosts.get)
        client: Any = SimpleNamespace(active_host=active_host, reading=self._reading)
        return Queries(pool, client)


def rows(rest_s: float) -> Iterator[Row]:
    cib = at_rest(NODES, VMS)
    yield from asyncio.run(_all_losses(cib))
    yield from asyncio.run(_at_rest(cib, rest_s))
    yield _boards(4 * rest_s)


async def _all_losses(cib: bytes) -> list[Row]:
    singles = []
    async with ManyNodes(cib) as backend:
        began = time.process_time()
        for _ in range(ROUNDS):
            singles.append(_single_s(cib))
            backend.forget_answers()
            found = await audit(backend)
            assert found.is_survived and sum(len(each.vms) for each in found.reports) == VMS
            singles.append(_single_s(cib))
        here_s = (time.process_time() - began) / ROUNDS
    used = [each / ROUNDS for each in backend.used_s.values()]
    one = "s of CPU", "one crm_simulate", statistics.mean(singles)
    return [
        Row(f"all single losses, on the nodes, {SIZE}", sum(used), *one, "20 times it"),
        Row(f"of that on the busiest of {len(used)} nodes", max(used), *one),
        Row("besides that here", here_s, *one),
    ]


async def _at_rest(cib: bytes, rest_s: float) -> list[Row]:
    """What the board does for the mark with a state each second."""
    tasks: list[asyncio.Task[None]] = []
    answered = asyncio.Event()
    ui = SimpleNamespace(
        run_in_background=lambda _, work: tasks.append(asyncio.create_task(work())),
        redraw=answered.set,
    )
    async with ManyNodes(cib) as backend:
        service = AuditService(SimpleNamespace(backend=backend, ui=ui))
        service.begin()
        await answered.wait()
        assert not service.choose_shown().may_expire, (
            "an audit that expires is repeated, which is no rest"
        )
        backend.used_s.clear()
        began = time.process_time()
        for second in range(round(rest_s)):
            backend.sample(second)
            service.follow()
            assert service.choose_shown().is_survived and summary(service.choose_shown(), 0)
            await asyncio.sleep(1)
        here = (time.process_time() - began) / rest_s
        there = max(backend.used_s.values(), default=0) / rest_s
    return [
        Row(f"the mark at rest, here, {SIZE}", 100 * here, "% of a core", wanted="1 %"),
        Row("the mark at rest, on the busiest node", 100 * there, "% of a core", wanted="0.5 %"),
    ]


def _boards(rest_s: float) -> Row:
    """Two demos at the same time, of which one has no mark."""
    demo = ("demo", "--nodes", "8", "--vms", "200", "--scenario", "calm")

    def percent(code: str) -> float:
        with ExitStack() as stack:
            home = stack.enter_context(tempfile.TemporaryDirectory())
            argv, names = [sys.executable, "-c", code, *demo], {"PATH": os.environ["PATH"]}
            board = stack.enter_context(
                Terminal(argv, names | {"HOME": home}, columns=200, lines=50)
            )
            board.until_sees("quorum")
            drawing.settle(board)
            return drawing.cost(board, rest_s).cpu_percent

    with ThreadPoolExecutor() as pool:
        ours, theirs = pool.map(percent, (WITH_MARK, WITHOUT_MARK))
    return Row("the board at rest, 200 VMs", ours, "% of a core", "without the mark", theirs)


def _single_s(cib: bytes) -> float:
    before = children_s()
    subprocess.run(SINGLE, input=cib, env={**os.environ, "CIB_shadow_dir": "/tmp"}, check=True)
    return children_s() - before
