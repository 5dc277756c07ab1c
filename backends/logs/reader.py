"""Reads the logs of several nodes at the same time. The offsets of their clocks are removed, and so
are passwords."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import count

from msgspec import Struct

from backends.aio.race import cancel
from backends.analysis.clocks import CLOCK, ClockOffset, clock_offset, likely_offsets
from backends.backend import Backend
from backends.logs.coverage import Coverage
from backends.logs.duplicates import Duplicates
from backends.logs.parser import LineParser
from backends.model.cluster import LOST, Cluster, NodeKind
from backends.model.errors import BadAnswer, VmferryError
from backends.model.logs import LONGEST_TEXT, Gap, LogLine, LogRequest, Source
from backends.model.names import resolve
from backends.model.replace import replace
from backends.pacemaker.secrets import masked

EVERY_S = 0.25
"""How often new lines are handed on."""
MOST_WAITING = 20_000
"""The number of unparsed lines of a node that are kept."""
MOST_PARSED = 2_000
"""The number of lines of a node that are parsed for one portion, if others may be dropped."""
_PARSED_IN_ONE_GO = 100
_RECEIVED_IN_ONE_GO = 2_000
"""After so many parsed or received lines, other tasks get their turn."""
_CLOCKS_S = 3.0
"""How long the reading waits for the clock of a node."""
_ROUNDS = 4
_EXACT_S = 0.02
"""A message between nodes takes about as long, until it is logged there."""
_AGAIN_S = 3.0
"""The pause before a lost connection is tried again."""


class LogPortion(Struct, frozen=True):
    """New lines, sorted by time. `gaps`: what cannot be read at the moment. `dropped`: how many
    lines were left out since the reading began, because they came too fast."""

    lines: Sequence[LogLine]
    gaps: tuple[Gap, ...] = ()
    dropped: int = 0
    has_past: bool = True
    """Whether each node that answers has sent all that it logged before the reading began."""


Take = Callable[[LogPortion], None]


def readable_nodes(cluster: Cluster, names: Sequence[str] = ()) -> tuple[str, ...]:
    """These nodes, or all that have logs of their own. Raises `Unknown`."""
    nodes = dict.fromkeys(node.name for node in cluster.nodes if node.kind is not NodeKind.GUEST)
    return tuple(dict.fromkeys(resolve(name, nodes, "node") for name in names) or nodes)


async def read_logs(
    backend: Backend,
    nodes: Sequence[str],
    request: LogRequest,
    take: Take,
    *,
    may_drop: bool = False,
) -> None:
    """Give the lines to `take` as they come, until there are no more; if it follows, until this is
    cancelled. `may_drop`: drop the oldest lines if they come faster than they can be parsed."""
    if not nodes:
        return
    offsets = await _offsets(backend, nodes)
    readers = [
        _NodeReader(backend, node, request, offsets.get(node, 0.0), may_drop=may_drop)
        for node in nodes
    ]
    tasks = [asyncio.create_task(reader.run()) for reader in readers]
    previous: LogPortion | None = None
    try:
        ended = False
        while not ended:
            _, running = await asyncio.wait(tasks, timeout=EVERY_S)
            lines = sorted(
                [line for reader in readers for line in await reader.parsed()],
                key=lambda line: line.at,
            )
            ended = not running and not any(reader.waiting for reader in readers)
            portion = LogPortion(
                lines,
                tuple(gap for reader in readers for gap in reader.gaps),
                sum(reader.dropped for reader in readers),
                all(reader.has_past for reader in readers),
            )
            if lines or replace(portion, lines=()) != previous or ended:
                take(portion)
            previous = replace(portion, lines=())
            if not running:
                await asyncio.sleep(0)
        for task in tasks:
            task.result()
    finally:
        await cancel(*tasks)


async def _offsets(backend: Backend, nodes: Sequence[str]) -> Mapping[str, float]:
    """How far the clock of each node is ahead. A node that does not answer soon is left out, and
    nobody waits for one that the cluster has lost."""
    asked = {node: asyncio.create_task(_measure(backend, node)) for node in nodes}
    lost = {node.name for node in backend.cluster.nodes if node.state in LOST}
    try:
        expected = [task for node, task in asked.items() if node not in lost]
        await asyncio.wait(expected or asked.values(), timeout=_CLOCKS_S)
        found = {node: task.result() for node, task in asked.items() if task.done()}
    finally:
        await cancel(*asked.values())
    return likely_offsets({node: each for node, each in found.items() if each is not None})


async def _measure(backend: Backend, node: str) -> ClockOffset | None:
    """Ask for the time until the offset is known exactly enough, but only a few times."""
    found: ClockOffset | None = None
    for _ in range(_ROUNDS):
        offset = clock_offset(await backend.collect(node, [CLOCK]))
        if offset is None:
            break
        found = offset if found is None else found.and_also(offset)
        if found.most_s - found.least_s <= _EXACT_S:
            break
    return found


class _NodeReader:
    """The lines of one node. After a lost connection, it goes on after the last line."""

    def __init__(
        self,
        backend: Backend,
        node: str,
        request: LogRequest,
        ahead_s: float,
        *,
        may_drop: bool,
    ) -> None:
        self._backend = backend
        self._node = node
        self._request = _for_node(request, backend.cluster, node)
        self._ahead_s = ahead_s
        self._may_drop = may_drop
        self._parser, self._coverage = self._begin(self._request)
        self._began_at = self._last_at = request.since
        self._room = asyncio.Event()
        self._remarks: list[str] = []
        self.waiting: deque[str] = deque()
        self.dropped = 0
        self._duplicates = Duplicates()
        self._failure: Gap | None = None
        self._earlier_gaps: tuple[Gap, ...] = ()
        """Those from before the connection was lost."""

    def _begin(self, request: LogRequest) -> tuple[LineParser, Coverage]:
        cluster = self._backend.cluster
        names = {vm.domain: vm.id for vm in cluster.vms if vm.domain is not None}
        names |= {vm.id: vm.id for vm in cluster.vms}
        parser = LineParser(self._node, names, near=cluster.taken_at, ahead_s=self._ahead_s)
        return parser, Coverage(parser, request, cluster.taken_at)

    @property
    def gaps(self) -> tuple[Gap, ...]:
        gaps = (self._failure, *self._earlier_gaps, *self._coverage.gaps())
        return tuple(dict.fromkeys(filter(None, gaps)))

    @property
    def has_past(self) -> bool:
        return self._coverage.has_past or self._failure is not None

    async def run(self) -> None:
        while True:
            try:
                await self._read()
            except VmferryError as error:
                self._failure = Gap(
                    self._node, f"its logs cannot be read: {error.what}", error.fix or ""
                )
            if not self._request.follow:
                return
            await asyncio.sleep(_AGAIN_S)

    async def _read(self) -> None:
        # The past comes log by log: if it broke off, the last line says nothing of the others.
        if self._coverage.has_past and self._last_at > self._began_at:
            self._began_at = self._last_at + 1e-6
        self._duplicates.start_again()
        until = self._request.until
        by_its_clock = replace(
            self._request,
            since=self._began_at + self._ahead_s,
            until=None if until is None else until + self._ahead_s,
        )
        async with self._backend.read_log(self._node, by_its_clock) as lines:
            self._failure, counter, is_whole = None, count(1), False
            self._earlier_gaps = self.gaps
            self._parser, self._coverage = self._begin(replace(self._request, since=self._began_at))
            async for line in lines:
                is_whole = is_whole or line.startswith("#:read ")
                self.waiting.append(line)
                if len(self.waiting) > MOST_WAITING:
                    await self._make_room()
                if not next(counter) % _RECEIVED_IN_ONE_GO:
                    await asyncio.sleep(0)
        if not is_whole:
            raise BadAnswer("reading was interrupted")

    async def _make_room(self) -> None:
        """Drop a line, or wait until some are parsed. The node waits then, too."""
        if self._may_drop:
            line = self.waiting.popleft()
            if line.startswith("#:"):
                self._remarks.append(line)
            else:
                self.dropped += 1
        else:
            self._room.clear()
            await self._room.wait()

    async def parsed(self) -> list[LogLine]:
        """Parse the oldest lines that wait."""
        number = min(len(self.waiting), MOST_PARSED if self._may_drop else MOST_WAITING)
        remarks, self._remarks = self._remarks, []
        raw = [*remarks, *(self.waiting.popleft() for _ in range(number))]
        self._room.set()
        lines: list[LogLine] = []
        for start in range(0, len(raw), _PARSED_IN_ONE_GO):
            lines += self._parse(raw[start : start + _PARSED_IN_ONE_GO])
            await asyncio.sleep(0)
        return lines

    def _parse(self, raw: Sequence[str]) -> Iterator[LogLine]:
        for text in raw:
            line = self._parser.parse(text)
            if text.startswith("#:"):
                self._coverage.note(text)
            elif line and self._wants(line) and self._duplicates.is_new(text.split(":")[0], line):
                self._last_at = max(self._last_at, line.at)
                yield replace(line, text=_shorten(masked(line.text)))

    def _wants(self, line: LogLine) -> bool:
        request = self._request
        return (
            self._began_at <= line.at <= (request.until or float("inf"))
            and line.level <= request.level
            and line.source in request.sources
        )


def _for_node(request: LogRequest, cluster: Cluster, name: str) -> LogRequest:
    """A remote node runs no corosync, so that its log is not missing there."""
    node = cluster.node(name)
    if node is None or node.kind is not NodeKind.REMOTE:
        return request
    sources = tuple(source for source in request.sources if source is not Source.COROSYNC)
    return replace(request, sources=sources or request.sources)


def _shorten(text: str) -> str:
    return text if len(text) <= LONGEST_TEXT else f"{text[:LONGEST_TEXT]} … (shortened)"
