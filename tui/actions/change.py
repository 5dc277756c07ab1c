"""Changes a VM, a node or the cluster: start, shut down, restart, maintenance.

One dialog and one action serve every `ChangeKind`. An action may have two kinds of
change that are each other's opposite; what is selected decides which of them is meant.
"""

from __future__ import annotations

from typing import NamedTuple

from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.errors import Unknown
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.change.kinds import SPECS
from backends.operations.change.proposal import propose_change
from backends.operations.change.rules import plan_change
from backends.operations.core.proposal import Level, Proposal, Remark
from tui.action import ActionSpec, Scope
from tui.dialogs.content import (
    READ_ONLY,
    Confirmation,
)
from tui.dialogs.proposal import proposal_dialog
from tui.session.queue import QueueService
from tui.session.runner import NO_NODE, NO_VM, ActionRunner
from widgets.base.selection import Selection

_LIFETIMES = (("for 2 hours", 7200), ("for a day", 86400), ("until it is lifted", None))
"""How long a ban or a preference may last, in words and in seconds."""


Kinds = tuple[ChangeKind, ...]
"""What an action can do. The first that is possible for the selection is meant."""
_CONFIRM_FENCING = (ChangeKind.CONFIRM_FENCING,)


def _meant(cluster: Cluster, chosen: Selection, about: Scope, kinds: Kinds) -> Change | str:
    """The change that is meant for this selection, or why none is possible."""
    name = about.of(chosen)
    if name is None:
        return NO_NODE if about is Scope.NODE else NO_VM
    try:
        planned = [plan_change(cluster, kind, name) for kind in kinds]
    except Unknown as error:
        return error.what
    return next((each for each in planned if isinstance(each, Change)), planned[-1])


def _spec(name: str, about: Scope, kinds: Kinds, tooltip: str, key: str) -> ActionSpec:
    """An action whose label is that of the change that is meant."""

    def label(cluster: Cluster, chosen: Selection) -> str | None:
        change = _meant(cluster, chosen, about, kinds)
        return SPECS[change.kind].label if isinstance(change, Change) else None

    return ActionSpec(
        name,
        SPECS[kinds[0]].label,
        tooltip,
        about,
        key,
        urgent=kinds == _CONFIRM_FENCING,
        by_state=label,
    )


_ROWS: tuple[tuple[str, Scope, Kinds, str, str], ...] = (
    (
        "power",
        Scope.RESOURCE,
        (ChangeKind.STOP, ChangeKind.START),
        "Shut the guest down, or start it (halt, boot, disable, enable)",
        "P",
    ),
    (
        "restart",
        Scope.RESOURCE,
        (ChangeKind.RESTART,),
        "Shut the guest down, and start it again (reboot, reset)",
        "O",
    ),
    (
        "maintenance",
        Scope.RESOURCE,
        (ChangeKind.MAINTENANCE, ChangeKind.END_MAINTENANCE),
        "Pacemaker leaves the running VM alone, or monitors it again (freeze, unfreeze)",
        "H",
    ),
    (
        "cleanup",
        Scope.RESOURCE,
        (ChangeKind.CLEANUP,),
        "Pacemaker forgets the failures of the VM, and tries again (failcount)",
        "C",
    ),
    (
        "ban",
        Scope.VM,
        (ChangeKind.LIFT_BAN, ChangeKind.BAN),
        "Ban the VM from its node, so that Pacemaker moves it away now; or lift its ban",
        "",
    ),
    (
        "prefer",
        Scope.VM,
        (ChangeKind.LIFT_PREFERENCE, ChangeKind.PREFER),
        "Keep the VM on its node whenever it can run there, or undo that (pin)",
        "",
    ),
    (
        "reprobe",
        Scope.RESOURCE,
        (ChangeKind.REFRESH,),
        "Pacemaker checks on all nodes whether it runs there (refresh, reprobe)",
        "",
    ),
    (
        "power_off",
        Scope.VM,
        (ChangeKind.POWER_OFF,),
        "Cut the power to a guest that does not respond (kill, destroy)",
        "",
    ),
    (
        "manage",
        Scope.RESOURCE,
        (ChangeKind.UNMANAGE, ChangeKind.MANAGE),
        "Pacemaker only monitors the VM, or starts, stops and moves it again",
        "",
    ),
    (
        "node_maintenance",
        Scope.NODE,
        (ChangeKind.NODE_MAINTENANCE, ChangeKind.END_NODE_MAINTENANCE),
        "Pacemaker leaves the running VMs of the node alone, or monitors them again (freeze)",
        "",
    ),
    (
        "confirm_fencing",
        Scope.NODE,
        _CONFIRM_FENCING,
        "Confirm that the node is powered off, after its fencing has failed (stonith)",
        "F",
    ),
    (
        "cluster_maintenance",
        Scope.CLUSTER,
        (ChangeKind.CLUSTER_MAINTENANCE, ChangeKind.END_CLUSTER_MAINTENANCE),
        "Pacemaker leaves all running VMs alone, or monitors them again (maintenance-mode)",
        "",
    ),
)


class OfferedChange(NamedTuple):
    """An action, and what it can do."""

    spec: ActionSpec
    kinds: Kinds


CHANGES = tuple(
    OfferedChange(_spec(name, about, kinds, tooltip, key), kinds)
    for name, about, kinds, tooltip, key in _ROWS
)


class ChangeAction:
    """Makes the `Change` that is meant for the selection."""

    def __init__(self, runner: ActionRunner, queue: QueueService, offered: OfferedChange) -> None:
        self._runner = runner
        self._queue = queue
        self._about = offered.spec.about
        self._kinds = offered.kinds

    def _meant(self, cluster: Cluster, chosen: Selection) -> Change | str:
        if self._runner.read_only:
            return READ_ONLY
        return _meant(cluster, chosen, self._about, self._kinds)

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return isinstance(self._meant(cluster, chosen), Change)

    def objection(self, chosen: Selection) -> str | None:
        planned = self._meant(self._runner.backend.cluster, chosen)
        return planned if isinstance(planned, str) else self._queue.objection()

    def begin(self, chosen: Selection) -> None:
        planned = self._meant(self._runner.backend.cluster, chosen)
        if isinstance(planned, str):
            self._runner.warn(planned)
            return
        kind, name = planned.kind, planned.name

        async def make(variant: int) -> Confirmation:
            backend, limited = self._runner.backend, kind in (ChangeKind.BAN, ChangeKind.PREFER)
            lifetime_s = _LIFETIMES[variant][1] if limited else None
            change = self._queue.objection() or plan_change(
                backend.cluster, kind, name, lifetime_s=lifetime_s
            )
            proposal = await propose_change(self._runner.context, change)
            return replace(
                proposal_dialog(_mention_marks(proposal, chosen), self._runner.start),
                option=_LIFETIMES[(variant + 1) % len(_LIFETIMES)][0] if limited else None,
                variants=len(_LIFETIMES),
            )

        self._runner.propose(SPECS[kind].title.format(name), make)


def _mention_marks(proposal: Proposal[Change], chosen: Selection) -> Proposal[Change]:
    others = sorted(chosen.marked - {proposal.name})
    if not (others and proposal.plan.vm):
        return proposal
    text = f"Only {proposal.name}. The marks on {some_of(others)} count for moves alone."
    return replace(proposal, effects=(Remark(text, Level.CAUTION), *proposal.effects))
