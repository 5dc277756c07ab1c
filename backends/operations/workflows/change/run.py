"""Carries out one `Change`: simulate, journal, send, and prove each command."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress

from backends.aio.limits import stretch
from backends.aio.threads import run_in_thread
from backends.analysis.op_history import calls
from backends.analysis.states import node_state_text, standing_text
from backends.journal.format import End
from backends.journal.intents import BatchIntent, ChangeIntent
from backends.model.change import Change, ChangeKind, Outcome, Step
from backends.model.cluster import Cluster, Failure, Fencing
from backends.model.effects import meta_changed_by
from backends.model.errors import (
    CommandFailed,
    NotPermitted,
    Refused,
    TimedOut,
    Unreachable,
    WorkflowFailed,
)
from backends.model.plan import Action
from backends.model.resources import Resource
from backends.model.text import all_of
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import is_busy, is_calm, settled
from backends.operations.supervising.rescue.absence import fenced_nodes
from backends.operations.supervising.rescue.location import FENCED_WITHIN_S
from backends.operations.workflows.change.kinds import SPECS
from backends.operations.workflows.change.pins import (
    list_halfway,
    pin_stops,
    remove_pins,
    removing_pins_on_failure,
)
from backends.operations.workflows.change.prediction import PredictedChange, predict_change
from backends.operations.workflows.change.proofs import is_reached, with_members
from backends.pacemaker.cib.relevance import is_relevant_change
from backends.pacemaker.xml import truth

__all__ = ["PredictedChange", "finish_change", "list_unmet", "make_change", "predict_change"]

IDLE_S = 30.0
"""If the cluster does nothing at all for this long, a change will not have its effect any more."""
PROBE_BEGINS_WITHIN_S = 10.0


async def make_change(run: Run, change: Change, *, confirmed: Collection[str] = ()) -> None:
    """Make a change that the operator has confirmed, and follow it until its effect is proven.

    `confirmed`: the VMs whose guests may be stopped. Raises `Refused` if nothing was sent;
    `WorkflowFailed`, with the state of the VM or node, afterwards.
    """
    # A power-off helps a stop whose guest does not shut down.
    beside = ChangeKind.STOP if change.kind is ChangeKind.POWER_OFF else None
    require_unclaimed(run, [change.vm] if change.vm else [], beside)
    await run.about(change.vm).require_permission(change.commands)
    intent = make_intent(run.cluster, change, confirmed)
    with run.begin(intent) as part:
        async with removing_pins_on_failure(part):
            await _carry_out(part.allowing(confirmed), intent, change.pinned)


def require_unclaimed(run: Run, vms: Collection[str], beside: ChangeKind | None = None) -> None:
    """Raise `Refused` if another operation of this user is working on one of the VMs, unless it is
    of the kind `beside`."""
    for other in run.journal.running(run.cluster):
        for part in other.changes if isinstance(other, BatchIntent) else (other,):
            if part.resource in vms and part.kind != beside:
                raise Refused(f"vmferry is still working on it ({part.kind})", where=part.resource)


def make_intent(cluster: Cluster, change: Change, confirmed: Collection[str]) -> ChangeIntent:
    vm = cluster.vm(change.vm)
    return ChangeIntent(
        kind=change.kind.value,
        vm=change.vm,
        node=change.node or None,
        reboot=bool(confirmed),
        calls=calls(vm) if vm is not None else (),
        maintenance=vm.own_maintenance if vm is not None else None,
        confirmed=tuple(confirmed),
        steps=change.steps,
        undo=change.undo,
        undoes=change.undoes,
        undo_until=change.undo_until,
    )


async def finish_change(run: Run, intent: ChangeIntent) -> None:
    """Finish a change that an earlier run began.

    If nothing was sent, nothing is. A power that was to be cut is not cut now: the guest is
    shutting down. Raises what `make_change` raises.
    """
    name, entry = intent.vm or intent.node or "the cluster", run.entry
    was_recorded = any(
        _is_for_now(step) and note.edits and step.command.meaning in note.sent
        for note in entry.notes
        for step in intent.steps
    )
    if not entry.sent:
        entry.close("nothing was sent")
        run.say(Stage.DONE, f"{name}: nothing had been sent")
    elif intent.kind == ChangeKind.POWER_OFF:
        entry.close("being shut down")
        run.say(Stage.DONE, f"{name} was being shut down")
    elif was_recorded and not run.records:
        entry.close("nothing left to do")
        run.say(Stage.DONE, f"{name}: nothing of it is left in the configuration")
    elif was_recorded and intent.kind == ChangeKind.RESTART and not list_halfway(run):
        # The start is not repeated, because a colleague may have stopped the VM since.
        await remove_pins(run)
        entry.close("nothing left to send")
        run.say(Stage.DONE, f"the restart has ended, and {_state(run.cluster, intent)}")
    else:
        await settled(run.backend, {intent.vm})
        async with removing_pins_on_failure(run):
            await _carry_out(run, intent)


def _is_for_now(step: Step) -> bool:
    return step.command.edit is not None and not step.command.edit.lasts


async def _carry_out(run: Run, intent: ChangeIntent, pinned: Sequence[str] = ()) -> None:
    """Send the commands that were not sent yet, and prove each of them. An edit is always made
    again: it changes nothing where it has arrived."""
    sent, concerned = run.entry.sent, {intent.vm} - {""}
    places = {vm.id: vm.node for vm in run.cluster.vms}
    resource, fenced_before = run.cluster.resource(intent.vm), fenced_nodes(run.cluster)
    begun = [number for number, step in enumerate(intent.steps) if step.command.meaning in sent]
    for number, step in enumerate(intent.steps):
        is_sent = number in begun and not (number == begun[-1] and step.command.edit)
        if is_sent and step is not intent.steps[-1]:
            continue
        if not is_sent:
            concerned |= await _send(run, intent, step, pinned, first=number == 0)
        run.say(Stage.FOLLOWING, _waiting(intent, step))
        await _prove(run, intent, step, fenced_before)
        if step.until == Outcome.PROBED and resource is not None:
            await _wait_until_found(run, resource)
    await settled(run.backend, concerned)
    while await run.supervisor.wait_for_rescues():
        await settled(run.backend, concerned)
    await remove_pins(run)
    moved = [vm for vm in run.cluster.vms if vm.id in concerned and vm.node != places.get(vm.id)]
    trips = tuple((vm.id, places.get(vm.id), vm.node) for vm in moved)
    run.entry.note(Stage.PROVING, "it has taken effect", trips=trips)
    run.entry.close("done")
    done = SPECS[ChangeKind(intent.kind)].done.format(intent.vm or intent.node)
    if intent.kind == ChangeKind.CLEANUP:
        nodes = sorted({each.node for each in run.cluster.failures if each.resource == intent.vm})
        done += f", except on {all_of(nodes)}" if nodes else ""
    run.say(Stage.DONE, done)


def list_unmet(change: Change, planned: Sequence[Action], cluster: Cluster) -> Iterator[str]:
    """Name the lasting effect of the change, if something else has undone it since its proof."""
    last, vm = change.steps[-1], cluster.vm(change.vm)
    if vm is None or last.bystander is not None or change.kind in _PASSING:
        return
    was_to_go = any((each.resource, each.target) == (vm.id, last.node) for each in planned)
    is_away = change.kind is ChangeKind.PREFER and was_to_go and vm.node != last.node
    if is_away or not is_reached(cluster, last.until, vm.id, last.node or change.node):
        yield standing_text(vm)


_PASSING = (ChangeKind.CLEANUP, ChangeKind.REFRESH)
_UNTIL = {
    Outcome.PROBED: "has been checked by Pacemaker",
    Outcome.AWAY: "has left the node",
    Outcome.PREFERRED: "prefers the node",
    Outcome.NOT_PREFERRED: "no longer prefers the node",
    Outcome.ALLOWED: "may run on the node again",
}
"""Where "is" and the word of the journal would not say it."""


def _waiting(intent: ChangeIntent, step: Step) -> str:
    own = intent.vm or intent.node
    name = (own if step.bystander is None else step.bystander) or "the cluster"
    words = next((text for known, text in _UNTIL.items() if known == step.until), None)
    return f"waiting until {name} {words or f'is {step.until}'}"


async def _send(
    run: Run, intent: ChangeIntent, step: Step, pinned: Sequence[str], *, first: bool
) -> set[str]:
    """Send one command, and return the resources that Pacemaker acts on because of it."""
    try:
        if step.command.node is None:
            if not first:  # to give up would leave a VM stopped or in maintenance
                with suppress(Refused):
                    return await _change(run, step)
                await run.until(is_calm, within_s=FENCED_WITHIN_S)
            return await _change(run, step, pinned if first else ())
        await run.on_node(step.command, Stage.CHANGING)
    except (Refused, NotPermitted) as error:
        run.entry.close("refused", End.DONE if isinstance(error, Refused) else End.REJECTED)
        if first:
            raise
        raise _not_sent(run.cluster, intent, step, error.what) from error
    except CommandFailed as error:
        if first:
            run.entry.close("refused by the cluster", End.REJECTED)
            raise
        # The domain may have ended by itself just before: what counts is the state that follows.
        run.say(Stage.FOLLOWING, str(error))
    return set()


async def _change(run: Run, step: Step, pinned: Sequence[str] = ()) -> set[str]:
    actions = await run.change(lambda now: pin_stops(now, [step.command], pinned), Stage.CHANGING)
    return {action.resource for action in actions}


async def _prove(
    run: Run,
    intent: ChangeIntent,
    step: Step,
    fenced_before: frozenset[Fencing],
) -> None:
    """Wait until the cluster state proves the effect. Raises `WorkflowFailed`."""
    failed_before = run.cluster.failures

    async def watch() -> None:
        await run.supervisor.wait_for_rescues()
        if step.until == Outcome.RUNNING and step is intent.steps[-1]:
            await _require_next_try(run, intent, failed_before)

    def is_proven(cluster: Cluster) -> bool:
        """A node that has been fenced answers no probe, and runs nothing."""
        fenced = {each.node for each in fenced_nodes(cluster) - fenced_before}
        is_gone = step.until == Outcome.PROBED and step.node in fenced
        return is_gone or _is_reached(cluster, intent, step) or _is_taken_over(cluster, step)

    if not await run.until(is_proven, within_s=IDLE_S, idle=True, meanwhile=watch):
        run.entry.close("not proven")
        why = f"Pacemaker did nothing for {stretch(IDLE_S):.0f} s after `{step.command}`"
        raise _unfinished(run.cluster, intent, intent.steps[intent.steps.index(step) + 1 :], why)


def _is_taken_over(cluster: Cluster, step: Step) -> bool:
    """Return whether this step has ended a hold, and a colleague's maintenance mode remains."""
    if step.until != Outcome.OUT_OF_MAINTENANCE or step.command.edit is None:
        return False
    [name] = meta_changed_by([step.command])
    held = cluster.vm(name) or cluster.resource(name)
    is_recorded = any(each.resource == name and each.maintenance for each in cluster.records)
    return held is not None and bool(truth(held.own_maintenance)) and not is_recorded


