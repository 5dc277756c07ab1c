"""Carries out changes of one kind: journal them, then send and prove each step for all at once.

A change of one resource, node or the cluster is a batch of one. The journal has it as a
`ChangeIntent`, and its commands are sent as they are. A step of a `BatchIntent` is one CIB write.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress

from backends.aio.limits import stretch
from backends.aio.threads import run_in_thread
from backends.analysis.op_history import calls
from backends.journal.format import End
from backends.journal.intents import AnyChangeIntent, BatchIntent, ChangeIntent, list_changes
from backends.model.change import Change, ChangeKind, ChangeStep, ExpectedState
from backends.model.cluster import LOST, Cluster, Failure
from backends.model.commands.edit_marks import together
from backends.model.effects import meta_changed_by, probed_by
from backends.model.errors import (
    CommandFailed,
    NotPermitted,
    Refused,
    TimedOut,
    Unreachable,
    WorkflowFailed,
)
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.model.text import all_of
from backends.operations.checks.bystanders import is_active
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import is_busy, is_calm, require_vm, wait_until_settled
from backends.operations.supervising.rescue.absence import (
    has_died,
    list_past_fencings,
)
from backends.operations.supervising.rescue.location import FENCED_WITHIN_S
from backends.operations.workflows.change import messages
from backends.operations.workflows.change.pins import (
    pin_stops,
    remove_pins,
    removing_pins_on_failure,
)
from backends.operations.workflows.change.proofs import is_reached, with_members
from backends.pacemaker.cib.relevance import is_relevant_change
from backends.pacemaker.xml import truth

IDLE_S = 30.0
"""If the cluster does nothing at all for this long, a change will not have its effect any more."""
PROBE_BEGINS_WITHIN_S = 10.0


async def make_change(run: Run, change: Change, *, confirmed: Collection[str] = ()) -> None:
    """Make a change that the operator has confirmed, and wait until the cluster shows its effect.

    `confirmed`: the VMs whose guests may be stopped. Raises `Refused` if nothing was sent;
    `WorkflowFailed`, with the state of the VM or node, afterwards.
    """
    # A power-off helps a stop whose guest does not shut down.
    beside = ChangeKind.STOP if change.kind is ChangeKind.POWER_OFF else None
    _require_unclaimed(run, [change.vm] if change.vm else [], beside)
    await run.about(change.vm).require_permission(change.commands)
    await _journal_and_run(run, _make_intent(run.cluster, change, confirmed), change.pinned)


async def make_changes(run: Run, changes: Sequence[Change], *, confirmed: Collection[str]) -> None:
    """Make the same kind of change to several VMs, like `make_change`."""
    _require_unclaimed(run, [each.vm for each in changes])
    await run.require_permission(join_steps(changes, 0))
    intent = BatchIntent(
        changes=tuple(_make_intent(run.cluster, each, ()) for each in changes),
        confirmed=tuple(confirmed),
        undoes=changes[0].undoes,
    )
    await _journal_and_run(run, intent, changes[0].pinned)


async def _journal_and_run(run: Run, intent: AnyChangeIntent, pinned: Sequence[str]) -> None:
    """Open a journal entry, and carry out all steps."""
    with run.allowing(intent.confirmed).begin(intent) as journaled:
        await run_steps(journaled, intent, list_changes(intent), pinned=pinned)


def _require_unclaimed(run: Run, vms: Collection[str], beside: ChangeKind | None = None) -> None:
    """Raise `Refused` if another operation of this user is working on one of the VMs, unless it is
    of the kind `beside`."""
    for other in run.journal.running(run.cluster):
        parts = other.changes if isinstance(other, BatchIntent) else (other,)
        for part in parts:
            if part.resource in vms and part.kind != beside:
                raise Refused(f"vmferry is still working on it ({part.kind})", where=part.resource)


def _make_intent(cluster: Cluster, change: Change, confirmed: Collection[str]) -> ChangeIntent:
    """Return what the journal keeps of a change, so that it can be finished or undone."""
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


async def run_steps(
    run: Run,
    intent: AnyChangeIntent,
    changes: Sequence[ChangeIntent],
    *,
    pinned: Sequence[str] = (),
    sent: Collection[int] = (),
    done: Collection[int] = (),
) -> None:
    """Send each step of these changes, wait until the cluster shows its effect, and finally close
    the journal entry.

    `pinned`: the VMs that get a location constraint for their nodes with the first step. `sent`:
    the numbers of the steps that an earlier run has sent. `done`: those of them that are not waited
    for either.
    """
    before = run.cluster
    affected = {each.vm for each in changes if each.vm}
    proven, sent = changes, {*sent}
    missed: set[str] = set()
    awaited = {step.until for step in changes[0].steps if step.bystander is None}
    if {ExpectedState.IN_MAINTENANCE, ExpectedState.PROBED} <= awaited:
        run.supervisor.probed.update(filter(before.vm, affected))
    async with removing_pins_on_failure(run):
        for number in range(len(changes[0].steps)):
            if number in done:
                continue
            if number not in sent:
                if number == 0:
                    actions = await _send_first_step(run, intent, proven, pinned)
                else:
                    actions = await _send_later_step(run, intent, proven, number)
                affected.update(action.resource for action in actions)
                sent.update(list_joined(changes[0].steps, number))
            # A VM that fails drops out, so that it does not keep the others down.
            proven = await _prove(run, intent, proven, number, before)
            if not proven:
                break
            if _is_probe_missed(run.cluster, proven[0], step := proven[0].steps[number]):
                missed.add(step.node)
        if len(proven) < len(changes):
            run.entry.close("not proven")
            if isinstance(intent, BatchIntent):
                raise messages.explain_partial_batch(run.cluster, intent, changes, proven)
            raise messages.explain_idle(run.cluster, intent, number, stretch(IDLE_S))
        if missed := missed - _list_fenced(run.cluster, before):
            run.entry.close("not proven")
            raise WorkflowFailed(
                f"{changes[0].vm} was not probed on {all_of(sorted(missed))}, where Pacemaker has "
                "been stopped"
            )
        await _settle_and_close(run, intent, changes, affected, before)


async def _settle_and_close(
    run: Run,
    intent: AnyChangeIntent,
    changes: Sequence[ChangeIntent],
    affected: set[str],
    before: Cluster,
) -> None:
    """Let Pacemaker finish, remove a restart's temporary location constraints, close the journal
    entry, and report success."""
    if isinstance(intent, BatchIntent):
        await wait_until_settled(run.backend, {each.vm for each in changes})
        await remove_pins(run)
    else:
        # A single change may be a ban or a preference, whose migrations belong to its result.
        await wait_until_settled(run.backend, affected)
        while await run.supervisor.wait_for_rescues():
            await wait_until_settled(run.backend, affected)
        await remove_pins(run)
        sources = {vm.id: vm.node for vm in before.vms}
        trips = []
        for vm in run.cluster.vms:
            if vm.id in affected and vm.node != sources.get(vm.id):
                trips.append((vm.id, sources.get(vm.id), vm.node))
        run.entry.note(Stage.PROVING, "it has taken effect", trips=tuple(trips))
    run.entry.close("done")
    run.say(Stage.DONE, messages.describe_success(run.cluster, intent, run.restarting))


# Sending a step


def join_steps(changes: Sequence[Change | ChangeIntent], number: int) -> tuple[Command, ...]:
    """Return this step of all changes as the edits of one write."""
    return together(f"step {number}", (each.steps[number].command for each in changes))


def _list_commands(
    intent: AnyChangeIntent, changes: Sequence[ChangeIntent], number: int
) -> tuple[Command, ...]:
    """Return the commands of this step's write, as the plan has shown them."""
    if isinstance(intent, BatchIntent):
        return join_steps(changes, number)
    return tuple(intent.steps[each].command for each in list_joined(intent.steps, number))


