"""What the simulated cluster consists of, and what it records."""

from __future__ import annotations

import math
import random
from collections.abc import Iterable, Iterator
from copy import copy
from enum import StrEnum, auto
from typing import NamedTuple

from msgspec import Struct, field

from backends.clusters.simulated.node_logs import NodeLogs
from backends.clusters.simulated.precopy import DEFAULT_DOWNTIME_S, PreCopy
from backends.model.author import Author
from backends.model.cluster import (
    CibVersion,
    Constraint,
    ConstraintKind,
    Failure,
    Fencing,
    Migration,
    Operation,
    PauseReason,
    StaleSource,
)
from backends.model.plan import ActionKind
from backends.model.replace import replace

GiB = 1 << 30
MiB = 1 << 20

HOST_OVERHEAD_BYTES = 3 << 30
"""The memory that a node uses without any guest."""
LIBVIRT, QEMU = "9.0.0", "7.2.22"
"""The versions of Debian 12, which all nodes run."""

PENDING_RC = 193
"""`PCMK_OCF_UNKNOWN`, the result code of an operation that has not ended."""


class Stage(StrEnum):
    """What is being done to a VM at the moment."""

    REQUESTED = auto()
    WAITING = auto()
    MIGRATE_TO = auto()
    HELD = auto()
    """Between migrate_to and migrate_from, while Pacemaker may not act on the VM (maintenance)."""
    MIGRATE_FROM = auto()
    STOP_SOURCE = auto()
    STOP = auto()
    START = auto()
    PROBE = auto()


class FenceDevice(StrEnum):
    """What the fence device does when a node is to be fenced on request."""

    WORKS = auto()
    REFUSES = auto()
    CUTS_NO_POWER = auto()
    """It reports success, and the node keeps its power."""


IN_FLIGHT = frozenset({Stage.MIGRATE_TO, Stage.HELD, Stage.MIGRATE_FROM, Stage.STOP_SOURCE})


class Activity(Struct):
    """One action of the scheduler under way. `since` and `left_s` refer to its current stage."""

    kind: ActionKind
    stage: Stage
    source: str | None
    target: str | None
    since: float
    left_s: float
    copy: PreCopy | None = None
    progress: Migration | None = None
    """libvirt's figures of the copy, judged by all the earlier ones."""
    agent_limit_s: float = 0.0
    """How long the agent's stop waits for the guest. A later change of the timeout is too late."""
    is_asked_again: bool = False
    """By a new DC, which does not know of this copy. That request fails when the copy has ended."""
    awaits_libvirt: bool = False
    """Whether this start or stop began while libvirt was down, and has not reached the guest."""
    epoch: int | None = None
    """That of the configuration for which the scheduler has last chosen this action."""
    silent_since: float | None = None
    """Since when the target has not answered the connections of this copy."""
    is_closed: bool = False
    """Whether these connections have been closed on the source."""
    options: str = ""
    """Those of its `virsh migrate`."""

    @property
    def in_flight(self) -> bool:
        """Whether a migration has begun, so that the scheduler can no longer drop it."""
        return self.stage in IN_FLIGHT

    def kept(self) -> Activity:
        """Return a copy that later changes do not affect."""
        return replace(self, copy=copy(self.copy))


class Update(Struct, frozen=True):
    """An update command that was started on a node."""

    command: str
    began_at: float
    boot: int


