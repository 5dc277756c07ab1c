"""Read Pacemaker through one node, and switch when that node falls silent or loses quorum."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from backends.aio.limits import stretch
from backends.aio.race import cancel, first_success, until_one_ends
from backends.clusters.live import newest, polling
from backends.clusters.live.fetch import fetch_state
from backends.clusters.live.members import ask_node_names
from backends.clusters.live.versions import VersionQuestions
from backends.clusters.ssh import Host, HostPool
from backends.model.cluster import LOST, CibVersion, NodeKind
from backends.model.errors import ClusterStopped, TimedOut, VmferryError
from backends.model.replace import replace
from backends.pacemaker.agents import Agents

if TYPE_CHECKING:
    from backends.clusters.live.state import PacemakerState

SILENT_AFTER_S = 1.4
"""The watch on the queried node prints a line each second. If none has come for this long, the
state is read anyway, so that it is never more than 2 s old."""
MOST_MISSED = 2
"""A node that has still sent nothing after this many further checks is given up. Checks count, not
seconds alone: after a blocked event loop or a stopped process, lines that arrived meanwhile are
read first."""
COALESCE_S = 0.002
"""One change may cause several lines: one read covers those that arrive together. Updates of the
CIB that follow at once need no wait: the node first has to start several programs for the read."""
VERSION_WITHIN_S = 1.0
"""If the watch takes longer to tell the CIB's version, the whole state is read."""
SHORTEST_PAUSE_S = 0.5
FAILOVER_S = 10.0
"""How long a request waits for another node to take over."""
FAILOVER_MOST_TIMES = 3
"""How many times `FAILOVER_S` the answer of a node that is to take over may take, as long as more
of it arrives."""
QUORUM_WITHIN_S = 3.0
"""How long the first state without quorum is withheld while the other nodes are asked."""
QUORUM_EVERY_S = 2.0
"""The pause between later searches for a node with quorum."""
LONGEST_PAUSE_S = 5.0
REST_FACTOR = 2.0
"""The pause after a read, as a multiple of the fastest recent read. It spares a large cluster.
Of several attempts only one counts: the cluster is changing then, and its state must stay fresh."""
RECENT_READS = 3
"""The pause depends on the fastest of this many reads. After a change, vmferry's own questions to
the scheduler slow down a read, and a longer pause would then delay the next change."""
_INCOMPLETE = "its answer is still incomplete (slow nodes need a higher --timeout-factor)"


