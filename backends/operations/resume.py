"""Find the workflows in the journal that an earlier run left unfinished, and finish them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec import Struct

from backends.analysis.op_history import Call, calls
from backends.backend import Backend
from backends.journal.intents import (
    FixIntent,
    NodeIntent,
    PowerIntent,
    RebootIntent,
    UnknownIntent,
    UnstandbyIntent,
    VMIntent,
)
from backends.journal.store import Intent, Journal, JournalEntry, NotResumable, recognizes
from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.model.replace import replace
from backends.operations.planning.spec import OperationSpec
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.supervising.closing import ClosingCheck
from backends.operations.supervising.lifecycle import SUPERVISE, supervise_again
from backends.operations.supervising.supervisor import start_operation
from backends.operations.workflows.adoption.release import RELEASE
from backends.operations.workflows.adoption.run import ADOPTION
from backends.operations.workflows.change.batch import BATCH
from backends.operations.workflows.change.proposal import CHANGE
from backends.operations.workflows.evacuation.proposal import EVACUATION
from backends.operations.workflows.fence_test import FENCE_TEST
from backends.operations.workflows.fixes.deferred import is_due, waits
from backends.operations.workflows.fixes.live_migration import FIT
from backends.operations.workflows.fixes.proposal import FIX
from backends.operations.workflows.move.clear import CLEAR
from backends.operations.workflows.move.proposal import MOVE
from backends.operations.workflows.power.journal import POWER
from backends.operations.workflows.reboot.journal import is_marked
from backends.operations.workflows.reboot.proposal import ROLLING_REBOOT
from backends.operations.workflows.rescue import RESCUE
from backends.operations.workflows.unstandby import UNSTANDBY

OPERATIONS: tuple[OperationSpec[Any], ...] = (
    CHANGE,
    BATCH,
    MOVE,
    CLEAR,
    RESCUE,
    SUPERVISE,
    FIX,
    FIT,
    ADOPTION,
    RELEASE,
    EVACUATION,
    UNSTANDBY,
    ROLLING_REBOOT,
    FENCE_TEST,
    POWER,
)
_BY_INTENT = {spec.intent: spec for spec in OPERATIONS}
_SAME_TIME_S = 3600.0
"""How far from an entry's last line the operations that it caused may be dated."""


class Interrupted(Struct, frozen=True):
    """The workflows that earlier runs left unfinished."""

    entries: tuple[JournalEntry, ...]
    """To be finished now, in this order; each is locked."""
    left_alone: tuple[NotResumable, ...]
    """To be reported only: they began on another cluster, this version does not know them, or only
    the operator may continue them."""
    unproven: tuple[JournalEntry, ...] = ()
    """Those of `entries` that may belong to a twin of this cluster."""


def spec_of(intent: Intent) -> OperationSpec[Any]:
    """Return how this kind of operation is described, finished and undone."""
    if not isinstance(intent, UnknownIntent):
        return _BY_INTENT[type(intent)]
    what = f"'{intent.kind}' of {intent.vm or intent.source}"
    return OperationSpec(UnknownIntent, lambda _: what, f"this version cannot finish {what}")


def describe(intent: Intent) -> str:
    """Return the operation in words, for messages."""
    return spec_of(intent).describe(intent)


def find_interrupted(backend: Backend, journal: Journal, *, can_ask: bool = False) -> Interrupted:
    """Find the unfinished workflows that no process runs any more. `can_ask`: whether the operator
    will be asked about the unproven ones; otherwise they are left alone.

    A fix that waits until its VM is stopped is left out until then: see `fixes.deferred.waiting`.
    """
    locked, left_alone = journal.lock_interrupted()
    cluster, entries, unproven = backend.cluster, [], []
    for entry in locked:
        intent, began_here = entry.intent, _began_here(cluster, entry)
        why = _why_left_alone(intent, began_here, can_ask=can_ask)
        if why is None and (not waits(intent) or is_due(cluster, intent)):
            entries.append(entry)
            if began_here is None:
                unproven.append(entry)
            continue
        if began_here and spec_of(intent).is_reported_once:
            entry.close("interrupted")
        entry.release()
        if why is not None and not waits(intent):
            left_alone.append(NotResumable(entry.path, why))
    entries.sort(key=lambda entry: spec_of(entry.intent).order)
    return Interrupted(tuple(entries), tuple(left_alone), tuple(unproven))


def find_under_way(backend: Backend, journal: Journal) -> list[list[JournalEntry]]:
    """Lock the interrupted workflows that can be finished without beginning anything new. Return
    the entries of each operation, in the order in which they are to be finished."""
    by_run: dict[str | None, list[JournalEntry]] = {}
    for entry in sorted(journal.interrupted(), key=lambda entry: spec_of(entry.intent).order):
        if _began_here(backend.cluster, entry) and _begins_nothing(entry):
            by_run.setdefault(entry.intent.run, []).append(entry)
        else:
            entry.release()
    return list(by_run.values())


def _begins_nothing(entry: JournalEntry) -> bool:
    """Return whether `resume` would only complete, or clean up after, what has been sent."""
    intent = entry.intent
    if isinstance(spec_of(intent).finish, str) or waits(intent):
        return False
    if isinstance(intent, FixIntent | UnstandbyIntent):  # These would send their first command.
        return any(note.command for note in entry.notes)
    return True


