"""The live cluster: reads Pacemaker through one node and libvirt on each, and merges both."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from backends.aio.race import cancel
from backends.analysis.constraints import ids_kept_by_moves
from backends.analysis.preconditions import why_unsupported
from backends.backend import Backend, Console
from backends.clusters.hypervisor.watcher import Watcher, load_client
from backends.clusters.live.clocks import Clocks
from backends.clusters.live.config_files import search_configs
from backends.clusters.live.fetch import fetch_saved_state, load_parser
from backends.clusters.live.merge import MergeCache, Progress, affected_nodes, merge
from backends.clusters.live.sightings import Sightings
from backends.clusters.live.signs import Signs
from backends.clusters.live.watcher import PacemakerWatcher
from backends.clusters.live.writer import LiveWriter
from backends.clusters.ssh import Host, HostPool, Login
from backends.model.access import Access
from backends.model.cluster import LOST, Cluster, Migration, NodeKind, Phase, StaleSource
from backends.model.errors import ClusterStopped, Refused, Unreachable, VmferryError, is_denial
from backends.model.other_cib import OtherCib
from backends.model.plan import Action, Command, FailedOperation, Prediction, Transition
from backends.model.record import Life
from backends.model.replace import replace
from backends.model.shutdown import START_CLUSTER
from backends.pacemaker import domains
from backends.pacemaker.agents import KNOWN, Agents

if TYPE_CHECKING:
    from backends.clusters.live.queries import Queries
    from backends.clusters.live.state import PacemakerState
    from backends.history.remote import NodeHistory
    from backends.model.audit import Loss, PlannedMoves, Responses
    from backends.model.findings import Facts, Probe
    from backends.model.logs import LogRequest
    from backends.model.prompts import Ask
    from backends.pacemaker.cib.parser import VMResource

JOB_EVERY_S = 1 / 3
REST_FACTOR = 9.0
"""After a merge that took t, new statistics alone cause the next one only t times this later."""
LONGEST_REST_S = 0.15
"""Upper limit of that pause, so that a paused guest is soon shown as paused."""
LISTENS_AFTER_S = 0.5
"""The watch for changes starts at most about this long after `open`. It prints the CIB's version
first, which reveals any change that came before."""
NAMES_WITHIN_S = 12.0
"""Enough for a mount that hangs on the queried node, and then for the other nodes' answers."""
_WHILE_STOPPED_S = 2.0
"""The same while Pacemaker runs nowhere, when some nodes are usually off."""
CLOCKS_EVERY_S = 20.0
"""How often the members' clocks are compared while a setting has an end date."""
_CLOCKS_VALID_S = 600.0
"""Otherwise a write compares them again after this long."""
_BOOT_ID = "/proc/sys/kernel/random/boot_id"
_GONE_S = 0.1
"""A one-off query closes the backend within this time after its answer."""