class PacemakerWatcher:
    """Reads Pacemaker through one node after each change, and fails over to another node.

    `on_member` is called with the name of each member node before the first read, so that
    connections to them open meanwhile; `on_state` with each state that was read; `on_error` with
    the error when no current state can be read, and with whether the answer is only late.
    """

    def __init__(
        self,
        host_pool: HostPool,
        agents: Agents,
        on_member: Callable[[str], None],
        on_state: Callable[[PacemakerState], None],
        on_error: Callable[[VmferryError, bool], None],
    ) -> None:
        self._host_pool = host_pool
        self._agents = agents
        self._on_member = on_member
        self._on_state = on_state
        self._on_error = on_error
        self._changed = asyncio.Event()
        self._has_host = asyncio.Event()
        self._host: Host | None = None
        self._reading: PacemakerState | None = None
        self._last_line_at = 0.0
        self._announced_version: CibVersion | None = None
        self._read_at = 0.0
        self._reads = 0
        self._has_no_read = asyncio.Event()
        self._questions = VersionQuestions()
        self._watched: Host | None = None
        self._is_in_doubt = False
        """Whether an operation was reported during a read, which may or may not show it."""
        self._is_late = False

    async def active_host(self) -> Host:
        """Return the queried node. While another node takes over, wait up to `FAILOVER_S`, and
        for as long as its answer is only late.

        Raises `ClusterStopped`.
        """
        end = time.monotonic() + stretch(FAILOVER_S)
        while self._host is None and (self._is_late or time.monotonic() < end):
            with suppress(TimeoutError):
                async with asyncio.timeout(max(SHORTEST_PAUSE_S, end - time.monotonic())):
                    await self._has_host.wait()
        return self.host

    @property
    def host(self) -> Host:
        """Return the queried node. Raises `ClusterStopped` while there is none."""
        if self._host is None:
            raise ClusterStopped("no cluster node is responding", fix="wait, or check the nodes")
        return self._host

    @property
    def reading(self) -> PacemakerState:
        if self._reading is None:
            raise RuntimeError("the watcher was not opened")
        return self._reading

    async def open(self, host: Host) -> None:
        """Start with this host, and find out which node it is. Raises what `fetch_state` raises,
        and `ClusterStopped` if the node has missed a shutdown."""
        introduction = asyncio.create_task(ask_node_names(host, self._host_pool, self._on_member))
        try:
            reading = await self._read(host)
            node = await introduction
        finally:
            await cancel(introduction)
        live = reading.cluster
        if newest.lacks_majority(live) and not newest.runs_vms(live):
            newest.require_current(reading, await self._fetch_newest(reading))
        if node is not None:
            host, reading = self._host_pool.host(node), replace(reading, host=node)
        await self._accept(host, reading)

    async def open_elsewhere(self, saved: PacemakerState) -> bool:
        """Start with any node of a saved CIB that runs Pacemaker. If there is none, return `False`;
        `reading` is then the newest CIB that a node has saved."""
        self._reading = saved
        await self._search_nodes()
        return self._host is not None

    def show_saved(self) -> None:
        """Publish the saved CIB, as a stale state."""
        self._on_state(self.reading)
        self._on_error(
            ClusterStopped("Pacemaker is not running there", where=self.reading.host), False
        )

    async def refresh_saved(self) -> None:
        before = self.reading
        if self._host is None:
            await self._search_nodes()
        if self._host is None and self.reading is not before:
            self.show_saved()

    async def _search_nodes(self) -> None:
        """Take a Pacemaker that most nodes belong to, or else the newest CIB."""
        await until_one_ends(self._wait_for_majority(), self._take_newest())

    async def _wait_for_majority(self) -> None:
        """End only if there is one. A node that is off then delays nothing."""
        with suppress(VmferryError):
            host, reading = await self._fail_over()
            if not newest.lacks_majority(reading.cluster):
                await self._accept(host, reading)
                return
        await asyncio.Event().wait()

    async def _take_newest(self) -> None:
        """Take the newest saved CIB, and then any Pacemaker that is not behind it."""
        found = await self._fetch_newest(self.reading, FAILOVER_S)
        if self._host is not None:
            return  # Pacemaker has started meanwhile.
        self._reading = found
        hosts = [host for host in self._list_hosts() if host.connected]
        with suppress(VmferryError):
            if hosts:
                attempts = map(self._try_host, hosts)
                await self._accept(*await first_success(*attempts, raises=VmferryError))

    async def _fetch_newest(
        self, known: PacemakerState, within_s: float = QUORUM_WITHIN_S
    ) -> PacemakerState:
        hosts = map(self._host_pool.host, newest.list_absent_members(known.cluster))
        return await newest.fetch_newest(known, hosts, self._agents, within_s)

    async def find_missed_shutdown(self) -> str | None:
        live = self.reading
        if self._host is None or not newest.lacks_majority(live.cluster):
            return None
        saved = await self._fetch_newest(live)
        is_missed = newest.has_missed_shutdown(self.reading.cluster, saved.cluster)
        return saved.host if is_missed and newest.runs_vms(self.reading.cluster) else None

    def _list_hosts(self) -> list[Host]:
        return [self._host_pool.host(node.name) for node in self.reading.status.nodes]

    def look(self) -> None:
        """Read soon, because vmferry has changed something."""
        self._changed.set()

    async def read_now(self) -> None:
        """Read at once. Raises what `active_host` and `fetch_state` raise."""
        host = await self.active_host()
        is_due = self._changed.is_set()
        self._changed.clear()  # this read covers it
        try:
            while not await self._read_from(host):
                host = await self.active_host()
        except BaseException:
            if is_due or self._is_in_doubt:
                self._changed.set()
            raise
        self._read_if_outdated()

    async def _read_from(self, host: Host) -> bool:
        """Read a state, and return whether it is accepted. If not, the caller has to ask again."""
        try:
            reading = await self._read(host)
        except TimedOut as silence:
            # The watch may not have noticed yet, for instance while it is being started.
            silent = host
            try:
                host, reading = await self._fail_over()
            except VmferryError:
                raise silence from None
            if self._host is silent:
                self._host = None
                self._has_host.clear()
        return await self._accept(host, reading)

    async def switch_to(self, host: Host) -> None:
        """Query this node from now on, if it has quorum. Raises what `fetch_state` raises."""
        reading = await self._read(host)
        if reading.cluster.quorum and self._host is not None:
            self._publish(host, reading)
            self._changed.set()  # The watch on the old node ends with its next read.

    async def catch_up(self) -> None:
        """Read at once, unless the node confirms that the CIB still has the version of the last
        state. Raises what `read_now` raises."""
        host = await self.active_host()
        if self._can_ask and not self._changed.is_set():
            version = await self._questions.ask(VERSION_WITHIN_S * host.pace.factor)
            if version is not None and self._reads:  # that read may bring this version
                await self._has_no_read.wait()
            is_same = self.reading.proven and version == self.reading.cib.version
            if version is not None and is_same and self._host is host:
                return
        await self.read_now()

    @property
    def _can_ask(self) -> bool:
        """Whether the CIB's version tells if the state is current. Fencing is not in the CIB."""
        if not self._questions.is_open or self._watched is not self._host:
            return False
        cluster = self.reading.cluster
        is_fencing = any(event.status == "pending" for event in cluster.fencing)
        return not is_fencing and not any(node.unclean for node in cluster.nodes)

    async def run(self) -> None:
        """Watch for changes and read them, until cancelled."""
        failures = 0
        while True:
            try:
                if self._host is None:
                    await self._accept(*await self._fail_over())
                failures = 0
                await self._listen(self.host)
            except VmferryError as error:
                # One slow node is no silent cluster: that takes a failover which has failed.
                self._is_late = self._host is not None and isinstance(error, TimedOut)
                self._host = None
                self._has_host.clear()
                self._on_error(error, self._is_late)
                await asyncio.sleep(min(SHORTEST_PAUSE_S * failures, LONGEST_PAUSE_S))
                failures += 1

    async def _listen(self, host: Host) -> None:
        self._last_line_at = time.monotonic()
        self._watched, self._questions = host, VersionQuestions()
        async with host.converse(polling.COMMAND) as (lines, watch):
            await until_one_ends(
                self._read_lines(host, lines),
                self._questions.send(watch.write),
                self._read_if_silent(host),
                self._read_on_change(host),
                self._leave_minority(host),
            )

    async def _leave_minority(self, host: Host) -> None:
        """Search for quorum whenever this node has none. Return once another node is queried."""
        while self._host is host:
            await asyncio.sleep(QUORUM_EVERY_S)
            if self.reading.cluster.quorum is False:
                found = await self._find_quorum(self.reading, FAILOVER_S)
                if found is not None and not self.reading.cluster.quorum:
                    self._publish(*found)

    async def _read_lines(self, host: Host, lines: AsyncIterator[str]) -> None:
        async for line in lines:
            self._last_line_at = time.monotonic()
            self._handle_line(line)
        raise TimedOut("it no longer sends anything", where=host.name)

    def _handle_line(self, line: str) -> None:
        if line.startswith(polling.SIGN_OF_LIFE):
            if (version := self._questions.take(line)) is None:
                return
        else:
            version = polling.parse_version(line)
        if version is not None:
            self._announced_version = version
            self._read_if_outdated()
        elif not line and self._reads:
            self._is_in_doubt = True
        else:
            self._changed.set()

    def _read_if_outdated(self) -> None:
        """Read again if the watch has reported an unknown version. During a read this waits for its
        result, which may already have that version."""
        if self._reads:
            return
        version, self._announced_version = self._announced_version, None
        is_in_doubt, self._is_in_doubt = self._is_in_doubt, False
        if version is not None and version != self.reading.cib.version:
            self._changed.set()
        elif is_in_doubt and self._can_ask:
            self._questions.post()
        elif is_in_doubt:
            self._changed.set()

    async def _read_if_silent(self, host: Host) -> None:
        missed, last_line_at, answered_bytes = 0, self._last_line_at, host.answered_bytes
        while True:
            limit_s = SILENT_AFTER_S * host.pace.factor
            silent_in_s = self._last_line_at + limit_s - time.monotonic()
            if silent_in_s > 0 or self._last_line_at != last_line_at:
                missed = 0
            elif host.answering and host.answered_bytes != answered_bytes:
                missed = max(0, missed - 1)  # its lines wait behind a large answer
            elif missed == MOST_MISSED:
                silent_s = time.monotonic() - self._last_line_at
                raise TimedOut(f"it sent nothing for {silent_s:.0f} s", where=host.name)
            else:
                missed += 1
            last_line_at, answered_bytes = self._last_line_at, host.answered_bytes
            if silent_in_s <= 0:
                self._changed.set()
                silent_in_s = limit_s
                self._report_delay(host)
            await asyncio.sleep(silent_in_s)

    def _report_delay(self, host: Host) -> None:
        """Report a node that is not given up, but has sent no whole line or answer for too long."""
        behind_s = time.monotonic() - max(self._last_line_at, self._read_at)
        if behind_s > (MOST_MISSED + 1) * SILENT_AFTER_S * host.pace.factor:
            self._on_error(TimedOut(_INCOMPLETE, where=host.name), True)

    async def _read_on_change(self, host: Host) -> None:
        took_s: deque[float] = deque(maxlen=RECENT_READS)
        while True:
            await self._changed.wait()
            await asyncio.sleep(COALESCE_S)
            if not self._changed.is_set():
                continue
            self._changed.clear()
            started = time.monotonic()
            await self._accept(host, reading := await self._read(host))
            if self._host is not host:
                self._changed.set()
                return
            self._read_if_outdated()
            took_s.append((time.monotonic() - started) / reading.attempts)
            await asyncio.sleep(REST_FACTOR * min(took_s))

    async def _read(self, host: Host) -> PacemakerState:
        self._reads += 1
        self._has_no_read.clear()
        try:
            reading = await fetch_state(host, self._agents, self._reading)
            if host is self._host and reading.host != self.reading.host:
                return replace(reading, host=self.reading.host)  # the node's name, not the host's
            return reading
        finally:
            self._reads -= 1
            if not self._reads:
                self._has_no_read.set()

    async def _accept(self, host: Host, reading: PacemakerState) -> bool:
        """Publish the state, or that of a node with quorum if this node has just lost quorum.

        A minority takes the healthy nodes for lost, and a write to its CIB does not reach them.
        Return `False`, and publish nothing, if another node has taken over during the read.
        """
        found = None
        was_searched = self._host is not None and self.reading.cluster.quorum is False
        if reading.cluster.quorum is False and not was_searched:
            found = await self._find_quorum(reading, QUORUM_WITHIN_S)
        if self._host not in (None, host):
            return False
        self._publish(*(found or (host, reading)))
        return True

    async def _find_quorum(
        self, minority: PacemakerState, within_s: float
    ) -> tuple[Host, PacemakerState] | None:
        """Return the first node outside this partition that reports quorum, with its state."""

        async def ask(name: str) -> tuple[Host, PacemakerState]:
            host = self._host_pool.host(name)
            while True:
                reading = await fetch_state(host, self._agents, minority)
                if reading.cluster.quorum:
                    return host, reading
                if reading.cluster.quorum is False:
                    raise ClusterStopped("it has no quorum", where=name)
                await asyncio.sleep(SHORTEST_PAUSE_S)  # its partition is electing a DC

        nodes = minority.cluster.nodes
        if others := [n.name for n in nodes if n.kind is NodeKind.MEMBER and n.state in LOST]:
            with suppress(TimeoutError, VmferryError):
                async with asyncio.timeout(stretch(within_s)):
                    return await first_success(*map(ask, others), raises=VmferryError)
        return None

    def _publish(self, host: Host, reading: PacemakerState) -> None:
        self._host = host
        self._reading = reading
        self._is_late = False
        self._read_at = time.monotonic()
        if not reading.proven:
            self._changed.set()
        self._has_host.set()
        self._on_state(reading)

    async def _fail_over(self) -> tuple[Host, PacemakerState]:
        """Return the first node that answers. Raises the error of the last one that did not."""
        return await first_success(*map(self._try_host, self._list_hosts()), raises=VmferryError)

    async def _try_host(self, host: Host) -> tuple[Host, PacemakerState]:
        """Read from this node, and wait as long as more of its answer arrives."""
        reading = asyncio.create_task(self._read(host))
        try:
            answered_bytes, limit_s = -1, FAILOVER_S * host.pace.factor
            for _ in range(FAILOVER_MOST_TIMES):
                if host.answered_bytes == answered_bytes:
                    break
                answered_bytes = host.answered_bytes
                if (await asyncio.wait({reading}, timeout=limit_s))[0]:
                    break
            if not reading.done():
                raise TimedOut(f"no answer within {limit_s:g} s", where=host.name)
            newest.require_current(reading.result(), self.reading)
            return host, reading.result()
        finally:
            await cancel(reading)