def list_joined(steps: Sequence[ChangeStep], first: int) -> list[int]:
    """Return the numbers of this step, and of the later ones that share its write."""
    writes = [step.command.edit and step.command.edit.write for step in steps]
    later = range(first + 1, len(steps)) if writes[first] else ()
    return [first, *(number for number in later if writes[number] == writes[first])]


async def _send_first_step(
    run: Run, intent: AnyChangeIntent, changes: Sequence[ChangeIntent], pinned: Sequence[str]
) -> Sequence[Action]:
    """Send a change's first step, with location constraints that keep the `pinned` VMs on their
    nodes, and return Pacemaker's predicted actions. If the step is refused, close the journal entry
    and raise."""
    is_single = isinstance(intent, ChangeIntent)
    try:
        return await _send_commands(run, _list_commands(intent, changes, 0), pinned)
    except (Refused, NotPermitted, CommandFailed) as error:
        if is_single and isinstance(error, Refused):
            run.entry.close("refused")
        elif is_single and isinstance(error, CommandFailed):
            run.entry.close("refused by the cluster", End.REJECTED)
        else:
            run.entry.close("refused", End.REJECTED)
        raise


async def _send_later_step(
    run: Run, intent: AnyChangeIntent, changes: Sequence[ChangeIntent], number: int
) -> Sequence[Action]:
    """Send a step after the first, and return what Pacemaker does because of it. Raises
    `WorkflowFailed` if it is refused, since the change is then half done."""
    is_single = isinstance(intent, ChangeIntent)
    commands = _list_commands(intent, changes, number)
    try:
        if commands[0].node is None:
            # To give up would leave a VM stopped or in maintenance, so a write gets two tries.
            with suppress(Refused):
                return await _send_commands(run, commands)
            await run.until(is_calm, within_s=FENCED_WITHIN_S)
            await run.supervisor.wait_for_rescues()
        return await _send_commands(run, commands)
    except (Refused, NotPermitted, CommandFailed) as error:
        if is_single and isinstance(error, CommandFailed):
            # The domain may have ended by itself just before. The state that follows decides.
            run.say(Stage.FOLLOWING, str(error))
            return ()
        is_rejected = is_single and isinstance(error, NotPermitted)
        run.entry.close("refused", End.REJECTED if is_rejected else End.DONE)
        raise messages.explain_unsent(run.cluster, intent, changes, number, error.what) from error