class LiveBackend(Backend):
    """`hosts`: any nodes of the cluster, as ssh takes them; none means this machine.
    `is_brief`: for a query that ends with its first answer, and opens no console."""

    def __init__(
        self,
        hosts: Sequence[str],
        login: Login,
        *,
        read_only: bool = False,
        other_cib: OtherCib | None = None,
        is_brief: bool = False,
        agents: Agents = KNOWN,
    ) -> None:
        super().__init__(writer=None, agents=agents)
        self._hosts = tuple(hosts)
        self._login = login
        self.other_cib = other_cib
        self._read_only = read_only or other_cib is not None
        self._is_brief = is_brief
        self._connect()
        self._following: dict[str, asyncio.Task[None]] = {}
        self._progress: dict[str, Progress] = {}
        self._configured: Sequence[VMResource] = ()
        self._names: dict[str, str] = {}
        """Empty for a file that was asked for in vain."""
        self._file_titles: dict[str, str] = {}
        self._file_backings: dict[str, domains.Backing] = {}
        """By the path of the domain's XML file, as `_names` is."""
        self._unnamed: dict[str, str] = {}
        """The file of each VM whose domain's name was not found in it so far."""
        self._asked: set[tuple[str, str | None]] = set()
        """The files that were asked for, each with the node on which its VM ran then."""
        self._domains: dict[str, str] = {}
        self._titles: dict[str, str] = {}
        self._backings: dict[str, domains.Backing] = {}
        """By the id of the VM, as `_domains` is."""
        self._silence: StaleSource | None = None
        self._pacemaker: Cluster | None = None
        self._merge_cache = MergeCache()
        self._sightings = Sightings()
        self._rested_at = 0.0
        self._later: asyncio.TimerHandle | None = None

    def _connect(self) -> None:
        self._host_pool = HostPool(self._hosts, self._login, self.commands)
        self._pacemaker_watcher = PacemakerWatcher(
            self._host_pool, self.agents, self._watch, self._take_state, self._mark_stale
        )
        self._signs = Signs(
            self._pacemaker_watcher.active_host, self._host_pool.host, self._publish
        )
        self._clocks = Clocks(self._host_pool.host)
        self._watchers: dict[str, Watcher] = {}
        self._wants_events = False
        vars(self).pop("_questions", None)  # it has the pool of an earlier attempt
        self._tasks: list[asyncio.Task[None]] = []
        if not self._read_only:
            self.writer = LiveWriter(self._host_pool, self._pacemaker_watcher)

    # Both import their modules on first use, so that a one-off query does not wait for them.

    @cached_property
    def record(self) -> NodeHistory:
        """Return the cluster's history, as its nodes have recorded it."""
        from backends.clusters.live.history import node_history

        return node_history(lambda: self._host_pool, self.agents)

    @cached_property
    def _questions(self) -> Queries:
        from backends.clusters.live.queries import Queries

        return Queries(self._host_pool, self._pacemaker_watcher)

    def use_dialogs(self, ask: Ask) -> None:
        self._login.credentials.use_dialogs(ask)

    async def why_no_login(self, node: str) -> str | None:
        try:
            await self._host_pool.host(node).log_in()
        except VmferryError as error:
            return error.what if is_denial(error) else None
        return None

    def list_missing_ssh_lines(self) -> list[str]:
        return self._host_pool.list_missing_lines()

    def read_clock(self) -> float:
        return time.time() + self._clocks.find_dc(self._pacemaker_watcher.reading)

    def read_lead_s(self) -> float:
        reading = self._pacemaker_watcher.reading
        return self._clocks.find_furthest(reading) - self._clocks.find_dc(reading)

    async def compare_clocks(self) -> None:
        await self._clocks.compare(self._pacemaker_watcher.reading, _CLOCKS_VALID_S)

    async def _follow_clocks(self) -> None:
        while True:
            await asyncio.sleep(CLOCKS_EVERY_S / 4)
            await self._read_by_clock_of_dc()

    async def _read_by_clock_of_dc(self) -> None:
        """Query the DC itself if the queried node's clock differs from it, since crm_mon and
        crm_simulate evaluate end dates by the clock of the node on which they run."""
        watcher = self._pacemaker_watcher
        if self._silence or not any(each.until for each in watcher.reading.cluster.records):
            return
        await self._clocks.compare(watcher.reading, CLOCKS_EVERY_S)
        if self._signs.is_giving:
            return  # A heartbeat that stayed on a node with a fast clock would hide the new ones.
        if self._clocks.misleads(watcher.reading) and (dc := watcher.reading.cluster.dc):
            with suppress(VmferryError):
                await watcher.switch_to(self._host_pool.host(dc))

    async def show_life(self, run: str, *, is_running: bool) -> None:
        await self._signs.give(run, is_running=is_running)

    async def open(self) -> None:
        self._tasks.append(asyncio.create_task(asyncio.to_thread(self._load)))
        try:
            await self._read_first_state()
        except BaseException:
            await self._disconnect()
            self._connect()  # so that the next attempt starts afresh
            raise
        await self._read_by_clock_of_dc()
        listeners = (self._listen(), self._listen_to_libvirt(), self._signs.follow())
        self._tasks += map(asyncio.create_task, (*listeners, self._follow_clocks()))

    async def _read_first_state(self) -> None:
        watcher = self._pacemaker_watcher
        try:
            await self._host_pool.start_with(watcher.open)
        except ClusterStopped as error:
            saved = await fetch_saved_state(await self._host_pool.first_reachable(), self.agents)
            if saved is None:
                raise
            runs_elsewhere = await watcher.open_elsewhere(saved)
            shutdown = watcher.reading.cluster.shutdown
            if not shutdown and not self.accepts_stopped:
                raise  # Scripts learn from this that Pacemaker is stopped on the node they named.
            if runs_elsewhere:
                return
            if shutdown and not self.accepts_shutdown:
                what = f"{error.what}, since {shutdown}"
                fix = f"`{START_CLUSTER}` starts it again"
                raise ClusterStopped(what, where=error.where, fix=fix) from error
            watcher.show_saved()

    async def refresh_saved(self) -> None:
        await self._pacemaker_watcher.refresh_saved()

    async def find_missed_shutdown(self) -> str | None:
        return await self._pacemaker_watcher.find_missed_shutdown()

    def _load(self) -> None:
        """Import what is needed once a node has answered, while waiting for that answer."""
        load_parser()
        if not self._is_brief:
            load_client()

    async def _listen(self) -> None:
        """Watch for changes, but not at once: a one-off query has ended by then, and has started no
        watch on the node."""
        await self.settled(within_s=LISTENS_AFTER_S)
        await asyncio.sleep(_GONE_S)
        await self._pacemaker_watcher.run()

    async def _listen_to_libvirt(self) -> None:
        """Subscribe to libvirt's events once a one-off query would have ended."""
        await self.settled()
        await asyncio.sleep(_GONE_S)
        self._wants_events = True
        for watcher in self._watchers.values():
            watcher.wake()

    async def close(self) -> None:
        self._states.close()
        await self._disconnect()

    async def _disconnect(self) -> None:
        await cancel(*self._tasks, *self._following.values())
        if self._later is not None:
            self._later.cancel()
        await self._host_pool.close()

    def limit_s(self, usual_s: float) -> float:
        limits = (usual_s * self._host_pool.host(node).pace.factor for node in self._watchers)
        return max(limits, default=super().limit_s(usual_s))

    async def refresh(self) -> None:
        for watcher in self._watchers.values():
            watcher.wake()
        await self._pacemaker_watcher.read_now()

    async def catch_up(self) -> None:
        for watcher in self._watchers.values():
            watcher.wake()
        await self._pacemaker_watcher.catch_up()

    async def wait_for_libvirt(self, nodes: Collection[str | None]) -> Cluster:
        watchers = (watcher for node, watcher in self._watchers.items() if node in nodes)
        if due := [each for each in watchers if each.is_stopped or each.is_undecided]:
            await asyncio.gather(*(watcher.wait_for_result() for watcher in due))
            self._publish()
        return await super().wait_for_libvirt(nodes)

    async def list_domains(self, node: str) -> frozenset[str] | None:
        watcher = self._watchers.get(node)
        return None if watcher is None else await watcher.list_domains()

    async def read_completed_job(self, node: str, domain: str) -> Mapping[str, int] | None:
        watcher = self._watchers.get(node)
        return None if watcher is None else await watcher.read_completed_job(domain)

    async def predict(self, vms: Sequence[str], nodes: Sequence[str]) -> Mapping[str, Prediction]:
        predictions: dict[str, Prediction] = {}
        async for some in self.predict_each(vms, nodes):
            predictions |= some
        return predictions

    def predict_each(
        self, vms: Sequence[str], nodes: Sequence[str]
    ) -> AsyncGenerator[Mapping[str, Prediction]]:
        kept = ids_kept_by_moves(self.cluster, vms, nodes)
        return self._questions.predict_each(vms, nodes, kept)

    async def predict_independent(
        self, vms: Sequence[str], nodes: Sequence[str]
    ) -> Mapping[str, Mapping[str, Prediction]]:
        kept = ids_kept_by_moves(self.cluster, vms, nodes)
        return await self._questions.predict_separately(vms, nodes, kept)

    async def simulate(self, commands: Sequence[Command]) -> tuple[Action, ...]:
        self._require_supported()
        return await self._questions.simulate(commands)

    async def simulate_each(self, changes: Sequence[Sequence[Command]]) -> list[tuple[Action, ...]]:
        self._require_supported()
        return await self._questions.simulate_each(changes)

    def _require_supported(self) -> None:
        if (reason := why_unsupported(self.cluster)) is not None:
            raise Refused(reason, fix="update Pacemaker on the nodes")

    async def simulate_states(self, steps: Sequence[Sequence[Command]]) -> tuple[Transition, ...]:
        self._require_supported()
        return await self._questions.simulate_states(steps)

    async def simulate_failures(
        self, commands: Sequence[Command], failures: Sequence[FailedOperation]
    ) -> Mapping[FailedOperation, tuple[Action, ...]]:
        return await self._questions.simulate_failures(commands, failures)

    async def simulate_losses(
        self, losses: Sequence[Loss], planned: PlannedMoves | None = None
    ) -> Mapping[Loss, tuple[Action, ...]]:
        self._require_supported()
        return await self._questions.simulate_losses(losses, planned)

    async def compare_losses(
        self, losses: Sequence[Loss], planned: PlannedMoves
    ) -> tuple[Responses, Responses]:
        self._require_supported()
        both = await self._questions.compare_losses(losses, planned)
        return both or await super().compare_losses(losses, planned)

    async def scores(self, vm: str) -> Mapping[str, int]:
        return await self._questions.scores(vm)

    async def configuration(self) -> bytes:
        return self._pacemaker_watcher.reading.cib_text

    def own_boot_id(self) -> str | None:
        try:
            return Path(_BOOT_ID).read_text().strip()
        except OSError:  # not Linux
            return None

    async def entry_boot_id(self) -> str | None:
        try:
            answer = await (await self._host_pool.first_reachable()).run(("cat", _BOOT_ID))
        except VmferryError:
            return None
        return answer.stdout.decode(errors="replace").strip() or None

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        watcher = self._watchers.get(node)
        hangs = watcher is not None and await watcher.hangs()
        return await self._questions.collect(node, probes, libvirt_hangs=hangs)

    async def with_domains(self) -> Cluster:
        is_stopped = (self.cluster.shutdown or self.accepts_stopped) and self._silence is not None
        within_s = _WHILE_STOPPED_S if is_stopped else NAMES_WITHIN_S
        with suppress(TimeoutError):
            async with asyncio.timeout(self.limit_s(within_s)):
                async for cluster in self.states():
                    if not cluster.awaits_names:
                        break
        if is_stopped:
            return self.cluster  # Only a node that runs Pacemaker has the signs of life.
        async for cluster in self.states():
            if all(record.life is not Life.NOT_ASKED for record in cluster.records):
                break
        return self.cluster

    def read_log(
        self, node: str, request: LogRequest
    ) -> AbstractAsyncContextManager[AsyncIterator[str]]:
        from backends.logs import script

        return self._host_pool.host(node).stream(script.command(request))

    def console(self, vm: str, node: str) -> AbstractAsyncContextManager[Console]:
        watcher = self._watchers.get(node)
        if watcher is None:
            raise Unreachable("there is no connection to libvirt", where=node)
        name = self._domains.get(vm, vm)
        return watcher.console(name, read_only=self._read_only)

    def shell(self, node: str, size: tuple[int, int]) -> AbstractAsyncContextManager[Console]:
        if self._read_only:
            raise Refused("vmferry was started read-only: it opens no shell")
        return self._host_pool.host(node).shell(size)

    async def find_access(self, node: str) -> Access:
        return await self._host_pool.host(node).find_access()

    def _watch(self, node: str) -> None:
        if node not in self._watchers:
            host = self._host_pool.host(node)
            self._watchers[node] = Watcher(
                host,
                node,
                self._take_sample,
                lambda: self._wants_events,
                len(self._watchers),
                is_brief=self._is_brief,
            )
            self._tasks.append(asyncio.create_task(self._watchers[node].run()))

    def _take_state(self, reading: PacemakerState) -> None:
        self._silence = None
        before, self._pacemaker = self._pacemaker, reading.cluster
        for node in self._pacemaker.nodes:
            if node.kind is not NodeKind.GUEST:
                self._watch(node.name)
        if reading.cib.vms is not self._configured:
            self._configured = reading.cib.vms
            self._assign_files_to_vms()
        self._look_up_files(reading.cluster)
        self._follow(self._pacemaker)
        for name in affected_nodes(before, self._pacemaker) & set(self._watchers):
            self._watchers[name].wake()
        self._publish()

    def _mark_stale(self, error: VmferryError, late: bool) -> None:
        since = self._silence.since if self._silence else time.time()
        self._silence = StaleSource("pacemaker", error.where, since, error.what, late)
        self._publish()

    def _look_up_files(self, cluster: Cluster) -> None:
        """Ask for the files that are new. Ask for a missing one again when its VM has started or
        moved, since it may be on a file system that was not mounted."""
        places = {
            (file, vm.node if (vm := cluster.vm(name)) else None)
            for name, file in self._unnamed.items()
        }
        if due := places - self._asked:
            self._asked |= due
            self._tasks.append(asyncio.create_task(self._ask_names(due)))

    async def _ask_names(self, due: set[tuple[str, str | None]]) -> None:
        """Ask the queried node, and then the others for what it lacks, as it may in standby."""
        files, first = sorted({file for file, _ in due}), None
        with suppress(VmferryError):
            if self._silence is None:
                first = self._pacemaker_watcher.host
            else:
                first = await self._host_pool.first_reachable()
        has_answered = first is not None and await self._read_files(first, files)
        if lacking := [file for file in files if not self._names.get(file)]:
            nodes = [node for node in self.cluster.nodes if node.kind is not NodeKind.GUEST]
            if self._silence is None:
                nodes = [node for node in nodes if node.state not in LOST]
            others = {self._host_pool.host(node.name) for node in nodes} - {first}
            await asyncio.gather(*(self._read_files(host, lacking) for host in others))
            self._names = dict.fromkeys(lacking, "") | self._names
            self._publish()
        if not has_answered:
            self._asked -= due  # so that the next state causes another attempt

    async def _read_files(self, host: Host, files: Sequence[str]) -> bool:
        """Publish what these files on a node say. Return whether the node has answered."""
        try:
            answer = await search_configs(host, files)
        except VmferryError:
            return False
        self._names.update(domains.parse(answer))
        self._file_titles.update(domains.parse_titles(answer))
        self._file_backings.update(domains.parse_backings(answer))
        self._assign_files_to_vms()
        self._publish()
        return True

    def _follow(self, cluster: Cluster) -> None:
        """Keep one task for each migration under way, from its first appearance to its end."""
        moving = {m.vm: m for m in cluster.migrations if m.phase is not Phase.WAITING}
        for vm in set(self._following) - set(moving):
            self._following.pop(vm).cancel()
            self._progress.pop(vm, None)
        for vm, migration in moving.items():
            if vm not in self._following:
                self._following[vm] = asyncio.create_task(self._follow_one(migration))

    async def _follow_one(self, migration: Migration) -> None:
        began = time.monotonic()
        self._progress[migration.vm] = Progress(0.0)
        while True:
            asked = time.monotonic()
            watcher = self._watchers.get(migration.source)
            name = self._domains.get(migration.vm, migration.vm)
            job = await watcher.job(name) if watcher is not None else None
            last = self._progress.get(migration.vm, Progress(0.0))
            self._progress[migration.vm] = Progress(time.monotonic() - began, job or last.job)
            self._publish()
            await asyncio.sleep(max(0.0, asked + JOB_EVERY_S - time.monotonic()))

    def _assign_files_to_vms(self) -> None:
        """Look up what is known of each VM's file here, and not at each of the many merges."""
        vms, files = self._configured, self._file_backings
        orphans = {vm.id for vm in self._pacemaker_watcher.reading.cluster.vms if vm.orphan}
        kept = {vm: name for vm, name in self._domains.items() if vm in orphans}
        self._domains = kept | domains.by_vm(vms, self._names)
        self._unnamed = {
            vm.id: vm.config for vm in vms if vm.config and not self._names.get(vm.config)
        }
        self._backings = {vm.id: files[vm.config] for vm in vms if vm.config in files}
        titles = self._file_titles
        self._titles = {vm.id: titles[vm.config] for vm in vms if vm.config in titles}

    def _take_sample(self) -> None:
        """Merge a node's new statistics now, or after the pause that follows a merge, together with
        those of other nodes. Otherwise each of many nodes would cause a merge of the whole cluster.
        """
        loop = asyncio.get_running_loop()
        if self._later is None:
            if loop.time() >= self._rested_at:
                self._publish()
            else:
                self._later = loop.call_at(self._rested_at, self._publish)

    def _publish(self) -> None:
        if self._later is not None:
            self._later.cancel()
            self._later = None
        if self._pacemaker is None:
            return
        began = time.monotonic()
        views = {name: watcher.view for name, watcher in self._watchers.items()}
        before = self._states.value
        cluster = merge(
            self._pacemaker,
            views,
            self._domains,
            self._progress,
            self._silence,
            before,
            self._merge_cache,
            self._backings,
            self._titles,
        )
        cluster = self._signs.add_to(self._sightings.add_to(cluster, views, before))
        queried_node = self._pacemaker_watcher.reading.host
        awaits_names = any(file not in self._names for file in self._unnamed.values())
        cluster = replace(cluster, queried_node=queried_node, awaits_names=awaits_names)
        self._states.publish(replace(cluster, taken_at=time.time()))
        rest_s = min(REST_FACTOR * (time.monotonic() - began), LONGEST_REST_S)
        self._rested_at = asyncio.get_running_loop().time() + rest_s
