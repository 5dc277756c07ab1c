"""Changes a VM, a node or the cluster: start, shut down, restart, maintenance.

One dialog and one action serve every `ChangeKind`. An action may have two kinds of
change that are each other's opposite; what is selected decides which of them is meant.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.errors import Unknown
from backends.operations.change.kinds import STOPPING, TEXTS, warning_of
from backends.operations.change.rules import plan_change
from backends.operations.change.run import PredictedChange, make_change, predict_change
from backends.operations.undo import rest_of_undo
from tui.action import ActionSpec, Scope
from tui.actions.clear import WORD, predicted_lines
from tui.dialogs.content import (
    READ_ONLY,
    Answer,
    Confirmation,
    Line,
    Then,
    commands_lines,
    plain,
    point,
    refused,
    warning,
)
from tui.session.queue import QueueService
from tui.session.runner import NO_NODE, NO_VM, ActionRunner, RunningAction
from widgets.base.marks import Tone
from widgets.base.selection import Selection

_WORDS = {ChangeKind.STOP: "STOP", ChangeKind.POWER_OFF: "POWEROFF"}
_DESTRUCTIVE = (*STOPPING, ChangeKind.CONFIRM_FENCING)
_LIFETIMES = (("for 2 hours", 7200), ("for a day", 86400), ("until it is lifted", None))
"""How long a ban or a preference may last, in words and in seconds."""


def change_dialog(
    cluster: Cluster,
    change: Change,
    predicted: PredictedChange,
    then: Then,
    option: str | None = None,
) -> Confirmation:
    """What the change does, what the scheduler would do because of it, and its commands. `option`:
    how long the next variant would last."""
    texts = TEXTS[change.kind]
    if predicted.objection is not None:
        return refused(predicted.objection)
    answer = Answer(texts.title.format(change.name), then)
    stopped = bool(predicted.stopped) or change.kind in _DESTRUCTIVE
    return Confirmation(
        lines=(
            *_warning(cluster, change),
            *predicted_lines(
                cluster,
                predicted.actions,
                "What the scheduler would do",
                change.vm if change.kind is ChangeKind.POWER_OFF else None,
            ),
            *map(warning, predicted.risks),
            *_undo(change),
            *commands_lines([step.command for step in change.steps]),
        ),
        enter=None if stopped else answer,
        typed=answer if stopped else None,
        words=_words(change),
        purpose=_purpose(cluster, change),
        option=option,
        variants=len(_LIFETIMES),
        bad=stopped,
        version=cluster.version,
    )


_PURPOSES = {
    ChangeKind.STOP: "stop the guest",
    ChangeKind.POWER_OFF: "cut its power",
    ChangeKind.CONFIRM_FENCING: "confirm that this node has no power",
}


def _purpose(cluster: Cluster, change: Change) -> str:
    if change.kind in STOPPING and cluster.vm(change.vm) is None:
        return f"{change.kind} it, and what depends on it"
    return _PURPOSES.get(change.kind, "stop and start the guest")


def _words(change: Change) -> tuple[str, ...]:
    """The words that confirm it. A fencing takes the name, so that the right node is meant."""
    if change.kind is ChangeKind.CONFIRM_FENCING:
        return (change.name,)
    word = _WORDS.get(change.kind, WORD)
    return (change.name, word) if change.name else (word,)


def _warning(cluster: Cluster, change: Change) -> Sequence[Line]:
    text = warning_of(cluster, change)
    if not text:
        return ()
    return (point(text, Tone.BAD, "✖") if change.kind in _DESTRUCTIVE else warning(text),)


def _undo(change: Change) -> Sequence[Line]:
    if change.undo:
        return ()
    why = TEXTS[change.kind].no_undo
    return (plain(""), plain(f"This cannot be undone: {why}.", Tone.MUTED)) if why else ()


Kinds = tuple[ChangeKind, ...]
"""What an action can do. The first that is possible for the selection is meant."""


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


def _spec(
    name: str, about: Scope, kinds: Kinds, tooltip: str, key: str, listed: str | None
) -> ActionSpec:
    """An action whose label is that of the change that is meant."""

    def label(cluster: Cluster, chosen: Selection) -> str | None:
        change = _meant(cluster, chosen, about, kinds)
        return TEXTS[change.kind].label if isinstance(change, Change) else None

    return ActionSpec(
        name,
        TEXTS[kinds[0]].label,
        tooltip,
        about,
        key,
        listed=listed,
        help=tooltip,
        by_state=label,
    )


_ROWS: tuple[tuple[str, Scope, Kinds, str, str, str | None], ...] = (
    (
        "power",
        Scope.RESOURCE,
        (ChangeKind.STOP, ChangeKind.START),
        "Shut the guest down, or start it (halt, boot, disable, enable)",
        "P",
        None,
    ),
    (
        "restart",
        Scope.RESOURCE,
        (ChangeKind.RESTART,),
        "Shut the guest down, and start it again (reboot, reset)",
        "O",
        None,
    ),
    (
        "maintenance",
        Scope.RESOURCE,
        (ChangeKind.MAINTENANCE, ChangeKind.END_MAINTENANCE),
        "Pacemaker leaves the running VM alone, or monitors it again (freeze, unfreeze)",
        "H",
        None,
    ),
    (
        "cleanup",
        Scope.RESOURCE,
        (ChangeKind.CLEANUP,),
        "Pacemaker forgets the failures of the VM, and tries again (failcount)",
        "C",
        None,
    ),
    (
        "ban",
        Scope.VM,
        (ChangeKind.LIFT_BAN, ChangeKind.BAN),
        "Ban the VM from its node, so that Pacemaker moves it away now; or lift its ban",
        "",
        None,
    ),
    (
        "prefer",
        Scope.VM,
        (ChangeKind.LIFT_PREFERENCE, ChangeKind.PREFER),
        "Keep the VM on its node whenever it can run there, or undo that (pin)",
        "",
        None,
    ),
    (
        "reprobe",
        Scope.RESOURCE,
        (ChangeKind.REFRESH,),
        "Pacemaker checks on all nodes whether it runs there (refresh, reprobe)",
        "",
        None,
    ),
    (
        "power_off",
        Scope.VM,
        (ChangeKind.POWER_OFF,),
        "Cut the power to a guest that does not respond (kill, destroy)",
        "",
        None,
    ),
    (
        "manage",
        Scope.RESOURCE,
        (ChangeKind.UNMANAGE, ChangeKind.MANAGE),
        "Pacemaker only monitors the VM, or starts, stops and moves it again",
        "",
        None,
    ),
    (
        "node_maintenance",
        Scope.NODE,
        (ChangeKind.NODE_MAINTENANCE, ChangeKind.END_NODE_MAINTENANCE),
        "Pacemaker leaves the running VMs of the node alone, or monitors them again (freeze)",
        "",
        "Maintenance of node {0}",
    ),
    (
        "confirm_fencing",
        Scope.NODE,
        (ChangeKind.CONFIRM_FENCING,),
        "Confirm that the node is powered off, after its fencing has failed (stonith)",
        "",
        "Confirm that node {0} is powered off",
    ),
    (
        "cluster_maintenance",
        Scope.CLUSTER,
        (ChangeKind.CLUSTER_MAINTENANCE, ChangeKind.END_CLUSTER_MAINTENANCE),
        "Pacemaker leaves all running VMs alone, or monitors them again (maintenance-mode)",
        "",
        "Maintenance of the whole cluster",
    ),
)


class OfferedChange(NamedTuple):
    """An action, and what it can do."""

    spec: ActionSpec
    kinds: Kinds


CHANGES = tuple(
    OfferedChange(_spec(name, about, kinds, tooltip, key, listed), kinds)
    for name, about, kinds, tooltip, key, listed in _ROWS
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
            if isinstance(change, str):
                return refused(change)
            predicted = await predict_change(backend, change)
            return change_dialog(
                backend.cluster,
                change,
                predicted,
                partial(carry_out_change, self._runner, change, predicted.stopped),
                _LIFETIMES[(variant + 1) % len(_LIFETIMES)][0] if limited else None,
            )

        self._runner.propose(TEXTS[kind].title.format(name), make)


def carry_out_change(runner: ActionRunner, change: Change, confirmed: tuple[str, ...]) -> None:
    """Start a confirmed change. `confirmed`: the VMs whose guests it may stop."""
    doing = TEXTS[change.kind].doing.format(change.name)
    vms = tuple(dict.fromkeys((change.vm, *confirmed) if change.vm else confirmed))
    title = TEXTS[change.kind].title.format(change.name)
    action = RunningAction(vms, doing, f"{title}: not done", whole_node=not change.vm)

    def tell_the_rest() -> None:
        if rest := rest_of_undo(runner.journal, runner.backend.cluster, change.undoes):
            runner.warn(rest, "Partly undone")

    workflow = partial(make_change, runner.backend, change, runner.journal, confirmed=confirmed)
    runner.carry_out(action, workflow, tell_the_rest)
