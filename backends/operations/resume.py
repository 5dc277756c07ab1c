"""Find the workflows in the journal that an earlier run left unfinished, and finish them."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence

from msgspec import Struct

from backends.analysis.op_history import Call, calls
from backends.backend import Backend
from backends.journal.store import Intent, Journal, JournalEntry, Note, NotResumable, recognizes
from backends.model.change import ChangeKind
from backends.model.cluster import Cluster
from backends.operations import fence_test, unstandby
from backends.operations.change.kinds import SPECS
from backends.operations.change.run import finish_change
from backends.operations.core.steps import Progress, ProgressCallback, Stage, require_vm
from backends.operations.evacuation import run as evacuation
from backends.operations.fixes import run
from backends.operations.fixes.deferred import is_due, waits
from backends.operations.fixes.rules import in_short
from backends.operations.move.run import complete_migration, finish_clear
from backends.operations.reboot.progress import GO_ON, is_marked
from backends.operations.reboot.progress import KIND as ROLLING_REBOOT
from backends.operations.rescue.recovery import SUPERVISION
from backends.operations.rescue.steps import RescueMode, finish_rescue, rests
from backends.operations.rescue.supervision import finish_supervision

_OF_NODES = frozenset({evacuation.KIND, unstandby.KIND, fence_test.KIND})
_RESUMED_UNSENT = _OF_NODES | {run.KIND, SUPERVISION, *ChangeKind}
"""Workflows that continue even if nothing was sent yet: they check what is left to do."""
_FINISH: Mapping[str, Callable[[Backend, JournalEntry, ProgressCallback], Awaitable[None]]] = {
    evacuation.KIND: evacuation.finish_evacuation,
    unstandby.KIND: unstandby.finish_end_standby,
    fence_test.KIND: fence_test.finish_fence_test,
    run.KIND: run.finish_fix,
    "move": complete_migration,
    "clear": finish_clear,
    SUPERVISION: finish_supervision,
    **dict.fromkeys(RescueMode, finish_rescue),
    **dict.fromkeys(ChangeKind, finish_change),
}
KINDS = frozenset(_FINISH)
"""The kinds of workflow that this version can finish, as in `Intent.kind`."""


class Interrupted(Struct, frozen=True):
    """The workflows that earlier runs left unfinished."""

    entries: tuple[JournalEntry, ...]
    """To be finished now; each is locked. Rescues come first, because a move cannot end while its
    VM is in maintenance. Work on whole nodes comes last, because the moves of an evacuation have
    their own entries."""
    left_alone: tuple[NotResumable, ...]
    """To be reported only: they began on another cluster, this version does not know them, or only
    the operator may continue them."""


def find_interrupted(backend: Backend, journal: Journal) -> Interrupted:
    """Find the unfinished workflows that no process runs any more.

    A fix that waits until its VM is stopped is left out until then: see `deferred_fixes.waiting`.
    """
    entries, left_alone = journal.lock_interrupted()
    found: list[JournalEntry] = []
    for entry in entries:
        why = _why_not_here(backend.cluster, entry.intent)
        if why is None and (not waits(entry.intent) or is_due(backend.cluster, entry.intent)):
            found.append(entry)
            continue
        entry.release()
        if why is not None and not waits(entry.intent):
            left_alone.append(NotResumable(entry.path, why))
    return Interrupted(tuple(sorted(found, key=_rank)), tuple(left_alone))


def interrupted(backend: Backend, journal: Journal) -> tuple[JournalEntry, ...]:
    """The unfinished workflows that can be finished here."""
    return find_interrupted(backend, journal).entries


def _why_not_here(cluster: Cluster, intent: Intent) -> str | None:
    """Why it cannot be finished here: it began on another cluster, or this version does not know
    its kind. `None` if it can."""
    if intent.kind == ROLLING_REBOOT and _is_of(cluster, intent):
        return f"a rolling reboot has stopped, and `{GO_ON}` resumes it"
    if intent.kind not in {*KINDS, ROLLING_REBOOT}:
        return f"this version cannot finish '{intent.kind}' of {intent.vm or intent.source}"
    if _is_of(cluster, intent):
        return None
    nodes = intent.fingerprint.nodes if intent.fingerprint is not None else ()
    which = ": ".join(filter(None, (intent.cluster, ", ".join(nodes))))
    where = f"another cluster ({which})" if which else "another cluster"
    return f"{describe(intent)}, on {where}: run vmferry there to finish it"


def _is_of(cluster: Cluster, intent: Intent) -> bool:
    """Whether it began on this cluster. If this is not certain, it must have left a trace here."""
    same = recognizes(intent, cluster)
    if same is not None:
        return same
    if waits(intent):  # perhaps for months: every recorded operation may be gone
        return cluster.vm(intent.vm) is not None
    if intent.fingerprint is not None and intent.fingerprint.operations:
        return _left_a_trace(cluster, intent)
    # Format 1 recorded no more than the VMs concerned.
    node, vm = intent.source, intent.vm
    return (node is None or cluster.node(node) is not None) and (
        not vm or cluster.vm(vm) is not None
    )


def _left_a_trace(cluster: Cluster, intent: Intent) -> bool:
    """Whether one of its VMs was moved to its target, has a constraint for that node, or has a
    maintenance attribute that this workflow may have set. A rolling reboot has marked its nodes."""
    if intent.rolling_reboot is not None:
        return is_marked(cluster, intent)
    targets = {intent.vm: intent.target, **{each.vm: each.target for each in intent.evacuees}}
    for name, target in targets.items():
        vm = cluster.vm(name)
        if vm is None:
            continue
        to_target = any(each.node == target is not None for each in vm.constraints)
        moved = any(each.target == target is not None for each in vm.history)
        if to_target or moved or vm.own_maintenance not in (None, intent.maintenance):
            return True
    return False


def _rank(entry: JournalEntry) -> int:
    kind = entry.intent.kind
    if kind == SUPERVISION:
        return 3  # what the others still migrate stays protected
    return 2 if kind in _OF_NODES else int(kind == "move")


def describe(intent: Intent) -> str:
    """The workflow in words, for messages."""
    if intent.kind in tuple(ChangeKind):
        return SPECS[ChangeKind(intent.kind)].doing.format(intent.vm or intent.source)
    match intent.kind:
        case "move":
            return f"moving {intent.vm} from {intent.source} to {intent.target}"
        case "clear":
            return f"removing the constraints of {intent.vm}"
        case run.KIND:
            when = f" {intent.way}" if waits(intent) else ""
            return f"fixing {intent.vm}{when} ({in_short(intent.commands)})"
        case evacuation.KIND:
            return f"evacuating {intent.source}"
        case unstandby.KIND:
            return f"ending the standby of {intent.source}"
        case fence_test.KIND:
            return f"testing the fence device of {intent.source}"
        case _ if intent.rolling_reboot is not None:
            return f"rebooting {', '.join(intent.rolling_reboot.nodes)} one after the other"
        case _ if intent.kind == SUPERVISION:
            names = ", ".join(each.vm for each in intent.evacuees)
            return f"taking back the migration settings{f' of {names}' if names else ''}"
        case RescueMode.ABORT:
            return f"aborting the migration of {intent.vm} to {intent.target}"
        case RescueMode.GUARD:
            return f"guarding the migration of {intent.vm} to {intent.target}"
        case _:
            return f"recovering {intent.vm} on {intent.source}"


async def resume(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """Finish one workflow and release its entry. Raises what the workflow itself raises."""
    kind, vm = entry.intent.kind, entry.intent.vm
    try:
        is_resource = kind in tuple(ChangeKind) and backend.cluster.resource(vm) is not None
        if vm and backend.cluster.vm(vm) is None and not is_resource:
            entry.close("the VM is gone")
            report(Progress(vm, Stage.DONE, f"{vm} is no longer in the configuration"))
        elif kind not in _RESUMED_UNSENT and _nothing_happened(backend, entry):
            entry.close("nothing was sent")
            report(Progress(vm, Stage.DONE, f"{vm}: nothing had been sent, nothing is left to do"))
        elif kind in tuple(RescueMode) and _is_rescued(backend, vm):
            entry.close("nothing left to do")
            place = require_vm(backend.cluster, vm).node
            report(Progress(vm, Stage.DONE, f"{vm} is on {place}, and nothing is left to do"))
        else:
            await _FINISH[kind](backend, entry, report)
    finally:
        entry.release()


def _is_rescued(backend: Backend, vm: str) -> bool:
    """Whether a VM that was to be rescued is stable and managed by Pacemaker again, for whatever
    reason.

    Constraints are ignored: whoever moved the VM will remove them.
    """
    known = require_vm(backend.cluster, vm)
    return not known.maintenance and rests(known) and backend.cluster.migration(vm) is None


def _nothing_happened(backend: Backend, entry: JournalEntry) -> bool:
    """Whether the first command never reached the cluster, or left no trace there."""
    vm = require_vm(backend.cluster, entry.intent.vm)
    sent = [line for line in entry.lines if isinstance(line, Note) and line.command]
    if not entry.is_damaged and all(note.stage == Stage.PREPARING for note in sent):
        return True
    untouched = not vm.constraints and vm.own_maintenance == entry.intent.maintenance
    return untouched and _without_target(calls(vm), entry) == _without_target(
        entry.intent.calls, entry
    )


def _without_target(history: Sequence[Call], entry: JournalEntry) -> tuple[Call, ...]:
    """Leave out the operations on the target: that history may be deleted before a move is sent.
    The move itself has left a trace on the source as well."""
    return tuple(call for call in history if call[0] != entry.intent.target)
