"""Carries out changes of several VMs together: each step is one write for all of them."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from backends.analysis.states import standing_text
from backends.journal.format import End
from backends.journal.intents import BatchIntent, ChangeIntent
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.commands import together
from backends.model.errors import CommandFailed, NotPermitted, Refused, WorkflowFailed
from backends.model.plan import Command
from backends.model.text import some_of
from backends.operations.planning.proposal import Proposal
from backends.operations.planning.series import name_or_count
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import is_calm, settled
from backends.operations.supervising.rescue.location import FENCED_WITHIN_S
from backends.operations.workflows.change.kinds import SPECS
from backends.operations.workflows.change.pins import (
    list_halfway,
    pin_stops,
    remove_pins,
    removing_pins_on_failure,
)
from backends.operations.workflows.change.proofs import is_reached
from backends.operations.workflows.change.run import IDLE_S, make_intent, require_unclaimed


def join_steps(changes: Sequence[Change | ChangeIntent], number: int) -> tuple[Command, ...]:
    """Return this step of all changes as the edits of one write."""
    return together(f"step {number}", (each.steps[number].command for each in changes))


def describe_batch(intent: BatchIntent) -> str:
    doing = SPECS[ChangeKind(intent.changes[0].kind)].doing
    return doing.format(name_or_count([each.vm for each in intent.changes]))


async def run_batch(proposal: Proposal[tuple[Change, ...]], run: Run) -> None:
    """Raises `Refused` if nothing was sent, and `WorkflowFailed` afterwards."""
    changes, edits = proposal.plan, join_steps(proposal.plan, 0)
    require_unclaimed(run, [each.vm for each in changes])
    await run.require_permission(edits)
    intent = BatchIntent(
        changes=tuple(make_intent(run.cluster, each, ()) for each in changes),
        confirmed=proposal.stopped,
        undoes=changes[0].undoes,
    )
    with run.allowing(proposal.stopped).begin(intent) as part:
        try:
            await part.change(lambda now: pin_stops(now, edits, changes[0].pinned), Stage.CHANGING)
        except (Refused, NotPermitted, CommandFailed):
            part.entry.close("refused", End.REJECTED)
            raise
        async with removing_pins_on_failure(part):
            await _follow(part, intent, intent.changes)


async def finish_batch(run: Run, intent: BatchIntent) -> None:
    """Start the VMs that an interrupted restart has left stopped. The first write is never
    repeated, because somebody may have undone it since."""
    recorded = list_halfway(run)
    if halfway := [each for each in intent.changes if each.steps[1:] and each.vm in recorded]:
        async with removing_pins_on_failure(run):
            await _follow(run, intent, halfway)
        return
    if run.records:
        await remove_pins(run)
    await settled(run.backend, {each.vm for each in intent.changes})
    run.entry.close("nothing left to send")
    text = f"nothing is left to send for {describe_batch(intent)}"
    unmet = [c.vm for c in intent.changes if not _is_reached(run.cluster, c, -1)]
    states = f", but {_describe_states(run.cluster, unmet)}" if unmet else ""
    run.say(Stage.DONE, text + states, partial=bool(unmet))


async def _follow(run: Run, intent: BatchIntent, changes: Sequence[ChangeIntent]) -> None:
    """Prove the first write and make the others. A VM that fails does not keep the rest down."""
    proven = await _prove(run, changes, 0)
    for number in range(1, len(changes[0].steps)):
        if proven:
            await _send_next(run, proven, number)
            proven = await _prove(run, proven, number)
    if failed := [each.vm for each in changes if each not in proven]:
        run.entry.close("not proven")
        raise WorkflowFailed(
            f"{describe_batch(intent)} worked for {len(proven)} of {len(changes)}; "
            f"{_describe_states(run.cluster, failed)}",
            fix=f"`vmferry why {failed[0]}` shows the cause",
        )
    await settled(run.backend, {each.vm for each in changes})
    await remove_pins(run)
    run.entry.close("done")
    run.say(Stage.DONE, f"finished {describe_batch(intent)}")


async def _send_next(run: Run, changes: Sequence[ChangeIntent], number: int) -> None:
    edits, vms = join_steps(changes, number), [each.vm for each in changes]
    try:
        with suppress(Refused):
            await run.change(lambda _: edits, Stage.CHANGING)
            return
        await run.until(is_calm, within_s=FENCED_WITHIN_S)
        await run.change(lambda _: edits, Stage.CHANGING)
    except (Refused, NotPermitted, CommandFailed) as error:
        run.entry.close("refused")
        raise WorkflowFailed(
            f"{error.what}; {_describe_states(run.cluster, vms)}",
            fix=f"fix the cause, then run `vmferry start {','.join(vms)}`",
        ) from error


async def _prove(run: Run, changes: Sequence[ChangeIntent], number: int) -> list[ChangeIntent]:
    """Return the changes whose step has taken effect, once all have or Pacemaker is idle."""
    waiting, reported = {each.vm: each for each in changes}, 0

    def are_proven(cluster: Cluster) -> bool:
        nonlocal waiting, reported
        waiting = {vm: c for vm, c in waiting.items() if not _is_reached(cluster, c, number)}
        if waiting and len(waiting) != reported:
            reported, goal = len(waiting), changes[0].steps[number].until
            run.say(Stage.FOLLOWING, f"waiting for {name_or_count([*waiting])} to be {goal}")
        return not waiting

    async def watch() -> None:
        await run.supervisor.wait_for_rescues()

    await run.until(are_proven, within_s=IDLE_S, idle=True, meanwhile=watch)
    return [each for each in changes if each.vm not in waiting]


def _is_reached(cluster: Cluster, change: ChangeIntent, number: int) -> bool:
    return is_reached(cluster, change.steps[number].until, change.vm, "")


def _describe_states(cluster: Cluster, names: Sequence[str]) -> str:
    return some_of([standing_text(vm) if (vm := cluster.vm(n)) else f"{n} is gone" for n in names])