class Host(Struct):
    """A node. `alive` and `libvirt_down` are its real state, the others are Pacemaker's view."""

    name: str
    id: str
    cpus: int
    memory_bytes: int
    bandwidth_bytes_per_s: float
    stream_bytes_per_s: float = math.inf
    """The most that one copy gets of it, as on a bond."""
    is_remote: bool = False
    """Whether it runs Pacemaker Remote. Its connection is the resource of the same name."""
    alive: bool = True
    online: bool = True
    pending: bool = False
    unclean: bool = False
    shutting_down: bool = False
    is_rebooting: bool = False
    """Whether its guests end as soon as Pacemaker has stopped."""
    standby: bool = False
    standby_until_reboot: bool | None = None
    """Overrides `standby`, unless it is `None`."""
    maintenance: bool = False
    libvirt_down: str | None = None
    libvirt_since: float = 0.0
    lost_at: float = 0.0
    next_at: float | None = None
    """When its fencing, its boot, its joining or its shutdown is due to end."""
    boots: int = 1
    stays_off: bool = False
    """Whether it does not boot after a reboot."""
    cluster_enabled: bool = True
    """Whether Pacemaker starts when it boots."""
    has_corosync: bool = False
    """Whether corosync runs there without Pacemaker, so that the node still votes."""
    is_unseen: bool = False
    """Whether it has not joined since the cluster was started. A quorum fences such a node."""
    fence_device: FenceDevice = FenceDevice.WORKS
    attributes: dict[str, str] = field(default_factory=dict)
    """Node attributes without a meaning to Pacemaker. Replaced as a whole, never changed."""
    call_id: int = 10
    tells: dict[str, str] = field(default_factory=dict)
    """Output of the doctor's probes that differs from a healthy node's, by the probe's name."""
    defined: frozenset[str] = frozenset()
    autostart: frozenset[str] = frozenset()
    """The domains that its libvirt keeps, and those that it would start at boot."""
    files: dict[str, str] = field(default_factory=dict)
    """The definitions that were written there, by path. Replaced as a whole, never changed."""
    updates: dict[str, Update] = field(default_factory=dict)
    """By the path of their log. Replaced as a whole, never changed."""
    clock_ahead_s: float = 0.0
    qemu: str = QEMU
    """The installed version."""
    libvirt: str = LIBVIRT
    card_mbit_per_s: int = 10_000
    """What its network card reports, whatever `bandwidth_bytes_per_s` is."""
    idle_cores: int = 8
    refuses_compression: bool = False
    is_cut_off: bool = False
    """Whether migrations to it get no answer, not even a reset."""
    can_close_connections: bool = True
    """Whether its kernel supports `ss --kill`."""
    log_remarks: tuple[str, ...] = ()
    """What the script that reads its logs says besides, such as `denied corosync FILE`."""

    @property
    def stands_by(self) -> bool:
        return self.standby if self.standby_until_reboot is None else self.standby_until_reboot

    @property
    def has_left(self) -> bool:
        """Whether the node runs without Pacemaker."""
        return self.alive and not self.online

    @property
    def answers_probes(self) -> bool:
        return self.online and not self.shutting_down

    @property
    def can_host(self) -> bool:
        return (
            self.answers_probes
            and not self.unclean
            and not self.pending
            and not self.stands_by
            and not self.maintenance
        )


