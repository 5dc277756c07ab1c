"""Tells of a migration that the operator has aborted, guarded or recovered with vmferry.

The cluster records that the migration failed, or what the abort has changed, but not the abort. The
journal of this user has it.
"""

from __future__ import annotations

from backends.journal.intents import RescueIntent
from backends.journal.store import Journal, Note
from backends.model.cluster import Cluster, VMState
from backends.model.explanation import Explanation
from backends.model.replace import replace
from backends.model.timeline import Entry, Severity
from backends.operations.supervising.rescue.ending import RescueMode

KIND = "migration-aborted"
_ABORTS = (RescueMode.ABORT, RescueMode.CUT)
_RESCUED: dict[str, str] = {
    RescueMode.RECOVER: "You recovered it: its guest was not restarted",
    RescueMode.GUARD: "You had guarded it: its guest was not restarted",
}
_TRACES = frozenset({"vm-maintenance", "prefer", "cleared", "ban", "migration-open"})
_FAILED = ("migrate_to-", "migrate_from-")
_LASTS_S = 300.0
"""What an abort leaves in the records is from this much before or after its beginning."""


def with_own_abort(found: Explanation, journal: Journal, cluster: Cluster) -> Explanation:
    """The explanation, or that of the abort if the event is only what that has left behind."""
    event = found.event
    if found.outage is not None or (event is not None and not _is_trace(event, found.subject)):
        return found
    for intent, lines in journal.finished_entries(cluster):
        changed = any(isinstance(line, Note) and line.command for line in lines)
        if not (changed and isinstance(intent, RescueIntent) and intent.vm == found.subject):
            continue
        if intent.kind in _ABORTS:
            near = event is None or abs(event.at - intent.at) <= _LASTS_S
            return _of_abort(found, intent, cluster) if near else found
        if intent.kind in _RESCUED:
            if event is None or not event.kind.startswith(_FAILED) or not _runs(cluster, intent.vm):
                return found
            earliest = event.at - (_LASTS_S if intent.kind == RescueMode.GUARD else 0.0)
            told = replace(found, summary=f"{found.summary}. {_RESCUED[intent.kind]}")
            return told if intent.at >= earliest else found
    return found


def _runs(cluster: Cluster, name: str) -> bool:
    vm = cluster.vm(name)
    return vm is not None and vm.state is VMState.RUNNING


def _is_trace(event: Entry, vm: str) -> bool:
    return event.vm == vm and (event.kind in _TRACES or event.kind.startswith(_FAILED))


def _of_abort(found: Explanation, intent: RescueIntent, cluster: Cluster) -> Explanation:
    vm, what = cluster.vm(intent.vm), f"the migration of {intent.vm} to {intent.target}"
    text = f"you aborted {what}: its guest was not restarted"
    if vm is not None and vm.node == intent.target:
        text = f"you tried to abort {what}, but it had arrived: its guest was not restarted"
    told = Entry(
        intent.at, KIND, Severity.NEUTRAL, text, intent.vm, intent.source, target=intent.target
    )
    return Explanation(
        found.subject, told, (told,), summary=text, others=found.others, remainders=found.remainders
    )
