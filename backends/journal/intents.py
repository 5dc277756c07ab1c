"""The first record of a journal entry, for each kind of operation. Pure.

Each has enough to finish the operation without the process that began it. Fields keep their names
on disk, because files of every earlier version are read.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct, field

from backends.journal.fingerprint import Fingerprint, Recorded
from backends.model.change import ChangeKind, ChangeStep
from backends.model.cluster import Constraint
from backends.model.consent import AcceptedLoss, MigrationTerms
from backends.model.plan import Command
from backends.model.reboot import RollingReboot

Calls = tuple[tuple[str, str, int, float | None], ...]
"""A VM's operation history: node, task, call id, and time in epoch seconds."""


class Evacuee(Struct, frozen=True):
    """One of several VMs that an operation moves."""

    vm: str
    target: str | None
    """Where it was to go; `None` if it was not to be moved."""
    reboot: bool
    """Whether the operator confirmed that its guest is stopped."""
    calls: Calls = ()
    removed: tuple[Constraint, ...] = ()
    """The constraint that an earlier evacuation has left on it. Up to 0.4.0, also its own."""
    preference: Constraint | None = None
    """Its own, which it has again afterwards."""
    is_elsewhere: bool = False
    """Whether it ran on another node, and was only stopped because of those that left."""


class Intent(Struct, frozen=True, kw_only=True):
    """The fields of every intent. `Run.begin` fills in cluster, time, run and consent."""

    kind: str
    cluster: str | None = None
    at: float = 0.0
    run: str | None = None
    """The operation that it is part of, as its records in the CIB name it."""
    fingerprint: Fingerprint | None = None
    """Of the cluster when it began; `None` in format 1."""
    confirmed: tuple[str, ...] = ()
    """The VMs whose guests may be stopped, as the operator confirmed."""
    losses: tuple[AcceptedLoss, ...] = field(default=(), name="accepted_losses")
    """The losses of state that the operator has accepted."""
    terms: MigrationTerms | None = None
    """`None` up to release 0.3.0."""

    @property
    def resource(self) -> str:
        """Return the operation's single VM or other resource; empty if there is none."""
        return ""

    @property
    def parts(self) -> tuple[Evacuee, ...]:
        """Return all VMs of the operation, as they were when the operation began."""
        return ()

    @property
    def consented(self) -> tuple[str, ...]:
        """Return all guests whose stop the operator has confirmed."""
        return (*self.confirmed, *(each.vm for each in self.parts if each.reboot))

    @property
    def recorded(self) -> tuple[Recorded, ...]:
        return tuple((each.vm, *call) for each in self.parts for call in each.calls)


class VMIntent(Intent, frozen=True, kw_only=True):
    vm: str
    calls: Calls = ()
    """Its operation history when the operation began."""
    reboot: bool = False
    """Whether the operator confirmed the stop of a guest: its own, unless `confirmed` names any."""
    maintenance: str | None = None
    """Its own maintenance attribute when the operation began."""

    @property
    def resource(self) -> str:
        return self.vm

    @property
    def destination(self) -> str | None:
        """Return the node to which the VM moves, if any."""
        return None

    @property
    def parts(self) -> tuple[Evacuee, ...]:
        own = Evacuee(self.vm, self.destination, self.reboot and not self.confirmed, self.calls)
        return (own,) if self.vm else ()


class MoveIntent(VMIntent, frozen=True, kw_only=True):
    kind: str = "move"
    source: str | None
    """`None` if the VM was stopped."""
    target: str
    keep: bool = False
    """Whether it leaves its constraint. An evacuation that it is part of removes it."""
    removed: tuple[Constraint, ...] = ()
    """The ban and the preference of its VM that stand in its way."""
    preference: Constraint | None = None
    """That of its VM, which is restored unless it is among `removed` and the VM arrives."""
    queued_at: float | None = None
    """The same for all moves that were confirmed together."""
    undoes: float | None = None
    """Of the action that it takes back: the `queued_at`, or the `at`."""

    @property
    def destination(self) -> str:
        return self.target


class ClearIntent(VMIntent, frozen=True, kw_only=True):
    kind: str = "clear"
    shown: tuple[Constraint, ...] | None = None
    """The constraints that the plan showed, and the only ones to remove; `None` in old journals."""


class RescueIntent(VMIntent, frozen=True, kw_only=True):
    """`kind` is a `RescueMode`. Source and target are those of the migration, if one is known."""

    source: str | None
    target: str | None
    keep: bool = False
    """Whether the constraints of the VM stay."""
    earlier: tuple[Constraint, ...] | None = None
    """Without a plan: the constraints to remove besides the preference for the target."""
    shown: tuple[Constraint, ...] | None = None
    """The constraints that the plan showed, and the only ones to remove. They may also belong to
    the VM's group, or to VMs that it follows. `None` without a plan, and in old journals."""
    follows_abort: bool = False
    """Whether the operation had given up the migration from which this recovers the VM."""

    @property
    def destination(self) -> str | None:
        return self.target


