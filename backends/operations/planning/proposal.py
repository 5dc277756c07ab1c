"""What an operation would do, as board and command line both show it before they ask."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from enum import Enum, auto
from typing import Any, Generic, TypeVar

from msgspec import Struct

from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.audit import Audit, PlannedMoves
from backends.model.cluster import VM, CibVersion, Cluster
from backends.model.consent import DEFAULT_TERMS, AcceptedLoss, MigrationTerms
from backends.model.findings import Report
from backends.model.migration import DEFAULT_POLICY, MigrationPolicy
from backends.model.overview import NO_EDITS, Editable, NodeRow, Overview, PlanEdits, Row
from backends.model.plan import Action, ActionKind, Command, Verdict
from backends.model.record import Record
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.checks.facts import Judgement
from backends.operations.checks.losses import GuestLoss
from backends.operations.checks.safeguards import Safeguards
from backends.operations.outcome import Goal
from backends.operations.planning.migrations import Outlook
from backends.operations.sending.run import Run

UNCHECKED = "UNCHECKED"
"""The word that accepts what could not be checked."""
LOSE = "LOSE"
"""The word that accepts a loss of state."""
OVERFILL = "OVERFILL"
"""The word that accepts more guests on a node than it has memory for."""
P = TypeVar("P")
_NO_FACTS = Judgement()
_NO_SAFEGUARDS = Safeguards()
_NO_OUTLOOK = Outlook()


class Context(Struct, frozen=True):
    """What every operation is planned with."""

    backend: Backend
    journal: Journal
    report: Report | None = None
    """The doctor's last one. Without it, a plan that needs one examines the cluster."""
    audit: Audit | None = None
    """Of the cluster as it is, if it is at hand."""
    policy: MigrationPolicy = DEFAULT_POLICY
    is_fresh: bool = False
    """Whether `report` was made for this plan."""
    edits: PlanEdits = NO_EDITS


class Level(Enum):
    PLAIN = auto()
    GOOD = auto()
    CAUTION = auto()
    HARM = auto()


class Remark(Struct, frozen=True):
    text: str
    level: Level = Level.PLAIN
    vm: str | None = None
    """The VM whose row says the same, if the plan has an overview."""


class Consent(Struct, frozen=True):
    """What the operator has accepted beyond a plain yes."""

    stopped: tuple[str, ...] = ()
    unchecked: bool = False
    losses: tuple[AcceptedLoss, ...] = ()
    overfilled: tuple[str, ...] = ()


