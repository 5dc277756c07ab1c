"""What happened to VMs, from the operation histories of recorded inputs. Pure.

`active_on` says where a VM ran, and `downs` which VMs went down for good.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise, product

from msgspec import Struct

from backends.analysis.op_history import find_overlooked_arrival, operation_key
from backends.history.inputs.partitions import GONE
from backends.history.inputs.transition import TransitionInput
from backends.model.cluster import NodeState, Operation
from backends.model.event_kind import EventKind
from backends.model.failures import FailedOperation, OperationError, cite, word_failure
from backends.model.replace import replace
from backends.model.timeline import Entry, Severity
from backends.pacemaker.cib.parser import VMResource
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.dates import Clock
from backends.pacemaker.xml import parse, truth

TIMED_OUT = 2
"""`PCMK_EXEC_TIMEOUT`"""
NOT_RUNNING = 7
"""`OCF_NOT_RUNNING`"""
_MISSED = ("monitor", 0, NOT_RUNNING)
"""The task, interval and result of a probe that has found nothing."""
_PROMOTED = 8
"""`OCF_RUNNING_PROMOTED`"""
_DEGRADED = {190: 0, 191: _PROMOTED}
"""Pacemaker treats a degraded resource like a healthy one."""
DID_NOT_RUN = "it was not running"
POWER_CUT = "its power was cut"
LATELY_S = 900.0
"""What led to the first input may have happened this much earlier, and its record may have been
lost with the DC."""

Key = tuple[str, str, str, float | None, int, int]


def _key(vm: str, operation: Operation) -> Key:
    """Identifies an operation. It includes the time, since call ids start again with a node's
    Pacemaker, and the result, since a recurring monitor keeps its call id when it fails."""
    return vm, operation.node, operation.task, operation.at, operation.call_id, operation.rc


class VMEvent(Struct, frozen=True):
    """An event of a resource, and the index of the first input that records it."""

    entry: Entry
    number: int
    resource: str
    failed: FailedOperation | None = None


def operations(inputs: Sequence[TransitionInput]) -> Iterator[tuple[str, Operation, int]]:
    """Each operation that ended after the first of these inputs, once, with its resource and the
    index of the input that records it first.

    If a node is to be fenced in the first input, recent failures in that input are included. The
    inputs before it may have been recorded by that very node.
    """
    known: set[Key] = set()
    for number, each in enumerate(inputs):
        for resource, history in each.cib.history.items():
            for operation in history:
                key = _key(resource, operation)
                if operation.pending or key in known:
                    continue
                known.add(key)
                if number or (not operation.succeeded and _is_of_the_loss(operation, each)):
                    yield resource, operation, number


def _is_of_the_loss(operation: Operation, first: TransitionInput) -> bool:
    began = operation.at is not None and operation.at >= first.at - LATELY_S
    return began and NodeState.UNCLEAN in first.nodes.values()


def vm_events(inputs: Sequence[TransitionInput]) -> tuple[VMEvent, ...]:
    """Starts, stops, migrations and failures of VMs, sorted by the time when they began."""
    vms = {vm.id: vm for each in inputs for vm in each.cib.vms}
    done: dict[str, list[tuple[Operation, int]]] = {}
    for resource, operation, number in operations(inputs):
        if operation.at is not None and resource in vms:
            earlier = inputs[max(0, number - 2) : number + 1]
            done.setdefault(resource, []).append(
                (_as_arrival(resource, operation, earlier), number)
            )
    found = [event for vm, each in done.items() for event in _of_vm(vms[vm], each)]
    found += (event for vm in vms for event in _find_unwatched_ends(vm, inputs))
    found += _find_erased_stops(inputs)
    return tuple(sorted(found, key=lambda event: event.entry.at))


def _as_arrival(vm: str, operation: Operation, inputs: Sequence[TransitionInput]) -> Operation:
    """Return a start that has only found a migrated guest running as the end of that migration.
    `inputs`: the last few, up to the one that records the operation."""
    if operation.task != "start" or operation.via is None or not operation.succeeded:
        return operation
    *earlier, history = (each.cib.history.get(vm, ()) for each in inputs)
    for before in earlier:
        sent = find_overlooked_arrival([*map(operation_key, before)], history)
        if sent is not None and sent.target == operation.node:
            return replace(operation, task="migrate_from", source=sent.node, target=sent.target)
    return operation


def list_rejoined(before: TransitionInput, after: TransitionInput) -> list[str]:
    """Return the nodes whose Pacemaker has stopped and started again between two inputs. That
    erases their histories."""
    left = before.node_states.leaving - after.node_states.leaving
    return sorted(node for node in left if after.nodes.get(node) not in GONE)


def _find_erased_stops(inputs: Sequence[TransitionInput]) -> Iterator[VMEvent]:
    """Yield the stops of the VMs that had nowhere to go when Pacemaker restarted on their node."""
    for number, (before, after) in enumerate(pairwise(inputs), 1):
        for node, vm in product(list_rejoined(before, after), (vm.id for vm in after.cib.vms)):
            if node not in active_on(before, vm) or _is_unmanaged(before, vm, node):
                continue
            if not active_on(after, vm):
                text = f"{vm} was stopped on {node}"
                entry = Entry(before.at, EventKind.STOPPED, Severity.WARNING, text, vm, node)
                yield VMEvent(entry, number, vm)


def _find_unwatched_ends(vm: str, inputs: Sequence[TransitionInput]) -> Iterator[VMEvent]:
    """Yield the probes that missed a guest which Pacemaker had left running, unmanaged. To
    Pacemaker they are no failures, since it has forgotten the guest."""
    last_seen: TransitionInput | None = None
    place, end = "", None
    for number, each in enumerate(inputs):
        history = [op for op in each.cib.history.get(vm, ()) if not op.pending]
        if active := active_on(each, vm):
            if end is not None and any(op.task == "start" for op in history):
                yield end  # Without a start, the guest had only been moved by hand.
            last_seen, place, end = each, active[-1], None
        if each.nodes.get(place) is NodeState.UNCLEAN:
            last_seen = None  # It may have gone down with its node.
        there = [op for op in history if op.node == place]
        if last_seen is None or active or not there:
            continue
        is_probed = all((op.task, op.interval_ms, op.rc) == _MISSED for op in there)
        if is_probed and _is_unmanaged(last_seen, vm, place):
            text = f"a probe found that {vm} was no longer running on {place}"
            at = max(there[0].at or each.at, last_seen.at)
            entry = Entry(
                at, EventKind.MONITOR_FAILED, Severity.BAD, text, vm, place, reason=DID_NOT_RUN
            )
            end = VMEvent(replace(entry, is_not_running=True), number, vm)
        last_seen = None
    if end is not None:
        yield end


def _is_unmanaged(each: TransitionInput, vm: str, node: str) -> bool:
    if each.maintenance or each.nodes.get(node) is NodeState.MAINTENANCE:
        return True
    if each.nodes.get(node) is NodeState.OFFLINE:
        return True  # Pacemaker stops what it manages before it leaves, and fencing erases it.
    return any(
        own.id == vm and (own.maintenance or truth(own.own_managed) is False)
        for own in each.cib.vms
    )


def other_failures(inputs: Sequence[TransitionInput]) -> Iterator[VMEvent]:
    """Failures of resources that are no VMs, such as the storage under them. That of a connection
    is told as the loss of its remote node."""
    vms = {vm.id for each in inputs for vm in each.cib.vms}
    vms |= {name for each in inputs for name in each.node_states.remote}
    for resource, operation, number in operations(inputs):
        if _has_failed(operation) and operation.at is not None and resource not in vms:
            event = _failed(resource, operation, number)
            yield replace(event, entry=replace(event.entry, vm=None))


def _of_vm(vm: VMResource, done: Iterable[tuple[Operation, int]]) -> Iterator[VMEvent]:
    order = sorted(done, key=_in_order)
    arrivals = [each for each, _ in order if each.task == "migrate_from"]
    left: set[str] = set()
    met: list[Operation] = []
    last_steps = _find_stops_after_arrivals(order)
    for operation, number in order:
        at = operation.at or 0.0
        if operation.task == "migrate_to" and operation.succeeded:
            came = next(
                (a for a in arrivals if a.node == operation.target and (a.at or 0.0) >= at), None
            )
            if came is not None and came.succeeded:
                left.add(operation.node)
                met.append(came)
            yield VMEvent(_migrated(vm.id, operation, came), number, vm.id)
        elif operation.task == "migrate_from" and operation.succeeded and operation not in met:
            yield VMEvent(_arrived(vm.id, operation), number, vm.id)
        elif operation in last_steps:
            left.discard(operation.node)
        elif operation.task == "stop" and operation.succeeded and operation.node in left:
            left.remove(operation.node)  # the last step of a migration, no stop of the guest
        elif operation.task in ("start", "stop") and operation.succeeded:
            yield VMEvent(_started_or_stopped(vm, operation), number, vm.id)
        elif _has_failed(operation):
            yield _failed(vm.id, operation, number)


def _find_stops_after_arrivals(done: Sequence[tuple[Operation, int]]) -> set[Operation]:
    """Return the stops that only end a migration, on the source that its `migrate_from` names.

    Before Pacemaker 2.1.5 such a stop overwrites the `migrate_to`. It is recorded with the arrival,
    or as the next thing after it. Times cannot tell, since they are from the clocks of two nodes.
    """
    by_input: dict[int, list[Operation]] = {}
    for operation, number in done:
        if operation.task != "monitor":
            by_input.setdefault(number, []).append(operation)
    stops: set[Operation] = set()
    due_on: set[str | None] = set()
    for number in sorted(by_input):
        succeeded = [each for each in by_input[number] if each.succeeded]
        sources = {each.source for each in succeeded if each.task == "migrate_from"}
        stopped = [each for each in succeeded if each.task == "stop"]
        stops.update(each for each in stopped if each.node in due_on | sources)
        due_on = sources - {each.node for each in stopped}
    return stops


def _in_order(each: tuple[Operation, int]) -> tuple[float, int, bool, int]:
    """Histories have whole seconds, and call ids count on each node alone. Within a second and one
    input, a VM is stopped or fails to start on one node before it is started on another."""
    operation, number = each
    has_started = operation.task == "start" and operation.succeeded
    return operation.at or 0.0, number, has_started, operation.call_id


def _has_failed(operation: Operation) -> bool:
    """A probe may find a resource in any role. A recurring monitor has to find the expected one."""
    if operation.status != 0 or operation.task != "monitor":
        return not operation.succeeded
    rc = _DEGRADED.get(operation.rc, operation.rc)
    if not operation.interval_ms:
        return rc not in (0, NOT_RUNNING, _PROMOTED)
    return rc != operation.expected_rc


def _migrated(vm: str, left: Operation, came: Operation | None) -> Entry:
    way = f"{left.node} → {left.target or '?'}"
    at = left.at or 0.0
    if came is None or came.at is None or not came.succeeded:
        return Entry(
            at,
            EventKind.MIGRATION_OPEN,
            Severity.WARNING,
            f"{vm} was migrating {way}, but its arrival is not recorded",
            *(vm, left.node, left.target),
            took_s=left.exec_ms / 1000,
        )
    took_s = came.at + came.exec_ms / 1000 - at
    text = f"{vm} migrated {way} in {took_s:.0f} s"
    return Entry(
        at, EventKind.MIGRATED, Severity.GOOD, text, vm, left.node, left.target, took_s=took_s
    )


def _arrived(vm: str, came: Operation) -> Entry:
    """A migration of which only the arrival is recorded, because the source has left the cluster
    with its history, or has overwritten its `migrate_to` (before Pacemaker 2.1.5)."""
    text = f"{vm} migrated {came.source or '?'} → {came.node}"
    at = (came.at or 0.0) + came.exec_ms / 1000
    return Entry(at, EventKind.MIGRATED, Severity.GOOD, text, vm, came.source, came.node)


def _started_or_stopped(vm: VMResource, operation: Operation) -> Entry:
    started = operation.task == "start"
    verb = "started" if started else "stopped"
    took_s, limit_s = operation.exec_ms / 1000, vm.shutdown_limit_s
    text = f"{vm.id} was {verb} on {operation.node} in {took_s:.0f} s"
    reason = None
    if not started and limit_s == 0:
        reason = f"{POWER_CUT} (force_stop)"
    elif not started and limit_s is not None and took_s >= limit_s:
        reason = f"it did not shut down within {limit_s:.0f} s, and {POWER_CUT}"
    return Entry(
        operation.at or 0.0,
        EventKind.STARTED if started else EventKind.STOPPED,
        Severity.NEUTRAL if started else Severity.WARNING,
        text,
        vm.id,
        operation.node,
        operation.node if started else None,
        took_s=took_s,
        reason=reason,
        detail=reason or "",
    )


def _failed(vm: str, operation: Operation, number: int) -> VMEvent:
    kind, failed = read_failure(vm, operation)
    entry = Entry(
        failed.began,
        kind,
        Severity.BAD,
        _name_failure(kind, failed),
        vm,
        operation.node,
        operation.target,
        took_s=operation.exec_ms / 1000,
        reason=failed.reason,
        detail=cite(failed.reason, vm),
        is_not_running=operation.rc == NOT_RUNNING,
    )
    return VMEvent(entry, number, vm, failed)


def fences_on_failure(failed: FailedOperation, then: TransitionInput) -> bool:
    """Return whether the operation had `on-fail=fence` in this input."""
    if b'"fence"' not in then.configuration.lower():
        return False
    configured = ResolvedConfig(parse(then.text, "a recorded input"), Clock(then.at))
    for primitive in configured.primitives():
        if primitive.id == failed.resource.partition(":")[0]:
            # There may be several monitors, such as one for each role.
            said = [op.get("on-fail") for op in primitive.entries if op.get("name") == failed.task]
            said.append(primitive.operation(failed.task).get("on-fail"))
            return any((each or "").lower() == "fence" for each in said)
    return False


def read_failure(vm: str, operation: Operation) -> tuple[EventKind, FailedOperation]:
    at, task, reason = operation.at or 0.0, operation.task, _failure_reason(operation)
    peer = operation.source if operation.target == operation.node else operation.target
    kind = EventKind.of_failure(task, timed_out=operation.status == TIMED_OUT)
    ended = at + operation.exec_ms / 1000
    return kind, FailedOperation(vm, task, operation.node, at, ended, reason, peer)


def failure_text(
    kind: EventKind, failed: FailedOperation, error: OperationError | None = None
) -> str:
    """What failed, and why, in one phrase."""
    return word_failure(_name_failure(kind, failed), failed.resource, failed.reason, error)


def _name_failure(kind: EventKind, failed: FailedOperation) -> str:
    vm, node = failed.resource, failed.node
    words = {
        "migrate_to": f"the migration of {vm} {node} → {failed.peer or '?'}",
        "migrate_from": f"the arrival of {vm} on {node}",
    }
    what = words.get(failed.task, f"the {failed.task} of {vm} on {node}")
    verb = "timed out" if kind is EventKind.of_failure(failed.task, timed_out=True) else "failed"
    return f"{what} {verb}"


def _failure_reason(operation: Operation) -> str:
    said = operation.exit_reason
    if operation.rc == NOT_RUNNING:
        return f"{DID_NOT_RUN}{f' ({said})' if said else ''}"
    if said:
        return said
    if operation.status == TIMED_OUT:
        return f"no answer within {operation.exec_ms / 1000:.0f} s"
    if operation.status == 0 and operation.rc in (0, _PROMOTED):
        return "it was running in an unexpected role"
    return f"it ended with exit code {operation.rc}"


def active_on(each: TransitionInput, vm: str) -> tuple[str, ...]:
    """The nodes on which a VM runs according to the last operation there."""
    newest: dict[str, bool] = {}
    done = sorted(each.cib.history.get(vm, ()), key=lambda operation: operation.at or 0.0)
    for operation in done:
        if operation.pending:
            if operation.task == "migrate_to":  # Before 2.1.5 it overwrites the start.
                newest[operation.node] = True
            continue
        if operation.task in ("start", "migrate_from", "monitor"):
            newest[operation.node] = operation.rc == 0
        elif operation.task in ("stop", "migrate_to") and operation.succeeded:
            newest[operation.node] = False
            if operation.target is not None and _is_arriving(each, operation, done):
                newest[operation.target] = True
    return tuple(node for node, runs in newest.items() if runs)


def _is_arriving(each: TransitionInput, operation: Operation, history: Sequence[Operation]) -> bool:
    """Return whether the guest runs on the operation's target, which has yet to record that.

    Later only the target's own history counts, since `migrate_target` outlasts its fencing.
    """
    if operation.task != "migrate_to":
        return False
    if each.nodes.get(operation.target or "") is NodeState.OFFLINE:
        return False
    on_source = (other for other in history if other.node == operation.node)
    return not any(other.call_id > operation.call_id and other.succeeded for other in on_source)


def vms_down(inputs: Sequence[TransitionInput]) -> Iterator[Entry]:
    """The VMs that went down with their node, and have not run since."""
    if not inputs:
        return
    for vm in inputs[-1].cib.vms:
        lost = _lost(vm.id, inputs)
        if lost is not None:
            at, node = lost
            text = f"{vm.id} was on {node}, and has not been started elsewhere"
            yield Entry(at, EventKind.VM_DOWN, Severity.BAD, text, vm.id, node)


def _lost(vm: str, inputs: Sequence[TransitionInput]) -> tuple[float, str] | None:
    """When a VM went down, and with which node; `None` if it runs, was stopped properly, or was
    left running when Pacemaker stopped on its node."""
    place: str | None = None
    lost: tuple[float, str] | None = None
    may_run_on = False
    for each in inputs:
        active = active_on(each, vm)
        standing = [node for node in active if each.nodes.get(node) not in GONE]
        if standing:
            place, lost = standing[-1], None
            may_run_on = place in each.node_states.leaving and _is_unmanaged(each, vm, place)
        elif lost is None:
            place = active[-1] if active else place
            state = each.nodes.get(place or "")
            if state is NodeState.OFFLINE and place not in each.node_states.unfenced:
                may_run_on = may_run_on or bool(active)  # Fencing would have erased its history.
            if place is not None and state in GONE and not may_run_on:
                lost = each.at, place
            elif not active:
                place = None
    return lost
