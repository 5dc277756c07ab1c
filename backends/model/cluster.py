"""The state of a cluster at one moment, as frozen data.

Names contain the units. ``None`` always means "not known", never zero. Times are in epoch seconds.
Times that change with every query do not count for equality, so that an unchanged state compares
equal and causes no work.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property

import msgspec

from backends.model.author import Author
from backends.model.cluster_shell import ClusterShell
from backends.model.daemons import Daemons
from backends.model.errors import Refused
from backends.model.migration import DirtyCount
from backends.model.record import Record
from backends.model.report import OpenReport
from backends.model.resources import FailCount, Resource
from backends.model.shutdown import NO_SHUTDOWN, Shutdown
from backends.model.timeline import HistoryPosition
from backends.model.vm_settings import VMSettings


class NodeState(StrEnum):
    ONLINE = "online"
    STANDBY = "standby"
    MAINTENANCE = "maintenance"
    PENDING = "pending"
    UNCLEAN = "unclean"
    OFFLINE = "offline"
    UNKNOWN = "unknown"
    """Only in a report whose CIB has no status."""


LOST = frozenset({NodeState.UNCLEAN, NodeState.OFFLINE, NodeState.PENDING})
"""Node states in which the resources that were last seen on the node no longer count."""


class NodeKind(StrEnum):
    MEMBER = "member"
    REMOTE = "remote"
    GUEST = "guest"


class VMState(StrEnum):
    RUNNING = "running"
    PAUSED = "paused"
    STARTING = "starting"
    STOPPING = "stopping"
    MIGRATING = "migrating"
    STOPPED = "stopped"
    FAILED = "failed"
    BLOCKED = "blocked"
    UNKNOWN = "unknown"


class PauseReason(StrEnum):
    """Why libvirt has paused a guest."""

    USER = "by a user"
    MIGRATION = "for a migration"
    SAVE = "being saved"
    DUMP = "for a core dump"
    IO_ERROR = "I/O error"
    WATCHDOG = "by its watchdog"
    FROM_SNAPSHOT = "restored from a snapshot"
    SHUTTING_DOWN = "shutting down"
    SNAPSHOT = "for a snapshot"
    CRASHED = "crashed"
    STARTING_UP = "starting up"
    POSTCOPY_FAILED = "post-copy failed"
    API_ERROR = "libvirt error"
    SUSPENDED = "suspended to RAM"


class Phase(StrEnum):
    """The stage of a migration."""

    REQUESTED = "requested"
    WAITING = "waiting"
    COPYING = "copying"
    SWITCHING = "switching over"
    STOPPING = "stopping the source"


class Preparation(StrEnum):
    """What a migration is known to do in `Phase.COPYING` before it has sent any memory."""

    SETTING_UP = "setting up"
    OPENING_DISKS = "opening disks"
    """QEMU on the target has not finished its start."""


NODE_IS_SILENT = "the node is not responding"
"""The reason why a service cannot be reached, if its whole node cannot."""
IS_SLOW = "it is slow to respond"
LIBVIRT_HUNG_AFTER_S = 15.0
"""A libvirt that has been slow for this long counts as hung."""


class HypervisorState(StrEnum):
    UP = "up"
    DOWN = "down"
    UNKNOWN = "unknown"


class LibvirtStatus(msgspec.Struct, frozen=True):
    """Whether libvirt on a node answers. `since`: when this state began. `libvirt` and `emulator`:
    the versions of the daemon and of QEMU, such as `9.0.0` and `7.2.22`.

    `DOWN` was observed on the node itself: libvirt does not run, or is hung. `UNKNOWN` has a reason
    if libvirt is slow, or if only the way to it failed, such as the SSH connection. In both cases
    guests may still run: QEMU does not need libvirt.
    """

    state: HypervisorState = HypervisorState.UNKNOWN
    reason: str | None = None
    since: float | None = None
    libvirt: str | None = None
    emulator: str | None = None
    is_late: bool = False
    """Whether the node answers, while a call to its libvirt has not returned."""
    daemons: Daemons = Daemons()
    lacks_virsh: bool = False
    """Whether virsh is not installed. The agent's probes and stops then succeed without libvirt."""

    @property
    def is_slow(self) -> bool:
        return self.is_late and self.state is HypervisorState.UNKNOWN

    @property
    def is_hung(self) -> bool:
        return self.is_late and self.state is HypervisorState.DOWN

    @property
    def is_silent(self) -> bool:
        """Whether libvirt was asked and does not answer, for whatever reason."""
        if self.state is HypervisorState.UNKNOWN:
            return self.since is not None
        return self.state is HypervisorState.DOWN


