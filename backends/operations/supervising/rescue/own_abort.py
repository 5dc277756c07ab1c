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
from backends.operations.supervising.rescue.mode import RescueMode

KIND = "migration-aborted"
_ABORTS = (RescueMode.ABORT, RescueMode.CUT)
_RESCUED: dict[str, str] = {
    RescueMode.RECOVER: "You recovered it",
    RescueMode.GUARD: "You had guarded it",
}
_TRACES = frozenset({"vm-maintenance", "prefer", "cleared", "ban", "migration-open"})
_FAILED = ("migrate_to-", "migrate_from-")
_LASTS_S = 300.0
"""What an abort leaves in the records is from this much before or after its beginning."""


def with_own_abort(found: Explanation, journal: Journal, cluster: Cluster) -> Explanation:
    """Correct the explanation of `vmferry why` if this user's journal shows that they aborted the
    VM's migration, or saved its guest from a restart."""
    event = found.event
    if found.outage is not None or (
        event is not None and not _is_trace_of_rescue(event, found.subject)
    ):
        return found
    intent = _find_last_rescue(journal, cluster, found.subject)
    if intent is None:
        return found
    if intent.kind not in _ABORTS:
        return _mention_rescue(found, intent, cluster)
    if event is None or abs(event.at - intent.at) <= _LASTS_S:
        return _explain_abort(found, intent, cluster)
    return found


def _find_last_rescue(journal: Journal, cluster: Cluster, vm: str) -> RescueIntent | None:
    """Return this user's last finished rescue of the VM that has sent a command."""
    for intent, lines in journal.finished_entries(cluster):
        if not isinstance(intent, RescueIntent) or intent.vm != vm:
            continue
        has_sent = any(isinstance(line, Note) and line.command for line in lines)
        if has_sent and intent.kind in (*_ABORTS, *_RESCUED):
            return intent
    return None


def _mention_rescue(found: Explanation, intent: RescueIntent, cluster: Cluster) -> Explanation:
    """Add to the explanation of a failed migration that the operator has stepped in."""
    event = found.event
    if event is None or not event.kind.startswith(_FAILED) or not _is_running(cluster, intent.vm):
        return found
    # A guard begins before the failure, a recovery after it.
    earliest = event.at - _LASTS_S if intent.kind == RescueMode.GUARD else event.at
    if intent.at < earliest:
        return found
    return replace(found, summary=f"{found.summary}. {_RESCUED[intent.kind]}")


def _is_running(cluster: Cluster, name: str) -> bool:
    """Return whether the VM exists, and is running."""
    vm = cluster.vm(name)
    return vm is not None and vm.state is VMState.RUNNING


def _is_trace_of_rescue(event: Entry, vm: str) -> bool:
    """Return whether a rescue of this VM would leave such an event behind."""
    return event.vm == vm and (event.kind in _TRACES or event.kind.startswith(_FAILED))


def _explain_abort(found: Explanation, intent: RescueIntent, cluster: Cluster) -> Explanation:
    """Return an explanation whose only event is the operator's abort."""
    vm, what = cluster.vm(intent.vm), f"the migration of {intent.vm} to {intent.target}"
    text = f"you aborted {what}"
    if vm is not None and vm.node == intent.target:
        text = f"you tried to abort {what}, but it had already arrived"
    told = Entry(
        intent.at, KIND, Severity.NEUTRAL, text, intent.vm, intent.source, target=intent.target
    )
    return Explanation(
        found.subject, told, (told,), summary=text, others=found.others, remainders=found.remainders
    )
