"""Records operations and failures as Pacemaker writes them into the CIB."""

from __future__ import annotations

from backends.clusters.simulated import log_events
from backends.clusters.simulated.state import PENDING_RC, Guest, State
from backends.model.cluster import Failure, Operation

MONITOR = "monitor"
NOT_RUNNING = 7
"""`OCF_NOT_RUNNING`, the expected result of a probe where the VM does not run."""
_OF_ITS_OWN = frozenset({"migrate_to", "migrate_from"})


def record_start(
    state: State, guest: Guest, node: str, task: str, way: tuple[str | None, str | None]
) -> None:
    """Record the start of an operation: an entry without a result, and without a call id yet."""
    source, target = way if task in _OF_ITS_OWN else (None, None)
    operation = Operation(node, task, -1, PENDING_RC, -1, state.now, source=source, target=target)
    _keep(guest, _slot(task), operation)
    log_events.operation_began(state, guest, node, task)
    state.touch(guest)
    state.happened()


def record_result(
    state: State, guest: Guest, node: str, task: str, rc: int = 0, status: int = 0, why: str = ""
) -> None:
    """Record the result of the running operation."""
    entry = guest.history.get((node, _slot(task)))
    host = state.hosts[node]
    host.call_id += 1
    began_at = entry.at if entry is not None and entry.pending else None
    since = state.now if began_at is None else began_at
    operation = Operation(
        node,
        task,
        host.call_id,
        rc,
        status,
        since,
        exec_ms=round(1000 * (state.now - since)),
        exit_reason=why,
        source=entry.source if entry else None,
        target=entry.target if entry else None,
    )
    _keep(guest, _slot(task), operation)
    log_events.operation_ended(state, guest, operation)
    if rc not in (0, NOT_RUNNING):
        state.failures.append(Failure(guest.id, node, task, rc, why, state.now))
    state.touch(guest)
    state.happened()


def monitored(state: State, guest: Guest, node: str) -> None:
    """Record that the recurring monitor found the VM running."""
    host = state.hosts[node]
    host.call_id += 1
    _keep(guest, MONITOR, Operation(node, MONITOR, host.call_id, 0, 0, state.now, exec_ms=90))


def cancel_monitor(guest: Guest, node: str) -> None:
    """Remove the recurring monitor, which is cancelled when the VM stops or migrates away."""
    guest.history.pop((node, MONITOR), None)


def delete_history(state: State, guest: Guest, node: str | None = None) -> None:
    """Delete the VM's history and failures, after a cleanup or the loss of a node."""
    for key in [key for key in guest.history if node in (None, key[0])]:
        del guest.history[key]
    state.failures = [
        failure
        for failure in state.failures
        if failure.resource != guest.id or node not in (None, failure.node)
    ]
    state.touch(guest)
    state.happened()


def is_recorded_active(guest: Guest, node: str) -> bool:
    """Return whether the last result on this node says that the VM may run there."""
    done = [each for each in guest.history.values() if each.node == node and not each.pending]
    return bool(done) and done[-1].task != "stop" and done[-1].rc != NOT_RUNNING


def record_probe(state: State, guest: Guest, node: str) -> None:
    """Probe the VM on this node, and record the result. The paused domain on the target of a
    migration counts as running."""
    job = guest.orphaned_copy
    if node not in guest.runs_on and (job is None or job.target != node):
        record_result(state, guest, node, MONITOR, NOT_RUNNING)
        return
    record_result(state, guest, node, MONITOR)
    monitored(state, guest, node)
    if guest.host is None and node in guest.found_on:
        guest.host = node
        guest.run_on(guest.found_on)
    elif guest.host not in (None, node):
        guest.half_on = node


def _keep(guest: Guest, slot: str, operation: Operation) -> None:
    """Put the entry last: the order is that of the call ids, and a running one has none yet."""
    guest.history.pop((operation.node, slot), None)
    guest.history[operation.node, slot] = operation


def _slot(task: str) -> str:
    return task if task in _OF_ITS_OWN else "last"