class UnmanagedDomain(msgspec.Struct, frozen=True):
    """A running domain for which Pacemaker has no resource. No standby moves it."""

    name: str
    memory_bytes: int | None = None
    vcpus: int | None = None


class Node(msgspec.Struct, frozen=True):
    name: str
    id: str
    state: NodeState
    kind: NodeKind = NodeKind.MEMBER
    is_dc: bool = False
    standby: bool = False
    standby_until_reboot: bool = False
    """Whether it has a standby that ends when Pacemaker stops there. That one overrides a permanent
    one."""
    standby_off_until_reboot: bool = False
    """Whether it has a `standby=off` that ends when Pacemaker stops there. That one, too, overrides
    a permanent one."""
    standby_in_the_way: tuple[str, ...] = ()
    """The ids of the nvpairs because of which no command can change its permanent standby."""
    standby_on_fail: bool = False
    """Whether it is in standby because an operation with `on-fail=standby` failed there."""
    maintenance: bool = False
    unclean: bool = False
    health: str | None = None
    """`red` or `yellow`, if the cluster's `node-health-strategy` counts that against the node."""
    shutting_down: bool = False
    """Whether Pacemaker is stopping there."""
    rolling_reboot: str | None = None
    """Whose rolling reboot is still going to reboot it, and since when; `None` if there is none."""
    cpus: int | None = None
    cpu_percent: float | None = None
    """Of all cores together, 0–100."""
    memory_bytes: int | None = None
    memory_used_bytes: int | None = None
    """Memory that is not available to guests without huge pages. It includes all huge pages, used
    or not."""
    free_huge_pages_bytes: int | None = None
    """Available only to guests that are configured for huge pages."""
    hypervisor: LibvirtStatus = LibvirtStatus()
    unmanaged_domains: tuple[UnmanagedDomain, ...] = ()
    is_container: bool = False
    """Whether this guest node is a replica of a bundle."""

    @property
    def can_host(self) -> bool:
        """Whether a VM can run here. A guest node is itself a VM or a container."""
        return self.state is NodeState.ONLINE and self.kind is not NodeKind.GUEST


class Obstacle(msgspec.Struct, frozen=True):
    """A reason that may keep a VM from running on a node."""

    node: str
    reason: str
    needs: str | None = None
    """The resource that would have to run there first."""
    is_of_ticket: bool = False
    is_of_location: bool = False
    """Whether it follows from the site's location constraints."""
    is_preference: bool = False
    """Whether it holds only while a node that the VM prefers can run it. A move overcomes it."""
    condition: str = ""
    """What keeps it away only for now, such as `pingd is 0 on alpha`: the time, or a transient
    attribute of the node. Empty for a lasting obstacle."""


class SitePreference(msgspec.Struct, frozen=True):
    """A location constraint of the site by which a VM prefers a node with INFINITY."""

    id: str
    node: str


class ConstraintKind(StrEnum):
    PREFER = "prefer"
    """INFINITY for one node, under the id that every move of the resource uses."""
    BAN = "ban"
    """-INFINITY for one node."""
    CUSTOM = "custom"
    """Anything else, such as another score, a role or a condition. It is the site's own, and only
    the scheduler can tell its effect."""


@dataclass(frozen=True, slots=True)
class Constraint:
    """A location constraint with an id like those of moves and bans (`cli-prefer-*`, `cli-ban-*`).
    Its `kind` follows from what it says, not from that id."""

    id: str
    vm: str
    node: str | None
    kind: ConstraintKind
    expires: str | None = None
    """When it expires, as in the CIB. An expired constraint stays in the configuration."""
    node_left: bool = False
    """Whether its node has left the cluster. `crm_resource --clear` does not remove such a
    constraint."""
    score: int | None = None
    """That of a custom constraint, if it is a single number."""
    xml: str = field(default="", compare=False)
    """The element as it was read, unless `add_constraint` would write the same without it."""

    @property
    def direction(self) -> ConstraintKind:
        """Whether it is for its node (`PREFER`) or against it (`BAN`), however strongly."""
        if self.kind is not ConstraintKind.CUSTOM:
            return self.kind
        is_for = self.id.startswith("cli-prefer-") if self.score is None else self.score >= 0
        return ConstraintKind.PREFER if is_for else ConstraintKind.BAN

    def is_move_to(self, node: str | None) -> bool:
        """Whether it is what a move to this node sets, or a pin there."""
        return (self.kind, self.node, self.expires) == (ConstraintKind.PREFER, node, None)