async def _require_next_try(run: Run, intent: ChangeIntent, earlier: Collection[Failure]) -> None:
    """Raises `WorkflowFailed` once the start has failed, and Pacemaker tries no other node."""
    cluster, name = run.cluster, intent.vm
    own, new = with_members(cluster, name), (e for e in cluster.failures if e not in earlier)
    nodes = sorted({each.node for each in new if each.task == "start" and each.resource in own})
    if not nodes or is_busy(cluster) or is_reached(cluster, Outcome.RUNNING, name, ""):
        return
    with suppress(Unreachable, TimedOut):
        before = await run.backend.configuration()
        planned = {action.primitive for action in await run.backend.simulate(())}
        await run.backend.refresh()  # it plans nothing for what has begun meanwhile
        after = await run.backend.configuration()
        if own.isdisjoint(planned) and not await run_in_thread(is_relevant_change, before, after):
            run.entry.close("not proven")
            raise WorkflowFailed(
                f"{name} could not be started on {all_of(nodes)}, and Pacemaker tries no more",
                fix=f"fix that error; then `vmferry cleanup {name}` lets it try again",
            )


async def _wait_until_found(run: Run, before: Resource) -> None:
    """Wait for the probe of a resource that runs no VM, whose history the state does not have. If
    it was not active after all, that shows only in that nothing happens any more."""

    def is_found(cluster: Cluster) -> bool:
        now = cluster.resource(before.id)
        is_active = now is None or dict(before.roles).keys() <= dict(now.roles).keys()
        return is_active and not is_busy(cluster)

    await run.backend.refresh()
    await run.until(is_found, within_s=PROBE_BEGINS_WITHIN_S, idle=True)


def _is_reached(cluster: Cluster, intent: ChangeIntent, step: Step) -> bool:
    if step.bystander is not None:
        return is_reached(cluster, step.until, step.bystander, "")
    return is_reached(cluster, step.until, intent.vm, step.node or intent.node or "", intent.calls)


def _not_sent(cluster: Cluster, intent: ChangeIntent, step: Step, why: str) -> WorkflowFailed:
    return _unfinished(cluster, intent, intent.steps[intent.steps.index(step) :], why)


def _unfinished(
    cluster: Cluster, intent: ChangeIntent, rest: Sequence[Step], why: str
) -> WorkflowFailed:
    """Says in which state the VM or node is, and which commands are still to do."""
    left = " and ".join(str(each.command) for each in rest)
    fix = f"fix the cause, then run: {left}" if left else "check the failed actions"
    return WorkflowFailed(f"{why}; {_state(cluster, intent)}", fix=fix)


def _state(cluster: Cluster, intent: ChangeIntent) -> str:
    vm, node = cluster.vm(intent.vm), cluster.node(intent.node or "")
    if vm is not None:
        return standing_text(vm)
    if node is None:
        return "nothing else is known"
    return f"{node.name} is {node_state_text(node.state)}"