class Guest(Struct):
    """A VM: its resource, its domain, and the guest inside."""

    id: str
    domain: str
    vcpus: int
    memory_bytes: int
    load_percent: float
    dirty_rate_bytes_per_s: float
    working_set_bytes: float
    allow_migrate: bool = True
    forbids_migration: bool = False
    """Whether `allow-migrate` is false, and not just missing."""
    description: str | None = None
    tags: tuple[str, ...] = ()
    group: str | None = None
    companions: tuple[str, ...] = ()
    """The services before it in its group. They cannot migrate, but stop and start."""
    needs: tuple[str, ...] = ()
    """Clones that must have an instance on the node where it runs."""
    after: tuple[str, ...] = ()
    """VMs that must run before it is started."""
    colocated_with: str | None = None
    apart_from: str | None = None
    waits_for: str | None = None
    """The VM that goes first if both migrate."""
    preferences: dict[str, int] = field(default_factory=dict)
    on_fail: str | None = None
    """The `on-fail` of its migrate_to."""
    migrate_from_on_fail: str | None = None
    stop_on_fail: str | None = None
    blocks_by_set: frozenset[str] = frozenset()
    """The operations whose `on-fail` comes from a temporary set, and is no attribute."""
    migrate_to_timeout_s: float | None = 120.0
    migrate_from_timeout_s: float | None = 60.0
    stop_timeout_s: float | None = 180.0
    migration_speed_bytes_per_s: int | None = None
    operation_ids: dict[str, str] = field(default_factory=dict)
    """Ids of operations that are not named after the VM."""
    parameters: dict[str, str] = field(default_factory=dict)
    """Parameters of the resource agent that were set after the cluster was created."""
    started_with: dict[str, str] = field(default_factory=dict)
    """`parameters` as they were when the VM started."""
    tuning: dict[str, str] = field(default_factory=dict)
    """Parameters on its migrate_to for one move, which override all others."""
    migration_parameters: dict[str, str] = field(default_factory=dict)
    """Those that stay on its migrate_to."""
    is_new: bool = False
    """Whether its resource was just created, so that probes are due."""
    is_probed: bool = True
    """`False` with `resource-discovery=never`."""
    downtime_limit_s: float = DEFAULT_DOWNTIME_S
    completed_job: dict[str, int] = field(default_factory=dict)
    """libvirt's statistics of the migration that has brought it to its node."""
    managed: bool = True
    maintenance: bool = False
    maintenance_spelling: str = "true"
    inherited: frozenset[str] = frozenset()
    """Which of `maintenance` and `is-managed` it has from its group."""
    target_role: str | None = None
    shutdown_mark: str | None = None
    host: str | None = None
    """Where the domain runs. During a migration, this is the target from the switch-over on."""
    found_on: tuple[str, ...] = ()
    """Where it really runs after `virsh migrate` or `virsh start`, or on a node without
    Pacemaker. Until a probe finds it, `host` is only what Pacemaker has recorded."""
    has_died: bool = False
    """Its domain has ended without a stop. Until a stop or a probe, `host` is only what Pacemaker
    has recorded."""
    paused: bool = False
    pause_reason: PauseReason = PauseReason.USER
    shutdown_s: float | None = None
    """How long it takes to obey its power button. `None`: a few seconds. `math.inf`: never."""
    shutdown_left_s: float | None = None
    """What remains of that time, once it has noticed the button."""
    clean_boot: int | None = None
    """The last of its `boots` that it has ended by a complete shutdown."""
    boot_s: float = 0.0
    booted_at: float = 0.0
    """How long it boots after a start, and until when. Meanwhile it misses its power button."""
    failed: bool = False
    blocked: bool = False
    half_on: str | None = None
    """A second node where Pacemaker considers it active until the next probe: the other end of a
    failed migration, or a node where a probe has found its domain too."""
    cannot_start_on: frozenset[str] = frozenset()
    fails_next: str | None = None
    """The operation of its next live migration that fails: `migrate_to`, `migrate_from`, or the
    `stop` on the source."""
    snapshots: tuple[str, ...] = ()
    job: str | None = None
    """The libvirt job that runs on it, as `virsh domjobinfo` calls it (`Backup`)."""
    orphaned_copy: Activity | None = None
    """libvirt's migration job, after its migrate_to has timed out. It hangs if it has lost its
    target."""
    untouched_bytes: int = 0
    """The part of its memory that the guest has never used, or has given to its balloon."""
    qemu: str | None = None
    """The version that runs it, if that is not the installed one of its node."""
    memory_file: str = "/memfd:memory-backend-memfd (deleted)"
    compression_ratio: float = 3.0
    crashes_at: float | None = None
    """When its QEMU crashes, after a migration with auto-converge has lost its target."""
    boots: int = 1
    cpu_percent: int = 0
    activity: Activity | None = None
    history: dict[tuple[str, str], Operation] = field(default_factory=dict)
    """By node and by slot, of which Pacemaker keeps one entry: `last`, `monitor`, `migrate_to` …"""

    @property
    def resident_bytes(self) -> int:
        return self.memory_bytes - self.untouched_bytes

    @property
    def runs_on(self) -> tuple[str, ...]:
        """Whatever Pacemaker knows."""
        return self.found_on or ((self.host,) if self.host and not self.has_died else ())

    def run_on(self, nodes: Iterable[str]) -> None:
        """Set where the guest really runs, and leave Pacemaker's record as it is."""
        places = tuple(sorted(nodes))
        self.found_on = () if places == (self.host,) else places
        self.has_died = self.host is not None and not places

    @property
    def is_left_alone(self) -> bool:
        """Whether Pacemaker neither stops nor moves it."""
        return not self.managed or self.maintenance or self.blocked

    @property
    def needs_recovery(self) -> bool:
        """Whether Pacemaker considers the VM failed, or active on two nodes."""
        return self.failed or self.half_on is not None

    @property
    def sent_parameters(self) -> dict[str, str]:
        """What the agent gets for migrate_to."""
        return self.parameters | self.migration_parameters | self.tuning

    @property
    def changed(self) -> bool:
        """Whether its parameters have changed since its start, so that it must be restarted."""
        return self.host is not None and self.parameters != self.started_with

    @property
    def stays_failed(self) -> bool:
        """Whether `on-fail=block` holds for the stop or the migration that has failed."""
        last = self.history.get((self.host or "", "last"))
        if self.failed and last and last.task == "stop" and last.rc not in (0, PENDING_RC):
            return self.stop_on_fail == "block"
        if self.half_on is None or self.host is None:
            return False
        arrival = self.history.get((self.host, "migrate_from"))
        arrived = arrival is not None and arrival.source == self.half_on
        return (self.migrate_from_on_fail if arrived else self.on_fail) == "block"

    def kept(self, earlier: Guest | None = None) -> Guest:
        """A copy with a history and an activity of its own. If only the load differs from
        `earlier`, that is returned instead, because no history records the load."""
        if earlier is not None and replace(self, cpu_percent=earlier.cpu_percent) == earlier:
            return earlier
        return replace(
            self,
            history=dict(self.history),
            activity=self.activity.kept() if self.activity else None,
            orphaned_copy=self.orphaned_copy.kept() if self.orphaned_copy else None,
        )

    def operation_id(self, name: str) -> str:
        return self.operation_ids.get(name, f"{self.id}-{name}")