class Operation(msgspec.Struct, frozen=True):
    """One entry of a resource's operation history (`lrm_rsc_op` in the CIB)."""

    node: str
    task: str
    call_id: int
    rc: int
    status: int
    """−1 while it runs, 0 when it has ended; other values are Pacemaker's `pcmk_exec_status`."""
    at: float | None
    """When the result last changed, by the clock of that node."""
    exec_ms: int = 0
    exit_reason: str = ""
    source: str | None = None
    target: str | None = None
    interval_ms: int = 0
    """0 for an operation that runs once, such as a probe."""
    expected_rc: int = 0
    """What the scheduler expected, such as 8 of the monitor of a promoted resource."""
    via: str | None = None
    """On a remote node, the member that ran its connection."""

    @property
    def pending(self) -> bool:
        return self.status == -1

    @property
    def succeeded(self) -> bool:
        return self.status == 0 and self.rc == 0


class LiveMigration(msgspec.Struct, frozen=True):
    """Whether Pacemaker may migrate the VM live, and if not, why."""

    possible: bool | None = None
    reason: str | None = None


class VMConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The fields that a `VM` takes over from its resource in the CIB."""

    agent: str = ""
    group: str | None = None
    description: str | None = None
    """That of its resource, or else the title in its domain's config file. It is one line, and may
    contain control characters."""
    maintenance: bool = False
    own_maintenance: str | None = None
    """The value of its own maintenance attribute in the CIB; `None` if it has none."""
    target_role: str | None = None
    own_target_role: str | None = None
    """The value in its own meta attributes; `None` if it has none. `target_role` may be its
    group's."""
    own_managed: str | None = None
    """The value of `is-managed` in its own meta attributes; `None` if it has none."""
    memory_bytes: int | None = None
    """From libvirt, or else what the agent has written into the utilization attributes."""
    migrate_to_timeout_s: float | None = None
    """`None` if it depends on a rule that only Pacemaker can evaluate."""
    migrate_from_timeout_s: float | None = None
    migrate_to_on_fail: str | None = None
    """What Pacemaker does if migrate_to fails; `restart` if the configuration sets nothing."""
    migrate_from_on_fail: str | None = None
    """The same for migrate_from. By then the memory copy has arrived, and the guest runs on the
    target."""
    stop_on_fail: str | None = None
    """What Pacemaker does if a stop fails: `fence` if the configuration sets nothing, or `block` if
    fencing is off."""
    migrate_to_op_id: str | None = None
    """The id of its own migrate_to operation; `None` if it has none, or shares that of a
    template."""
    migration_speed_bytes_per_s: int | None = None
    needs_quorum: bool = True
    """Whether Pacemaker may run it only in a part of the cluster with quorum. `False` with
    `requires=nothing`."""
    shutdown_limit_s: float | None = None
    """How long a stop waits for the guest to shut down before its power is cut; `None` if that is
    not known for its agent."""


