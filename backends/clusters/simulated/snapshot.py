"""Builds a `Cluster` from the simulated state. What has not changed stays the same object."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from functools import cache, lru_cache

from backends.analysis.moves.progress import judge_passes
from backends.analysis.moves.verdict import DEFAULT_TIMEOUT_S
from backends.clusters.simulated import resources
from backends.clusters.simulated.cib import list_meta_sets
from backends.clusters.simulated.operations import SETUP_S
from backends.clusters.simulated.state import (
    HOST_OVERHEAD_BYTES,
    IN_FLIGHT,
    LIBVIRT,
    QEMU,
    Guest,
    Host,
    Location,
    Stage,
    State,
)
from backends.model.cluster import (
    VM,
    Cluster,
    Constraint,
    HypervisorState,
    LibvirtStatus,
    LiveMigration,
    Migration,
    Node,
    NodeState,
    Obstacle,
    Phase,
    StaleSource,
    UnmanagedDomain,
    VMState,
)
from backends.model.commands.node_commands import ROLLING_REBOOT
from backends.model.plan import ActionKind
from backends.model.power import POWER_RUNS
from backends.model.record import ABANDONED_AFTER_S, Life, Record
from backends.model.replace import replace
from backends.model.resources import FailCount
from backends.model.shutdown import SHUTDOWN, Shutdown, parse_shutdown
from backends.model.vm_settings import Options, VMSettings, checksum_of
from backends.pacemaker.cib.records import parse_records
from backends.pacemaker.config.options import shutdown_limit_s
from backends.pacemaker.xml import number

_OVERHEAD_PERCENT = 2
_PHASES = {
    Stage.REQUESTED: Phase.REQUESTED,
    Stage.WAITING: Phase.WAITING,
    Stage.MIGRATE_TO: Phase.COPYING,
    Stage.HELD: Phase.SWITCHING,
    Stage.MIGRATE_FROM: Phase.SWITCHING,
    Stage.STOP_SOURCE: Phase.STOPPING,
}
_AT_REST = (VMState.RUNNING, VMState.FAILED, VMState.BLOCKED)
_LIBVIRT_UP = LibvirtStatus(HypervisorState.UP, libvirt=LIBVIRT, emulator=QEMU)
_LIVE = LiveMigration(True)
_NOT_LIVE = LiveMigration(False, "allow-migrate is not set on it")


class SnapshotBuilder:
    """Builds the successive states of one cluster, and reuses what has not changed."""

    def __init__(self) -> None:
        self._vms: dict[str, VM] = {}
        self._nodes: dict[str, Node] = {}
        self._last: Cluster | None = None

    def paint(self, state: State) -> Cluster:
        """The current cluster state. Empties `State.touched` and `State.new_loads`."""
        silence = state.pacemaker_stale
        if not any(host.online for host in state.hosts.values()):
            since = max(host.lost_at for host in state.hosts.values())
            silence = silence or StaleSource("pacemaker", None, since, "no route to host")
        if silence is not None and self._last is not None:
            # Keep Pacemaker's last state, and add which sources are stale.
            last = replace(self._last, stale=(silence, *_stale(state)), taken_at=state.now)
            if not last.shutdown:
                return last
            nodes = tuple(map(_with_libvirt, last.nodes, self._paint_nodes(state)))
            return replace(last, nodes=nodes, power_runs=_list_power_runs(state))
        guests = state.guests.values() if state.touched else ()
        apart = {guest.id for guest in guests if guest.apart_from in state.touched}
        for vm in state.touched | apart if self._vms else state.guests:
            if vm in state.guests:
                self._vms[vm] = vm_of(state, state.guests[vm])
            else:
                self._vms.pop(vm, None)
        for vm in state.new_loads - state.touched:
            self._vms[vm] = _with_load(self._vms[vm], state.guests[vm].cpu_percent)
        state.touched.clear()
        state.new_loads.clear()
        up = [host.name for host in state.hosts.values() if host.online]
        cluster = Cluster(
            name=state.name,
            dc=state.dc,
            quorum=state.quorum,
            no_quorum_policy=state.no_quorum_policy,
            maintenance=state.maintenance,
            fencing_enabled=True,
            migration_limit=state.migration_limit,
            startup_probes=state.startup_probes,
            busy_resources=tuple(vm for vm in state.busy if _is_pending(state.guests[vm])),
            pacemaker_version=state.release,
            version=state.version,
            queried_node=next(iter(up), None),
            nodes=self._paint_nodes(state),
            vms=tuple(self._vms.values()),
            resources=resources.resources(state),
            migrations=tuple(
                migration
                for vm in state.busy
                if (migration := migration_of(state, state.guests[vm])) is not None
            ),
            failures=tuple(state.failures),
            fail_counts=tuple(_fail_counts(state)),
            fencing=tuple(state.fencing),
            records=tuple(_records(state, *state.records)),
            shutdown=_shutdown(state),
            power_runs=_list_power_runs(state),
            stale=tuple(_stale(state)),
            taken_at=state.now,
        )
        self._last = cluster
        return cluster

    def _paint_nodes(self, state: State) -> tuple[Node, ...]:
        memory, work = dict.fromkeys(state.hosts, 0), dict.fromkeys(state.hosts, 0)
        for guest in state.guests.values():
            if guest.host is not None:
                memory[guest.host] += guest.resident_bytes
                work[guest.host] += guest.cpu_percent * guest.vcpus
        for vm in state.busy:
            activity = state.guests[vm].activity
            if activity is not None and activity.stage is Stage.MIGRATE_TO and activity.target:
                memory[activity.target] += state.guests[vm].resident_bytes
        for host in state.hosts.values():
            node = node_of(state, host, memory[host.name], work[host.name])
            if self._nodes.get(host.name) != node:
                self._nodes[host.name] = node
        return tuple(self._nodes.values())


def _with_libvirt(last: Node, now: Node) -> Node:
    return replace(last, hypervisor=now.hypervisor, unmanaged_domains=now.unmanaged_domains)


def _list_power_runs(state: State) -> tuple[str, ...]:
    oldest = time.monotonic() - ABANDONED_AFTER_S
    return tuple(run for run in POWER_RUNS if state.signs.get(run, oldest) > oldest)


def _shutdown(state: State) -> Shutdown:
    marks = {name: meta[SHUTDOWN] for name, meta in state.meta.items() if SHUTDOWN in meta}
    marks |= {each.id: each.shutdown_mark for each in state.guests.values() if each.shutdown_mark}
    hosts = (each for each in state.hosts.values() if SHUTDOWN in each.attributes)
    return parse_shutdown(marks, {each.name: each.attributes[SHUTDOWN] for each in hosts})


def _records(state: State, *names: str) -> Iterator[Record]:
    oldest = time.monotonic() - ABANDONED_AFTER_S
    for name in names:
        for record in _read_records(name, tuple(_frozen_sets(state, name))):
            is_running = state.signs.get(record.run, oldest) > oldest
            yield replace(record, life=Life.RUNNING if is_running else Life.ABANDONED)


def _frozen_sets(state: State, name: str) -> Iterator[Options]:
    sets = list_meta_sets(state, name) if name in state.records else {}
    return (tuple(pairs.items()) for pairs in sets.values())


@lru_cache(maxsize=256)
def _read_records(name: str, sets: tuple[Options, ...]) -> tuple[Record, ...]:
    return tuple(parse_records(name, [*map(dict, sets)]))


def _fail_counts(state: State) -> Iterator[FailCount]:
    counts = Counter((failure.resource, failure.node) for failure in state.failures)
    yield from (FailCount(vm, node, count) for (vm, node), count in counts.items())


def _stale(state: State) -> list[StaleSource]:
    hypervisors = ((host.name, _hypervisor(host)) for host in state.hosts.values())
    return [
        StaleSource("libvirt", name, hypervisor.since or 0.0, hypervisor.reason or "")
        for name, hypervisor in hypervisors
        if hypervisor.is_silent
    ]


def node_of(state: State, host: Host, memory_bytes: int, work: int) -> Node:
    """A node. CPU and memory are known only if its libvirt answers."""
    seen = host.alive and host.libvirt_down is None
    percent = min(100, work // host.cpus + _OVERHEAD_PERCENT)
    used = min(host.memory_bytes, memory_bytes + HOST_OVERHEAD_BYTES)
    return Node(
        name=host.name,
        id=host.id,
        state=_node_state(host),
        is_dc=state.dc == host.name,
        standby=host.stands_by,
        standby_until_reboot=host.standby_until_reboot is True,
        standby_off_until_reboot=host.standby_until_reboot is False,
        maintenance=host.maintenance,
        unclean=host.unclean,
        shutting_down=host.shutting_down,
        rolling_reboot=host.attributes.get(ROLLING_REBOOT),
        cpus=host.cpus if seen else None,
        cpu_percent=float(percent) if seen else None,
        memory_bytes=host.memory_bytes if seen else None,
        memory_used_bytes=used if seen else None,
        hypervisor=_hypervisor(host),
        unmanaged_domains=tuple(
            UnmanagedDomain(guest.domain, guest.memory_bytes, guest.vcpus)
            for guest in state.unmanaged.values()
            if seen and host.name in guest.runs_on
        ),
    )


def _hypervisor(host: Host) -> LibvirtStatus:
    if not host.alive:
        return LibvirtStatus(HypervisorState.UNKNOWN, "the node does not answer", host.lost_at)
    if host.libvirt_down is not None:
        return LibvirtStatus(HypervisorState.DOWN, host.libvirt_down, host.libvirt_since)
    return _LIBVIRT_UP


def _node_state(host: Host) -> NodeState:
    if host.unclean:
        return NodeState.UNCLEAN
    if not host.online:
        return NodeState.OFFLINE
    if host.pending:
        return NodeState.PENDING
    if host.maintenance:
        return NodeState.MAINTENANCE
    return NodeState.STANDBY if host.stands_by else NodeState.ONLINE


def vm_of(state: State, guest: Guest) -> VM:
    """A VM. Its CPU load is known only if the libvirt of its node answers."""
    activity = guest.activity
    node = guest.host
    moving = activity is not None and activity.kind is ActionKind.MIGRATE
    if activity is not None and moving:
        node = activity.source
    host = state.hosts[node] if node is not None else None
    seen = host is not None and host.alive and host.libvirt_down is None
    own = {"maintenance", "is-managed"} - guest.inherited
    recorded = _vm_state(guest, host)
    is_missing = seen and guest.has_died and recorded in _AT_REST
    return VM(
        id=guest.id,
        state=VMState.UNKNOWN if is_missing and recorded is VMState.RUNNING else recorded,
        missing=is_missing,
        stickiness=state.stickiness,
        pause_reason=guest.pause_reason if recorded is VMState.PAUSED else None,
        domain=guest.domain,
        node=node,
        nodes=_nodes(guest, node),
        agent="ocf:heartbeat:VirtualDomain",
        live_migration=_LIVE if guest.allow_migrate else _NOT_LIVE,
        managed=guest.managed,
        failed=guest.failed,
        maintenance=guest.maintenance,
        own_maintenance=guest.maintenance_spelling
        if "maintenance" in own and guest.maintenance
        else None,
        target_role=guest.target_role,
        own_target_role=guest.target_role,
        own_managed="false" if "is-managed" in own and not guest.managed else None,
        group=guest.group,
        description=guest.description,
        tags=guest.tags,
        vcpus=guest.vcpus if host is not None else None,
        memory_bytes=guest.memory_bytes if host is not None else None,
        resident_bytes=guest.resident_bytes if seen and guest.untouched_bytes else None,
        cpu_percent=float(guest.cpu_percent) if seen else None,
        constraints=tuple(_constraint(state, c) for c in state.constraints if c.vm == guest.id),
        migrate_to_timeout_s=guest.migrate_to_timeout_s or DEFAULT_TIMEOUT_S,
        migrate_from_timeout_s=guest.migrate_from_timeout_s or DEFAULT_TIMEOUT_S,
        migrate_to_on_fail=guest.on_fail or "restart",
        migrate_from_on_fail=guest.migrate_from_on_fail or "restart",
        stop_on_fail=guest.stop_on_fail or "fence",
        migrate_to_op_id=guest.operation_id("migrate_to"),
        shutdown_limit_s=shutdown_limit_s(
            {} if guest.stop_timeout_s is None else {"timeout": f"{guest.stop_timeout_s:g}s"},
            guest.parameters,
        ),
        migration_speed_bytes_per_s=guest.migration_speed_bytes_per_s,
        settings=_settings(
            _operation(guest, "migrate_to", guest.migrate_to_timeout_s or guest.on_fail),
            _operation(
                guest, "migrate_from", guest.migrate_from_timeout_s or guest.migrate_from_on_fail
            ),
            guest.sent_parameters.get("migration_downtime"),
            None if guest.tuning else guest.sent_parameters.get("migrate_options", ""),
            any(s.name == "on-fail" for r in _records(state, guest.id) for s in r.settings),
            () if guest.is_probed else tuple(state.hosts),
            checksum_of(guest.parameters),
        ),
        found_on=tuple(n for n in guest.found_on if state.hosts[n].libvirt_down is None),
        history=tuple(guest.history.values()),
        obstacles=tuple(_obstacles(state, guest)),
    )


def _with_load(vm: VM, percent: int) -> VM:
    return vm if vm.cpu_percent is None else replace(vm, cpu_percent=float(percent))


def _operation(guest: Guest, name: str, is_configured: object) -> Options:
    identity = (("id", guest.operation_id(name)),)
    return identity if is_configured else (*identity, ("name", name), ("interval", "0s"))


@cache
def _settings(
    migrate_to: Options,
    migrate_from: Options,
    downtime: str | None,
    options: str | None,
    blocks_for_now: bool,
    unprobed_nodes: tuple[str, ...],
    parameters_checksum: int,
) -> VMSettings:
    return VMSettings(
        migrate_to=migrate_to,
        migrate_from=migrate_from,
        migration_downtime_ms=number(downtime) or None,
        migrate_options=options,
        blocks_for_now=blocks_for_now,
        unprobed_nodes=unprobed_nodes,
        parameters_checksum=parameters_checksum,
    )


def _obstacles(state: State, guest: Guest) -> Iterator[Obstacle]:
    """The node of the VM that it is kept apart from, with the text of a real cluster."""
    other = state.guests.get(guest.apart_from or "")
    if other is not None and other.host is not None:
        text = f"anti-colocated with {other.id}, which runs there (with-{guest.id})"
        yield Obstacle(other.host, text)


def _constraint(state: State, location: Location) -> Constraint:
    return replace(location.shown, node_left=location.node not in state.hosts)


def _is_pending(guest: Guest) -> bool:
    return any(operation.pending for operation in guest.history.values())


def _nodes(guest: Guest, node: str | None) -> tuple[str, ...]:
    if node is None:
        return ()
    activity = guest.activity
    second = guest.half_on
    if activity is not None and activity.stage in IN_FLIGHT - {Stage.MIGRATE_TO}:
        second = activity.target
    return (node,) if second is None or second == node else (node, second)


def _vm_state(guest: Guest, host: Host | None) -> VMState:
    if host is None:
        return VMState.STOPPED
    if not host.alive:
        return VMState.UNKNOWN
    if guest.blocked:
        return VMState.BLOCKED
    stage = guest.activity.stage if guest.activity is not None else None
    if stage in IN_FLIGHT:
        return VMState.MIGRATING
    if stage is Stage.START:
        return VMState.STARTING
    if stage is Stage.STOP:
        return VMState.STOPPING
    if guest.failed:
        return VMState.FAILED
    return VMState.PAUSED if guest.paused else VMState.RUNNING


def migration_of(state: State, guest: Guest) -> Migration | None:
    """The migration under way, from Pacemaker's history and libvirt's job statistics."""
    activity = guest.activity
    if activity is None or activity.kind is not ActionKind.MIGRATE or activity.source is None:
        return None
    phase = _PHASES.get(activity.stage)
    if phase is None:
        return None
    entry = guest.history.get((activity.source, "migrate_to"))
    copying = activity.stage is Stage.MIGRATE_TO
    begun = entry.at if entry is not None and activity.in_flight else None
    elapsed_s = None if begun is None else round(state.now - begun, 2)
    deadline_s = max(0.0, round(activity.left_s, 2)) if copying else None
    bare = Migration(
        guest.id,
        activity.source,
        activity.target,
        phase,
        elapsed_s=elapsed_s,
        deadline_s=deadline_s,
    )
    copy, seen = activity.copy, state.hosts[activity.source].libvirt_down is None
    if copy is None or not seen or elapsed_s is None or (copying and elapsed_s <= SETUP_S):
        return bare
    rate = activity.rate_bytes_per_s
    migration = Migration(
        guest.id,
        activity.source,
        activity.target,
        Phase.SWITCHING if copying and copy.halted else phase,
        remaining_bytes=round(copy.remaining_bytes),
        total_bytes=round(copy.total_bytes),
        rate_bytes_per_s=round(rate),
        dirty_rate_bytes_per_s=round(copy.throttled_bytes_per_s),
        iteration=copy.iteration,
        downtime_ms=round(1000 * copy.downtime_s),
        elapsed_s=elapsed_s,
        deadline_s=deadline_s,
        pass_bytes=copy.pass_bytes,
        throttle_percent=copy.throttle_percent,
    )
    return judge_passes(migration)