class ChangeIntent(VMIntent, frozen=True, kw_only=True):
    """`kind` is a `ChangeKind`. Without a VM it is about a node, or the cluster."""

    node: str | None = field(default=None, name="source")
    steps: tuple[ChangeStep, ...] = ()
    undo: tuple[ChangeStep, ...] = ()
    undoes: float | None = None
    """As for a move."""
    undo_until: float | None = None
    """When the constraint that `undo` sets again expires."""


class BatchIntent(Intent, frozen=True, kw_only=True):
    """The same kind of change for several VMs, with one write for each step."""

    kind: str = "batch"
    changes: tuple[ChangeIntent, ...]
    undoes: float | None = None

    @property
    def parts(self) -> tuple[Evacuee, ...]:
        return tuple(part for change in self.changes for part in change.parts)


AnyChangeIntent = ChangeIntent | BatchIntent


def list_changes(intent: AnyChangeIntent) -> tuple[ChangeIntent, ...]:
    """Return the changes of an intent. A single change is a batch of one."""
    return intent.changes if isinstance(intent, BatchIntent) else (intent,)


class FixIntent(VMIntent, frozen=True, kw_only=True):
    kind: str = "cure"
    when: str = field(name="way")
    """A `When`."""
    commands: tuple[Command, ...]
    shown: tuple[Constraint, ...] = ()
    """The constraints of the VM that the commands may remove."""


class FitIntent(VMIntent, frozen=True, kw_only=True):
    """One write that makes a VM fit to migrate, or takes that back."""

    kind: str = "fit"
    edits: tuple[Command, ...]
    before: tuple[str, ...]
    """The VM's settings that the edits were made for: see `list_settings`."""
    after: tuple[str, ...]
    undo: tuple[Command, ...] = ()
    undoes: float | None = None
    definition: str | None = None
    """The config file, if the VM's definitions are updated after the write. Their content may have
    secrets, and is not recorded."""


class DomainIntent(Intent, frozen=True, kw_only=True):
    """An operation that creates or deletes the resource of a libvirt domain."""

    name: str = field(name="vm")
    domain: str
    node: str = field(name="source")
    is_running: bool

    @property
    def consented(self) -> tuple[str, ...]:
        """Exempt this guest from the closing check: the operation asks libvirt about it instead."""
        return (self.name,)


class AdoptionIntent(DomainIntent, frozen=True, kw_only=True):
    kind: str = "adopt"
    autostart: tuple[str, ...] = ()
    """The nodes on which it is turned off."""


class ReleaseIntent(DomainIntent, frozen=True, kw_only=True):
    kind: str = "release"
    undoes: float | None = None


class NodeIntent(Intent, frozen=True, kw_only=True):
    node: str = field(name="source")


class EvacuationIntent(NodeIntent, frozen=True, kw_only=True):
    kind: str = "evacuate"
    way: str
    """An `EvacuationWay`."""
    evacuees: tuple[Evacuee, ...] = ()

    @property
    def parts(self) -> tuple[Evacuee, ...]:
        return self.evacuees


class UnstandbyIntent(NodeIntent, frozen=True, kw_only=True):
    kind: str = "bring back"


class FenceTestIntent(NodeIntent, frozen=True, kw_only=True):
    kind: str = "fence test"


class RebootIntent(Intent, frozen=True, kw_only=True):
    kind: str = "rolling reboot"
    reboot: RollingReboot = field(name="rolling_reboot")


class PowerIntent(Intent, frozen=True, kw_only=True):
    """The shutdown or the start of the whole cluster. `kind` is the name of its command."""


class SupervisionIntent(Intent, frozen=True, kw_only=True):
    """Has the migrations of the first write. Notes add those of later ones."""

    kind: str = "supervise"
    protected: tuple[Evacuee, ...] = field(default=(), name="evacuees")
    """The VMs that are recovered if their migration fails."""
    pauses_ms: Mapping[str, int] = field(default_factory=dict)
    """For each VM whose copy is steered, the longest pause that it is allowed."""

    @property
    def parts(self) -> tuple[Evacuee, ...]:
        return self.protected


class UnknownIntent(Intent, frozen=True, kw_only=True):
    """An intent whose kind only a later version knows."""

    vm: str = ""
    source: str | None = None


KINDS: Mapping[str, type[Intent]] = {
    "move": MoveIntent,
    "batch": BatchIntent,
    "clear": ClearIntent,
    "cure": FixIntent,
    "fit": FitIntent,
    "adopt": AdoptionIntent,
    "release": ReleaseIntent,
    "evacuate": EvacuationIntent,
    "bring back": UnstandbyIntent,
    "fence test": FenceTestIntent,
    "rolling reboot": RebootIntent,
    "supervise": SupervisionIntent,
    **dict.fromkeys(("shutdown-cluster", "start-cluster"), PowerIntent),
    **dict.fromkeys(("abort", "guard", "recover", "cut"), RescueIntent),
    **dict.fromkeys(ChangeKind, ChangeIntent),
}