class VM(VMConfig, frozen=True):
    """A resource whose agent runs a libvirt domain."""

    id: str
    state: VMState
    domain: str | None = None
    node: str | None = None
    """Where it runs; during a migration, the source."""
    nodes: tuple[str, ...] = ()
    """All nodes on which Pacemaker considers it active: two from migrate_to until the source is
    stopped."""
    live_migration: LiveMigration = LiveMigration()
    orphan: bool = False
    """Whether it runs although it is no longer in the configuration."""
    managed: bool = True
    failed: bool = False
    vcpus: int | None = None
    cpu_percent: float | None = None
    """Of its own vCPUs together, 0–100."""
    reset_at: float | None = None
    """When its guest was last seen to reboot in the same QEMU process; epoch seconds."""
    on_huge_pages: bool | None = None
    resident_bytes: int | None = None
    """The resident size of its QEMU. Set only if its memory is known to be allocated on demand."""
    constraints: tuple[Constraint, ...] = ()
    group_constraints: tuple[Constraint, ...] = ()
    """Constraints that a move or a ban of its whole group left, without those whose node has left
    the cluster."""
    locked_to: str | None = None
    """The node that was shut down, and on which the VM is to start again (`shutdown-lock`)."""
    history: tuple[Operation, ...] = ()
    obstacles: tuple[Obstacle, ...] = ()
    settings: VMSettings = msgspec.field(default_factory=VMSettings)
    found_on: tuple[str, ...] = ()
    """The nodes on which libvirt runs its guest, if these are several, or not the one that
    Pacemaker has recorded. Otherwise empty."""
    missing: bool = False
    """Whether libvirt on its node answers, and does not have its guest."""
    is_unidentified: bool = False
    """Whether libvirt on its node answers, but it is not known which domain is its guest. Its
    state is then only Pacemaker's."""
    stickiness: int | None = None
    """Its `resource-stickiness`; in a group, that of all members."""
    is_stuck: bool = False
    """Whether a move has to lower its stickiness, which is or may be INFINITY."""
    site_preferences: tuple[SitePreference, ...] = ()
    """A move to another node has to ban it from these nodes."""
    move_bans: tuple[Constraint, ...] = ()
    """Such bans. An operation lifts them with its `cli-prefer` constraint, so they are also
    among `constraints` only if their move is no longer under way, and they have not expired."""
    pause_reason: PauseReason | None = None
    """Set only while its state is `PAUSED`."""
    ran_before_pause: bool = False
    """Whether its paused guest is known to have run on its present node."""
    runs_during_start: bool = False
    """Whether libvirt runs its guest while Pacemaker still waits for the end of the start."""
    tags: tuple[str, ...] = ()
    """The tags of the CIB that name it or its group, sorted."""

    @property
    def is_disabled(self) -> bool:
        """Whether its `target-role` tells Pacemaker to keep it stopped."""
        return (self.target_role or "").casefold() == "stopped"

    @property
    def blocks_on_failure(self) -> bool:
        """Whether a failed migration never restarts the guest. A migration has two operations, and
        both need `on-fail=block`."""
        return self.migrate_to_on_fail == self.migrate_from_on_fail == "block"