def _why_left_alone(intent: Intent, began_here: bool | None, *, can_ask: bool) -> str | None:
    """Return why an interrupted operation is not finished here; `None` if it may be."""
    if began_here is False:
        nodes = intent.fingerprint.nodes if intent.fingerprint is not None else ()
        which = ": ".join(filter(None, (intent.cluster, ", ".join(nodes))))
        where = f"another cluster ({which})" if which else "another cluster"
        return f"{describe(intent)}, on {where}: run vmferry there to finish it"
    if isinstance(finish := spec_of(intent).finish, str):
        return finish
    if began_here is None and not can_ask:
        return (
            f"{describe(intent)}, perhaps on another cluster with the same names. On a terminal, "
            "any command that changes the cluster asks whether to finish it here"
        )
    return None


def _began_here(cluster: Cluster, entry: JournalEntry) -> bool | None:
    """Return whether the journaled operation began on this cluster; `None` if the names fit, but
    Pacemaker's operation history does not prove it."""
    intent = entry.intent
    if (same := recognizes(intent, cluster)) is not None:
        return same
    if intent.run is not None and any(each.run == intent.run for each in cluster.records):
        return True
    if waits(intent):  # perhaps for months: every recorded operation may be gone
        return cluster.vm(intent.vm) is not None
    if isinstance(intent, PowerIntent):  # no history outlasts it, and nothing is sent for it
        return True
    if isinstance(intent, RebootIntent):
        return is_marked(cluster, intent)
    if intent.fingerprint is None or not intent.fingerprint.operations:
        # Format 1 recorded no more than the VMs concerned, whose history a move replaces.
        return _has_node_and_vm(cluster, intent)
    if not _left_a_trace(cluster, intent):
        return False
    if _has_history_of_same_time(cluster, entry):
        return True
    return None


def _has_node_and_vm(cluster: Cluster, intent: Intent) -> bool:
    """Return whether the cluster has the node and the VM that the intent names, if it names any."""
    if isinstance(intent, NodeIntent) and cluster.node(intent.node) is None:
        return False
    return not intent.resource or cluster.vm(intent.resource) is not None


def _has_history_of_same_time(cluster: Cluster, entry: JournalEntry) -> bool:
    """Return whether Pacemaker acted on one of the entry's VMs around the time of its last line."""
    for part in entry.intent.parts:
        vm = cluster.vm(part.vm)
        if vm is None:
            continue
        for operation in vm.history:
            if abs((operation.at or 0.0) - entry.lines[-1].at) < _SAME_TIME_S:
                return True
    return False


def _left_a_trace(cluster: Cluster, intent: Intent) -> bool:
    """Return whether the cluster shows an effect of the interrupted operation on one of its VMs: a
    migration to the target, a location constraint for it, or a changed `maintenance` attribute."""
    before = intent.maintenance if isinstance(intent, VMIntent) else None
    for part in intent.parts:
        if (vm := cluster.vm(part.vm)) is None:
            continue
        if vm.own_maintenance not in (None, before):
            return True
        if part.target is None:
            continue
        has_constraint = any(each.node == part.target for each in vm.constraints)
        was_moved = any(each.target == part.target for each in vm.history)
        if has_constraint or was_moved:
            return True
    return False


async def resume(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """Finish an interrupted operation, check that no guest came to harm, and unlock its journal
    entry. Raises `VmferryError`."""
    intent, cluster, journal = entry.intent, backend.cluster, Journal(entry.path.parent)
    spec, vm = spec_of(intent), intent.resource
    try:
        if isinstance(spec.finish, str):
            raise Refused(spec.finish)
        if vm and cluster.vm(vm) is None and cluster.resource(vm) is None:
            entry.close("the VM is gone")
            report(Progress(vm, Stage.DONE, f"{vm} is no longer in the configuration"))
        elif not spec.resumes_unsent and _nothing_happened(cluster, entry):
            entry.close("nothing was sent")
            report(
                Progress(
                    vm,
                    Stage.DONE,
                    f"{vm}: no command had been sent, so nothing is left to do",
                )
            )
        else:
            async with (
                start_operation(backend, journal, report, intent.run) as run,
                ClosingCheck(run, intent.consented).watching(),
                supervise_again(replace(run, entries=(entry,), losses=intent.losses)) as supervised,
            ):
                await spec.finish(supervised, intent)
    finally:
        entry.release()


def _nothing_happened(cluster: Cluster, entry: JournalEntry) -> bool:
    """Whether the first command never reached the cluster, or left no trace there."""
    intent = entry.intent
    if not isinstance(intent, VMIntent) or (vm := cluster.vm(intent.vm)) is None:
        return False
    sent = [note for note in entry.notes if note.command]
    if all(note.stage == Stage.PREPARING for note in sent):
        return True

    def without_target(history: Sequence[Call]) -> list[Call]:
        """Drop the history on the target, which may be deleted before a move is sent. The move
        itself leaves a trace on the source as well."""
        return [call for call in history if call[0] != intent.destination]

    untouched = not vm.constraints and vm.own_maintenance == intent.maintenance
    return untouched and without_target(calls(vm)) == without_target(intent.calls)