async def _send_commands(
    run: Run, commands: Sequence[Command], pinned: Sequence[str] = ()
) -> Sequence[Action]:
    """Send the commands of one step to Pacemaker or to their node, and return what Pacemaker does
    because of them."""
    if commands[0].node is not None:
        [command] = commands  # A batch has only edits of the CIB.
        await run.on_node(command, Stage.CHANGING)
        return ()

    def list_commands(now: Cluster) -> Iterable[Command]:
        for name, _ in probed_by(commands):
            if name in run.supervisor.probed and not require_vm(now, name).maintenance:
                raise Refused(f"{name} is out of maintenance mode, so a probe could restart it")
        return pin_stops(now, commands, pinned)

    return await run.change(list_commands, Stage.CHANGING)


# Proving a step


async def _prove(
    run: Run, intent: AnyChangeIntent, changes: Sequence[ChangeIntent], number: int, before: Cluster
) -> list[ChangeIntent]:
    """Wait until this step has taken effect for all changes, or Pacemaker stays idle. Return the
    changes for which it has. `before`: the state before the first step."""
    first = changes[0]
    step = first.steps[number]
    is_single = isinstance(intent, ChangeIntent)
    is_final_start = step.until == ExpectedState.RUNNING and number == len(first.steps) - 1
    failed_before = run.cluster.failures
    waiting = changes
    reported_count = 0

    def are_all_proven(cluster: Cluster) -> bool:
        """Return whether the step has taken effect for all changes. Update `waiting`, and report
        how many of a batch are left."""
        nonlocal waiting, reported_count
        waiting = [each for each in waiting if not _is_proven(cluster, each, number, before)]
        if waiting and not is_single and len(waiting) != reported_count:
            reported_count = len(waiting)
            run.say(Stage.FOLLOWING, messages.describe_batch_wait(waiting, number))
        return not waiting

    async def attend_to_failures() -> None:
        """Wait for the recovery of failed migrations. Raise `WorkflowFailed` if a single start has
        failed, and Pacemaker tries no other node."""
        nonlocal waiting
        await run.supervisor.wait_for_rescues()
        if is_single and await _has_died_unprobed(run, first.vm, step):
            waiting = []
        if is_single and is_final_start:
            await _require_next_try(run, first, failed_before)

    if is_single:
        run.say(Stage.FOLLOWING, messages.describe_wait(first, step))
    await run.until(are_all_proven, within_s=IDLE_S, idle=True, meanwhile=attend_to_failures)
    proven = [each for each in changes if each not in waiting]
    resource = before.resource(first.vm)
    if proven and step.until == ExpectedState.PROBED and resource is not None:
        await _wait_until_found(run, resource)
    return proven