class Migration(msgspec.Struct, frozen=True):
    """A running migration, whoever started it. Only `wire_bytes_per_s` counts compressed bytes."""

    vm: str
    source: str
    target: str | None
    phase: Phase
    remaining_bytes: int | None = None
    total_bytes: int | None = None
    wire_bytes_per_s: int | None = None
    """libvirt's figure, by which QEMU decides to switch over, or to throttle the guest."""
    dirty_rate_bytes_per_s: int | None = None
    iteration: int | None = None
    """QEMU's count, from 1. Only the first is sure to be a whole pass; see `pass_number`."""
    downtime_ms: int | None = None
    """libvirt's figure, which is no forecast: the limit in the first pass, and then the time that
    the memory of the last count takes to send."""
    elapsed_s: float | None = None
    eta_s: float | None = None
    deadline_s: float | None = None
    """Time left until migrate_to times out. Without `on-fail=block`, the guest is then rebooted."""
    counts: tuple[DirtyCount, ...] = ()
    """The recent ones, the newest last. There is none during the first pass."""
    throttle_percent: int | None = None
    """The share of CPU time that auto-converge takes from the guest."""
    stalled: bool = False
    """Whether the memory left no longer falls."""
    preparation: Preparation | None = None
    sent_bytes: int | None = None
    """The memory that has been sent in all passes, without empty pages."""
    used_bytes: int | None = None
    """The most of the guest's memory that is not empty, judged by QEMU's resident size."""
    data_rate_bytes_per_s: int | None = None
    """How fast memory leaves, before any compression and without momentary dips; 0 while that
    cannot be trusted."""
    compression_ratio: float = 1.0
    """The bytes of memory so far for each byte on the wire; 1 unless that is a real gain."""

    @property
    def rate_bytes_per_s(self) -> int | None:
        """The rate to show beside the memory left and the dirty rate."""
        if self.compression_ratio == 1 or self.wire_bytes_per_s is None:
            return self.wire_bytes_per_s
        return self.data_rate_bytes_per_s or round(self.wire_bytes_per_s * self.compression_ratio)

    @property
    def compression_text(self) -> str | None:
        """Such as `compressed 2.9:1`."""
        return None if self.compression_ratio == 1 else f"compressed {self.compression_ratio:.1f}:1"

    @property
    def pass_number(self) -> int:
        """The pass over the guest's memory, from 1."""
        return round(self.counts[-1].passes) if self.counts else self.iteration or 1

    @property
    def pass_bytes(self) -> tuple[int, ...]:
        """The memory left at the last three counts, the newest last."""
        return tuple(each.left_bytes for each in self.counts[-3:])

    @property
    def steady_rate_bytes_per_s(self) -> int | None:
        """The rate to estimate times by."""
        if self.data_rate_bytes_per_s is None:
            return self.rate_bytes_per_s
        return self.data_rate_bytes_per_s or None

    @property
    def activity(self) -> str:
        """Its phase for display. Only libvirt's figures prove that memory is being copied."""
        if self.phase is not Phase.COPYING or self.total_bytes:
            return self.phase.value
        return self.preparation.value if self.preparation else "migrating"

    @property
    def unsent_bytes(self) -> int | None:
        """The most that this pass still has to send. Unlike `remaining_bytes`, it leaves out the
        memory that is known to be empty."""
        remaining, used, sent = self.remaining_bytes, self.used_bytes, self.sent_bytes
        if remaining is None or used is None or sent is None or (self.iteration or 1) > 1:
            return remaining
        # A guest that was partly swapped out has more to send than was resident.
        return remaining if sent > used else min(remaining, used - sent)

    @property
    def size_bytes(self) -> int | None:
        """The most that the first pass sends in all. `percent` is a share of this."""
        total, sent, unsent = self.total_bytes, self.sent_bytes, self.unsent_bytes
        if not total or sent is None or unsent is None:
            return total
        return sent + unsent if (self.iteration or 1) == 1 else min(total, self.used_bytes or total)

    @property
    def percent(self) -> float | None:
        """How much of the memory in use is copied, 0–100. After the first pass it goes by the last
        count, so that it does not swing with each pass."""
        if self.phase in (Phase.SWITCHING, Phase.STOPPING):
            return 100.0
        size, unsent = self.size_bytes, self.unsent_bytes
        if not size or unsent is None:
            return None
        left_bytes = self.counts[-1].left_bytes if self.counts else unsent
        return 100.0 * max(0.0, min(1.0, 1 - left_bytes / size))

    def share_on_target(self, *, on_huge_pages: bool | None) -> float:
        """How much of the guest's memory the target is known to hold, 0–1. QEMU reserves all huge
        pages at once, and later passes only overwrite what the first has sent."""
        if self.counts or (self.iteration or 1) > 1 or (on_huge_pages and self.total_bytes):
            return 1.0
        return (self.percent or 0) / 100


class Failure(msgspec.Struct, frozen=True):
    """A failed operation that Pacemaker remembers until it is cleaned up."""

    resource: str
    node: str
    task: str
    rc: int
    reason: str
    at: float | None


class Fencing(msgspec.Struct, frozen=True):
    """One entry of the fencing history."""

    node: str
    action: str
    status: str
    """`pending`, `success` or `failed`."""
    completed: str | None = None
    """When it ended, as `crm_mon` prints it: in the time zone of the queried node."""
    at: float | None = None
    """The same in epoch seconds, if `crm_mon` prints the UTC offset."""
    reason: str = ""
    """Why it failed, if Pacemaker has recorded that."""


class StaleSource(msgspec.Struct, frozen=True):
    """A part of the cluster state that is old, because its source does not answer."""

    source: str
    """`pacemaker` or `libvirt`; `the record` in a past state."""
    node: str | None
    since: float
    reason: str
    late: bool = False
    """Whether an answer is still on its way, or the other nodes have yet to be asked."""