class Proposal(Struct, Generic[P], frozen=True, kw_only=True):
    """An operation drafts it, `complete` adds what follows from its actions, and `run_proposal`
    carries it out. Its texts name no keys and no options."""

    context: Context
    plan: P
    """The operation's own plan."""
    run: Callable[[Proposal[P], Run], Awaitable[None]]
    """Is given the completed proposal."""
    name: str
    """The VM or node that it is about."""
    title: str
    """Such as `Shut down web1`."""
    label: str
    """Such as `Shut down`."""
    doing: str
    """Such as `shutting down web1`."""

    # What happens
    goal: Goal | None = None
    commands: tuple[Command, ...] = ()
    """Exactly what is sent, in order. A draft has edits, of which `complete` makes writes."""
    actions: tuple[Action, ...] = ()
    """What the scheduler does because of them."""
    verdicts: tuple[Verdict, ...] = ()
    """Of moves: one for each target."""
    protected: tuple[str, ...] = ()
    """The VMs that get `on-fail=block` first, for good."""
    terms: MigrationTerms = DEFAULT_TERMS
    safeguards: Safeguards = _NO_SAFEGUARDS
    """What its migrations would get now. Only for showing: each write derives its own."""
    outlook: Outlook = _NO_OUTLOOK
    adopted: tuple[Record, ...] = ()
    """What abandoned operations have left, and it takes back."""
    evacuates: str | None = None
    """The node that its records name as being emptied."""
    bans: frozenset[str] = frozenset()
    """The ids of those that existed when it was made."""
    facts: Judgement = _NO_FACTS
    in_turns: bool = False
    """Whether it reads facts and makes forecasts for each of its parts, when that is due."""
    turns: tuple[tuple[str, tuple[Action, ...]], ...] = ()
    """The nodes that it empties one after the other, each with the net moves of its turn."""
    at_once: int | None = None
    """How many VMs may leave a node at the same time, if not as many as usual."""
    audited: PlannedMoves | None = None
    """What the audit is asked about; `None` if it has no say."""
    version: CibVersion | None = None
    """Of the CIB that it was made for; `None` if there is no time to make it again."""
    stops_cluster: bool = False
    """Whether it may end without Pacemaker. It then asks the nodes that no guest is left, in place
    of the closing check."""
    is_urgent: bool = False
    """Whether a timeout is running, so that the nodes get little time to answer."""
    has_checklist: bool = False
    """Whether its progress has a line for each VM that it moves, or for each of its `turns`."""

    # What is read first
    rows: tuple[Row, ...] = ()
    """What the actions cannot tell about a VM, such as why it stays."""
    sized: tuple[VM, ...] = ()
    """Stopped VMs with the memory that they will take, which the cluster's state lacks."""
    newcomers: tuple[str, ...] = ()
    """The VMs whose start needs consent if it overfills a node, as any move does."""
    given_room: frozenset[str] = frozenset()
    """The VMs on whose targets its earlier moves free memory, which the doctor cannot foresee."""
    node_rows: tuple[NodeRow, ...] = ()
    overview: Overview | None = None
    """`complete` makes it if the plan has rows, or concerns several VMs."""
    editable: Editable = Editable.NOTHING
    fixable: tuple[str, ...] = ()
    """The VMs that would migrate live after `vmferry fix`."""
    expected_failures: tuple[str, ...] = ()
    """The VMs whose live migration the doctor expects to fail."""
    effects: tuple[Remark, ...] = ()
    """The most important one first."""
    forecast: tuple[str, ...] = ()
    """Figures that differ each time."""
    warnings: tuple[str, ...] = ()
    """What is unusual this time."""
    improvements: tuple[str, ...] = ()
    not_checked: tuple[str, ...] = ()
    main_commands: tuple[Command, ...] = ()

    # The details
    steps: tuple[str, ...] = ()
    risks: tuple[str, ...] = ()
    """What holds for every operation of this kind."""

    # What it takes
    refusal: str | None = None
    stopped: tuple[str, ...] = ()
    """The guests that stop. Each needs consent."""
    requested: tuple[str, ...] = ()
    """Those of them whose stop is the purpose."""
    powered_off: tuple[str, ...] = ()
    """Those of them that get no time to shut down."""
    dead: tuple[str, ...] = ()
    """The VMs whose guests have already ended, so that their start is no surprise."""
    losses: tuple[GuestLoss, ...] = ()
    """What guests lose besides their uptime. It needs a consent of its own."""
    overfilled: tuple[str, ...] = ()
    """The nodes that have too little memory for the overview's VMs. That needs its own consent."""
    needs_unchecked: bool = False
    """Whether something in `not_checked` needs a consent of its own."""
    is_batch: bool = False
    """Whether it does to several VMs what could be done to each alone."""
    hazard: str = ""
    """What a typed word confirms even if no guest stops, such as `reboot 2 nodes`."""
    words: tuple[str, ...] = ()
    """What may be typed to consent."""
    fallback: Proposal[P] | None = None
    """The part of it that stops no guest and overfills no node."""

    @property
    def restarting(self) -> tuple[str, ...]:
        """The guests that it stops, and starts again. A rolling reboot does so with all of them."""
        started = {each.resource for each in self.actions if each.target and not each.is_blocked}
        return tuple(vm for vm in self.stopped if self.in_turns or vm in started)

    @property
    def duration_s(self) -> float | None:
        """The forecast for all its live migrations. After each turn, the VMs come back."""
        total_s, ways = self.outlook.total_s, 2 if self.in_turns else 1
        return total_s and ways * total_s

    @property
    def full_consent(self) -> Consent:
        losses = tuple(each.accepted for each in self.losses)
        return Consent(self.stopped, self.needs_unchecked, losses, self.overfilled)

    @property
    def purpose(self) -> str:
        """What a word has to be typed for; empty if a plain yes is enough."""
        return self.hazard or (
            f"accept the stop of {some_of(self.stopped)}" if self.stopped else ""
        )


AnyProposal = Proposal[Any]


def describe_actions(cluster: Cluster, actions: Sequence[Action]) -> tuple[Remark, ...]:
    """The scheduler's actions, those that stop a guest first."""
    if not actions:
        return (Remark("nothing stops, and nothing moves", Level.GOOD),)
    remarks = (
        replace(_describe_action(cluster, each), vm=None if each.is_blocked else each.resource)
        for each in actions
    )
    return tuple(sorted(remarks, key=lambda remark: remark.level is not Level.HARM))


def _describe_action(cluster: Cluster, action: Action) -> Remark:
    if not stopped_guests(cluster, [action]):
        return Remark(f"Pacemaker will {action}")
    whose = "all its guests are" if action.kind is ActionKind.FENCE else "its guest is"
    why = f" ({action.reason})" if action.reason and not action.is_blocked else ""
    return Remark(f"Pacemaker will {action}: {whose} stopped{why}", Level.HARM)