class Location(Struct, frozen=True):
    """A `cli-` constraint; `expires_at` is the end of its lifetime."""

    id: str
    vm: str
    node: str
    kind: ConstraintKind
    expires_at: float | None = None
    expires: str | None = None
    is_move_ban: bool = False
    """Whether a move of vmferry has set it, against a site's preference of INFINITY."""

    def holds(self, now: float) -> bool:
        return self.expires_at is None or now < self.expires_at

    @property
    def shown(self) -> Constraint:
        return Constraint(self.id, self.vm, self.node, self.kind, self.expires)


class Fenced(NamedTuple):
    """What the fencer remembers of a node that it has fenced."""

    at: float
    node: str
    by: str


class State(Struct):
    """The whole cluster at one moment. Any code that changes it calls `touch`, `configured` or
    `happened`."""

    name: str
    now: float
    random: random.Random
    hosts: dict[str, Host]
    guests: dict[str, Guest]
    unmanaged: dict[str, Guest] = field(default_factory=dict)
    """The domains without a resource, by name."""
    rules: dict[str, bytes] = field(default_factory=dict)
    """Constraints that were created later and are no move's, as XML by id. The scheduler follows
    only the locations among them. Replaced, never changed."""
    clones: dict[str, frozenset[str]] = field(default_factory=dict)
    """The nodes on which each clone has an instance."""
    meta: dict[str, dict[str, str]] = field(default_factory=dict)
    """The meta attributes of resources that run no VM."""
    records: dict[str, dict[str, dict[str, str]]] = field(default_factory=dict)
    """By resource and by id, the further sets of meta attributes. Replaced, never changed."""
    signs: dict[str, float] = field(default_factory=dict)
    """When each operation gave its last sign of life, by this machine's monotonic clock."""
    constraints: list[Location] = field(default_factory=list)
    failures: list[Failure] = field(default_factory=list)
    fencing: list[Fencing] = field(default_factory=list)
    fenced: list[Fenced] = field(default_factory=list)
    author: Author = Author()
    stickiness: int = 100
    maintenance: bool = False
    startup_probes: bool = True
    """Whether Pacemaker probes for a VM that has no history."""
    no_quorum_policy: str = "stop"
    use_capacity: bool = False
    """`placement-strategy=utilization`, by memory."""
    migration_limit: int | None = 2
    release: str = "2.1.5"
    """The version of its Pacemaker."""
    pacemaker_stale: StaleSource | None = None
    version: CibVersion = CibVersion(0, 40, 0)
    new_loads: set[str] = field(default_factory=set)
    """The VMs whose CPU load has changed since the last snapshot."""
    touched: set[str] = field(default_factory=set)
    unsettled: bool = True
    busy: dict[str, None] = field(default_factory=dict)
    """The VMs that have an activity, in the order in which it began."""
    logs: NodeLogs = field(default_factory=NodeLogs)
    left_out: dict[str, tuple[int, int]] = field(default_factory=dict)
    """In a copy for predictions: how many more VMs each node has than `guests`, and their bytes."""

    @property
    def members(self) -> list[Host]:
        """The nodes that have a vote, and can be the DC."""
        return [host for host in self.hosts.values() if not host.is_remote]

    @property
    def quorum(self) -> bool:
        """More than half of the members, or one of two (corosync's `two_node`)."""
        members = self.members
        online = sum(host.online or host.has_corosync for host in members)
        return 2 * online > len(members) or (online > 0 and len(members) == 2)

    @property
    def dc(self) -> str | None:
        for host in self.hosts.values():
            if host.online and not host.pending and not host.is_remote:
                return host.name
        return None

    def kept(self, earlier: State | None = None) -> State:
        """A copy that later changes do not affect. VMs that have not changed since `earlier`,
        another such copy, are shared with it."""
        known = {} if earlier is None else earlier.guests
        return replace(
            self,
            hosts={name: copy(host) for name, host in self.hosts.items()},
            guests={name: guest.kept(known.get(name)) for name, guest in self.guests.items()},
            unmanaged={name: guest.kept() for name, guest in self.unmanaged.items()},
            clones=dict(self.clones),
            meta=dict(self.meta),
            constraints=list(self.constraints),
            failures=list(self.failures),
            fencing=list(self.fencing),
            fenced=list(self.fenced),
            touched=set(),
            new_loads=set(),
            busy=dict(self.busy),
            logs=NodeLogs(),
        )

    def on(self, node: str) -> Iterator[Guest]:
        """The VMs whose domain is there."""
        return (
            guest for guest in self.guests.values() if guest.host == node and not guest.has_died
        )

    @property
    def all_guests(self) -> dict[str, Guest]:
        """With or without a resource."""
        return self.guests | self.unmanaged

    def domains_on(self, node: str) -> Iterator[str]:
        """The names of all domains that run there, whatever Pacemaker knows."""
        return (guest.domain for guest in self.all_guests.values() if node in guest.runs_on)

    def known_to(self, node: str) -> Iterator[Guest]:
        """The guests that libvirt on this node describes."""
        yield from (guest for guest in self.guests.values() if node in guest.runs_on)
        for guest in self.unmanaged.values():
            if node in guest.runs_on or guest.domain in self.hosts[node].defined:
                yield guest

    def manages(self, guest: Guest, host: Host) -> bool:
        """Return whether Pacemaker is responsible for the VM on this node."""
        return guest.managed and not (guest.maintenance or host.maintenance or self.maintenance)

    def touch(self, guest: Guest) -> None:
        """Note that the VM has changed, so that the next snapshot rebuilds it."""
        self.touched.add(guest.id)

    def touch_node(self, node: str) -> None:
        """Note that every VM on this node has changed."""
        self.touched.update(guest.id for guest in self.on(node))
        self.touched.update(guest.id for guest in self.guests.values() if node in guest.found_on)

    def configured(self) -> None:
        """Note a changed configuration: count up the CIB's epoch, and have the scheduler run."""
        self.version = CibVersion(0, self.version.epoch + 1, 0)
        self.unsettled = True

    def happened(self) -> None:
        """Note a changed status: count up num_updates, and have the scheduler run."""
        version = self.version
        self.version = replace(version, num_updates=version.num_updates + 1)
        self.unsettled = True

    def engage(self, guest: Guest, activity: Activity | None) -> None:
        """Start an activity of a VM; `None` ends the current one."""
        guest.activity = activity
        if activity is None:
            self.busy.pop(guest.id, None)
        else:
            self.busy[guest.id] = None
        self.touch(guest)
        self.unsettled = True