@dataclass(frozen=True)
class Cluster:
    """One cluster state. It has no slots, so that the indexes by name can be cached."""

    name: str | None = None
    dc: str | None = None
    quorum: bool | None = None
    stops_all: bool | None = None
    """Whether `stop-all-resources` is set."""
    no_quorum_policy: str | None = None
    """What Pacemaker does without quorum; `stop` if the configuration sets nothing."""
    maintenance: bool | None = None
    fencing_enabled: bool | None = None
    migration_limit: int | None = None
    startup_probes: bool | None = True
    """Whether Pacemaker probes for resources whose state on a node it does not know
    (`enable-startup-probes`)."""
    busy_resources: tuple[str, ...] = ()
    """Resources with a running operation. Pacemaker starts nothing new before these have ended."""
    pacemaker_version: str | None = None
    version: CibVersion | None = field(default=None, compare=False)
    status_digest: int | None = field(default=None, compare=False)
    """Changes with membership, transient node attributes and tickets, and when an operation
    history is deleted. `None` if that is not known."""
    queried_node: str | None = None
    """The node on which Pacemaker is queried; `None` if there is none, as in a past state."""
    shell: ClusterShell | None = None
    """The cluster shell of that node, in which advice is worded."""
    nodes: tuple[Node, ...] = ()
    vms: tuple[VM, ...] = ()
    resources: tuple[Resource, ...] = ()
    """Those that run no VM."""
    ties: tuple[tuple[str, ...], ...] = ()
    """The sets of VMs that must run on one node, because of groups or mandatory colocations."""
    migrations: tuple[Migration, ...] = ()
    failures: tuple[Failure, ...] = ()
    fail_counts: tuple[FailCount, ...] = ()
    fencing: tuple[Fencing, ...] = ()
    records: tuple[Record, ...] = ()
    """What operations of vmferry have set for a while."""
    shutdown: Shutdown = NO_SHUTDOWN
    power_runs: tuple[str, ...] | None = ()
    """Those of `POWER_RUNS` that have a heartbeat; `None` until a node has been asked."""
    awaits_names: bool = False
    """Whether names of the VMs' domains are still being read from their config files."""
    stale: tuple[StaleSource, ...] = ()
    history_position: HistoryPosition | None = None
    """Where in the history a past state is; `None` for the present."""
    report: OpenReport | None = None
    """The report that this state comes from; `None` for a live cluster."""
    taken_at: float = field(default=0.0, compare=False)

    @property
    def limitation(self) -> str | None:
        """Why the state of the resources is not known, if a report does not tell it."""
        return self.report.limitation if self.report else None

    def require_states(self) -> None:
        """Raise `Refused` unless the state of the resources is known."""
        if self.limitation:
            raise Refused(self.limitation)

    def count_vms(self, node: str) -> int | None:
        """Return how many VMs are on the node; `None` if that is not known."""
        return None if self.limitation else sum(vm.node == node for vm in self.vms)

    @property
    def is_live(self) -> bool:
        """Whether the nodes can be asked about this state."""
        return self.history_position is None and self.report is None

    @property
    def promoted(self) -> tuple[tuple[str, str], ...]:
        """The resource and the node of each promoted instance."""
        roles = ((each.id, node, role) for each in self.resources for node, role in each.roles)
        return tuple((name, node) for name, node, role in roles if role in ("Promoted", "Master"))

    @cached_property
    def _nodes_by_name(self) -> Mapping[str, Node]:
        return {node.name: node for node in reversed(self.nodes)}

    @cached_property
    def _vms_by_id(self) -> Mapping[str, VM]:
        return {vm.id: vm for vm in reversed(self.vms)}

    @cached_property
    def _resources_by_id(self) -> Mapping[str, Resource]:
        return {resource.id: resource for resource in reversed(self.resources)}

    def node(self, name: str) -> Node | None:
        return self._nodes_by_name.get(name)

    def vm(self, vm_id: str) -> VM | None:
        return self._vms_by_id.get(vm_id)

    def resource(self, resource_id: str) -> Resource | None:
        """A resource that runs no VM."""
        return self._resources_by_id.get(resource_id)

    def migration(self, vm_id: str) -> Migration | None:
        return next((m for m in self.migrations if m.vm == vm_id), None)

    def tied_to(self, vm_id: str) -> tuple[str, ...]:
        """The other VMs that must run on the same node as this one."""
        tie = next((each for each in self.ties if vm_id in each), ())
        return tuple(name for name in tie if name != vm_id)

    def stale_pacemaker(self) -> StaleSource | None:
        return next((s for s in self.stale if s.source == "pacemaker"), None)


@dataclass(frozen=True, slots=True, order=True)
class CibVersion:
    admin_epoch: int
    epoch: int
    num_updates: int
    author: Author = field(default=Author(), compare=False)
    """Who has changed the configuration last."""