def _is_proven(cluster: Cluster, change: ChangeIntent, number: int, before: Cluster) -> bool:
    """Return whether the wait for this step is over: it has taken effect, the node to probe no
    longer matters, or a colleague has set the maintenance mode that it was to end."""
    step = change.steps[number]
    if step.until == ExpectedState.PROBED and step.node in _list_fenced(cluster, before):
        return True  # That node answers no probe, and runs nothing.
    if _is_probe_missed(cluster, change, step):
        return True
    return _has_reached_outcome(cluster, change, step) or _is_taken_over(cluster, step)


def _list_fenced(cluster: Cluster, before: Cluster) -> set[str]:
    return {each.node for each in list_past_fencings(cluster) - list_past_fencings(before)}


def _is_probe_missed(cluster: Cluster, change: ChangeIntent, step: ChangeStep) -> bool:
    """Return whether this probe of a VM gets no answer, because Pacemaker has been stopped on its
    node. If the guest runs on another, that is no reason to keep the VM in maintenance mode."""
    node = cluster.node(step.node)
    if step.until != ExpectedState.PROBED or node is None or cluster.vm(change.vm) is None:
        return False
    has_left = node.state in LOST and not node.unclean
    is_unanswered = has_left and not _has_reached_outcome(cluster, change, step)
    return is_unanswered and is_active(cluster, change.vm)


async def _has_died_unprobed(run: Run, name: str, step: ChangeStep) -> bool:
    """Return whether Pacemaker has been stopped on the node of this probe, and the guest has no
    process there. That answers the probe."""
    vm, node = run.cluster.vm(name), run.cluster.node(step.node)
    if step.until != ExpectedState.PROBED or vm is None or node is None or node.state not in LOST:
        return False
    return vm.domain is not None and await has_died(run.backend, replace(vm, nodes=(node.name,)))


def _has_reached_outcome(cluster: Cluster, intent: ChangeIntent, step: ChangeStep) -> bool:
    """Return whether the resource or node that a step is about is in the state it waits for."""
    if step.bystander is not None:
        return is_reached(cluster, step.until, step.bystander, "")
    return is_reached(cluster, step.until, intent.vm, step.node or intent.node or "", intent.calls)


def _is_taken_over(cluster: Cluster, step: ChangeStep) -> bool:
    """Return whether this step has ended vmferry's temporary maintenance mode, but the resource
    stays in maintenance because somebody else has set that too."""
    if step.until != ExpectedState.OUT_OF_MAINTENANCE or step.command.edit is None:
        return False
    [name] = meta_changed_by([step.command])
    held = cluster.vm(name) or cluster.resource(name)
    is_recorded = any(each.resource == name and each.maintenance for each in cluster.records)
    return held is not None and bool(truth(held.own_maintenance)) and not is_recorded


async def _require_next_try(run: Run, intent: ChangeIntent, earlier: Collection[Failure]) -> None:
    """Raise `WorkflowFailed` once the start has failed, and Pacemaker tries no other node.
    `earlier`: the failures from before the start."""
    cluster, name = run.cluster, intent.vm
    own = with_members(cluster, name)
    new = [failure for failure in cluster.failures if failure not in earlier]
    nodes = sorted({each.node for each in new if each.task == "start" and each.resource in own})
    if not nodes or is_busy(cluster) or is_reached(cluster, ExpectedState.RUNNING, name, ""):
        return
    with suppress(Unreachable, TimedOut):
        before = await run.backend.configuration()
        planned = {action.primitive for action in await run.backend.simulate(())}
        await run.backend.refresh()  # it plans nothing for what has begun meanwhile
        after = await run.backend.configuration()
        if own.isdisjoint(planned) and not await run_in_thread(is_relevant_change, before, after):
            run.entry.close("not proven")
            raise WorkflowFailed(
                f"{name} could not be started on {all_of(nodes)}, and Pacemaker has given up",
                fix=f"fix the error, then run `vmferry cleanup {name}` to let Pacemaker try again",
            )


async def _wait_until_found(run: Run, before: Resource) -> None:
    """Wait until probes have found a resource other than a VM active on its earlier nodes, or until
    Pacemaker stays idle."""

    def is_found(cluster: Cluster) -> bool:
        """Return whether the resource is active wherever it was before, and Pacemaker is idle."""
        now = cluster.resource(before.id)
        is_active = now is None or dict(before.roles).keys() <= dict(now.roles).keys()
        return is_active and not is_busy(cluster)

    await run.backend.refresh()
    await run.until(is_found, within_s=PROBE_BEGINS_WITHIN_S, idle=True)
