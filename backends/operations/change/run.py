"""Carries out one `Change`: simulate, journal, send, and prove each command."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import aclosing
from functools import partial

from backends.aio.limits import stretch
from backends.analysis.op_history import calls, was_started
from backends.analysis.states import node_state_text, standing_text
from backends.backend import Backend, ticking
from backends.journal.store import Intent, Journal, JournalEntry, Note
from backends.model.change import Change, ChangeKind, Outcome, Step
from backends.model.cluster import Cluster, VMState
from backends.model.errors import CommandFailed, NotPermitted, Refused, WorkflowFailed
from backends.model.plan import Action
from backends.model.resources import Resource
from backends.operations.change.kinds import SPECS
from backends.operations.change.plan import PredictedChange, predict_change
from backends.operations.change.proofs import is_reached
from backends.operations.core.preflight import require_permission, wait_until_safe
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    is_busy,
    require_writer,
    send,
    sending,
    settled,
)
from backends.operations.rescue.guard import MigrationGuard

__all__ = ["PredictedChange", "finish_change", "make_change", "predict_change"]

IDLE_S = 30.0
"""If the cluster does nothing at all for this long, a change will not have its effect any more."""
PROBE_BEGINS_WITHIN_S = 10.0
REJECTED = "refused by the cluster"
"""The outcome in the journal if the last command had no effect."""
_RUNNING = (VMState.RUNNING, VMState.PAUSED)


async def make_change(
    backend: Backend,
    change: Change,
    journal: Journal,
    report: ProgressCallback,
    *,
    confirmed: Collection[str] = (),
) -> None:
    """Make a change that the operator has confirmed, and follow it until its effect is proven.

    `confirmed`: the VMs whose guests may be stopped. Raises `Refused` if nothing was sent;
    `WorkflowFailed`, with the state of the VM or node, afterwards.
    """
    require_writer(backend)
    if (other := journal.running_elsewhere(backend.cluster, change.vm)) and change.vm:
        raise Refused(f"vmferry is still working on it ({other.kind})", where=change.vm)
    await require_permission(backend, change.vm, [each.command for each in change.steps], report)
    cluster = backend.cluster
    vm = cluster.vm(change.vm)
    intent = Intent(
        kind=change.kind.value,
        cluster=cluster.name,
        vm=change.vm,
        source=change.node or None,
        target=None,
        reboot=bool(confirmed),
        at=time.time(),
        calls=calls(vm) if vm is not None else (),
        maintenance=vm.own_maintenance if vm is not None else None,
        confirmed=tuple(confirmed),
        steps=change.steps,
        undo=change.undo,
        undoes=change.undoes,
        undo_until=change.undo_until,
    )
    entry = journal.create_entry(intent, cluster)
    try:
        await _carry_out(backend, entry, report, confirmed)
    finally:
        entry.release()


async def finish_change(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """Finish a change that an earlier run began.

    If nothing was sent, nothing is. A power that was to be cut is not cut now: the guest is
    shutting down. Raises what `make_change` raises.
    """
    name = entry.intent.vm or entry.intent.source or "the cluster"
    if not _sent(entry):
        entry.close("nothing was sent")
        report(Progress(entry.intent.vm, Stage.DONE, f"{name}: nothing had been sent"))
    elif entry.intent.kind == ChangeKind.POWER_OFF:
        entry.close("being shut down")
        report(Progress(entry.intent.vm, Stage.DONE, f"{name} was being shut down"))
    else:
        await settled(backend, {entry.intent.vm})
        await _carry_out(backend, entry, report, ())


def _sent(entry: JournalEntry) -> set[str]:
    return {line.command for line in entry.lines if isinstance(line, Note) and line.command}


async def _carry_out(
    backend: Backend, entry: JournalEntry, report: ProgressCallback, confirmed: Collection[str]
) -> None:
    """Send the commands that were not sent yet, and prove each of them."""
    intent = entry.intent
    running = {vm.id: calls(vm) for vm in backend.cluster.vms if vm.state in _RUNNING}
    sent, concerned = _sent(entry), {intent.vm} - {""}
    places = {vm.id: vm.node for vm in backend.cluster.vms}
    guard = partial(MigrationGuard(backend, Journal(entry.path.parent), report).check, concerned)
    resource = backend.cluster.resource(intent.vm)
    for number, step in enumerate(intent.steps):
        if str(step.command) in sent and step is not intent.steps[-1]:
            continue
        if str(step.command) not in sent:
            concerned |= await _send(backend, entry, step, report, confirmed, first=number == 0)
        report(Progress(intent.vm, Stage.FOLLOWING, _waiting(intent, step)))
        await _prove(backend, entry, step, guard)
        if step.until == Outcome.PROBED and resource is not None:
            await _wait_until_found(backend, resource)
    await settled(backend, concerned, guard)
    moved = [
        vm for vm in backend.cluster.vms if vm.id in concerned and vm.node != places.get(vm.id)
    ]
    trips = tuple((vm.id, places.get(vm.id), vm.node) for vm in moved)
    entry.write(Note(time.time(), Stage.PROVING, "it has taken effect", trips=trips))
    restarted = {
        vm.id for vm in backend.cluster.vms if vm.id in running and was_started(running[vm.id], vm)
    }
    entry.close("done")
    if intent.kind in (ChangeKind.CLEANUP, ChangeKind.REFRESH):
        restarted.discard(intent.vm)  # the probe has found that its guest had ended
    if unconfirmed := sorted(restarted - {*confirmed, *intent.confirmed}):
        raise WorkflowFailed(
            f"{', '.join(unconfirmed)} restarted unexpectedly during this change",
            fix=f"`vmferry why {unconfirmed[0]}` says what happened",
        )
    done = SPECS[ChangeKind(intent.kind)].done.format(intent.vm or intent.source)
    report(Progress(intent.vm, Stage.DONE, done))


_UNTIL = {
    Outcome.PROBED: "has been checked by Pacemaker",
    Outcome.AWAY: "has left the node",
    Outcome.PREFERRED: "prefers the node",
    Outcome.NOT_PREFERRED: "no longer prefers the node",
    Outcome.ALLOWED: "may run on the node again",
}
"""Where "is" and the word of the journal would not say it."""


def _waiting(intent: Intent, step: Step) -> str:
    own = intent.vm or intent.source
    name = (own if step.bystander is None else step.bystander) or "the cluster"
    words = next((text for known, text in _UNTIL.items() if known == step.until), None)
    return f"waiting until {name} {words or f'is {step.until}'}"


async def _send(
    backend: Backend,
    entry: JournalEntry,
    step: Step,
    report: ProgressCallback,
    confirmed: Collection[str],
    *,
    first: bool,
) -> set[str]:
    """Send one command, and return the resources that Pacemaker acts on because of it.

    A command for one node only changes no configuration, so it need not wait for anything.
    """
    vm, command = entry.intent.vm, step.command
    predicted: list[Sequence[Action]] = [()]
    if command.node is None:
        try:
            await wait_until_safe(
                backend, entry, command, report, confirmed, on_predicted=predicted.append
            )
        except Refused as error:
            entry.close("refused")
            if first:
                raise
            raise _not_sent(backend.cluster, entry.intent, step, error.what) from error
    report(sending(vm, Stage.CHANGING, command))
    try:
        await send(backend, entry, Stage.CHANGING, command)
    except (CommandFailed, NotPermitted) as error:
        if first or isinstance(error, NotPermitted):
            entry.close(REJECTED)
        if first:
            raise
        if isinstance(error, NotPermitted):
            raise _not_sent(backend.cluster, entry.intent, step, error.what) from error
        # The domain may have ended by itself just before: what counts is the state that follows.
        report(Progress(vm, Stage.FOLLOWING, str(error)))
    return {action.resource for action in predicted[-1]}


async def _prove(
    backend: Backend, entry: JournalEntry, step: Step, guard: Callable[[], Awaitable[None]]
) -> None:
    """Wait until the cluster state proves the effect. Only time in which the cluster is idle
    counts. Raises `WorkflowFailed`."""
    intent, left_s, last = entry.intent, stretch(IDLE_S), time.monotonic()
    async with aclosing(ticking(backend)) as states:
        async for cluster in states:
            now = time.monotonic()
            if cluster.stale_pacemaker() is None:
                if _is_reached(cluster, intent, step):
                    return
                if not is_busy(cluster):
                    left_s -= now - last
                await guard()
            last = time.monotonic()
            if left_s <= 0:
                break
    entry.close("not proven")
    why = f"Pacemaker did nothing for {stretch(IDLE_S):.0f} s after `{step.command}`"
    rest = intent.steps[intent.steps.index(step) + 1 :]
    raise _unfinished(backend.cluster, intent, rest, why)


async def _wait_until_found(backend: Backend, before: Resource) -> None:
    """Wait for the probe of a resource that runs no VM, whose history the state does not have. If
    it was not active after all, that shows only in that nothing happens any more."""
    await backend.refresh()
    busy_at = time.monotonic()
    async with aclosing(ticking(backend)) as states:
        async for cluster in states:
            resource = cluster.resource(before.id)
            if is_busy(cluster) or cluster.stale_pacemaker() is not None:
                busy_at = time.monotonic()
            elif resource is None or dict(before.roles).keys() <= dict(resource.roles).keys():
                return
            if time.monotonic() > busy_at + stretch(PROBE_BEGINS_WITHIN_S):
                return


def _is_reached(cluster: Cluster, intent: Intent, step: Step) -> bool:
    if step.bystander is not None:
        return is_reached(cluster, step.until, step.bystander, "")
    return is_reached(
        cluster, step.until, intent.vm, step.node or intent.source or "", intent.calls
    )


def _not_sent(cluster: Cluster, intent: Intent, step: Step, why: str) -> WorkflowFailed:
    return _unfinished(cluster, intent, intent.steps[intent.steps.index(step) :], why)


def _unfinished(cluster: Cluster, intent: Intent, rest: Sequence[Step], why: str) -> WorkflowFailed:
    """Says in which state the VM or node is, and which commands are still to do."""
    left = " and ".join(str(each.command) for each in rest)
    fix = f"fix the cause, then run: {left}" if left else "check the failed actions"
    return WorkflowFailed(f"{why}; {_state(cluster, intent)}", fix=fix)


def _state(cluster: Cluster, intent: Intent) -> str:
    vm, node = cluster.vm(intent.vm), cluster.node(intent.source or "")
    if vm is not None:
        return standing_text(vm)
    if node is None:
        return "nothing else is known"
    return f"{node.name} is {node_state_text(node.state)}"
