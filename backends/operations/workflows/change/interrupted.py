"""Decides what is left to do of a change that an earlier run began."""

from __future__ import annotations

from backends.journal.intents import BatchIntent, ChangeIntent
from backends.model.change import ChangeKind
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import wait_until_settled
from backends.operations.workflows.change import messages
from backends.operations.workflows.change.pins import (
    list_halfway,
    remove_pins,
)
from backends.operations.workflows.change.proofs import is_reached
from backends.operations.workflows.change.run import list_joined, run_steps


async def finish_change(run: Run, intent: ChangeIntent) -> None:
    """Finish an interrupted change of one resource or node. Raises what `make_change` raises."""
    entry = run.entry
    name = intent.vm or intent.node or "the cluster"
    was_recorded = _has_sent_temporary_setting(run, intent)
    if not entry.sent:
        entry.close("nothing was sent")
        run.say(Stage.DONE, f"no command had been sent for {name}")
    elif intent.kind == ChangeKind.POWER_OFF:
        # The power is not cut now, because the guest is shutting down.
        entry.close("being shut down")
        run.say(Stage.DONE, f"{name} was being shut down")
    elif was_recorded and not run.records:
        entry.close("nothing left to do")
        run.say(Stage.DONE, f"no temporary settings are left on {name}")
    elif (
        was_recorded
        and intent.kind in (ChangeKind.RESTART, ChangeKind.START)
        and not list_halfway(run)
    ):
        # The start is not repeated, because a colleague may have stopped the VM since.
        await remove_pins(run)
        entry.close("nothing left to send")
        state = messages.describe_state(run.cluster, intent)
        run.say(Stage.DONE, f"the restart has ended, and {state}")
    else:
        await wait_until_settled(run.backend, {intent.vm})
        sent = _list_sent_steps(run, intent)
        # The effect of an earlier step may be over by now, so only the last is proven again.
        done = [number for number in sent if number < len(intent.steps) - 1]
        await run_steps(run, intent, [intent], sent=sent, done=done)


async def finish_batch(run: Run, intent: BatchIntent) -> None:
    """Finish an interrupted change of several VMs: start those that a restart has left stopped, or
    else only clean up and report. The first write is never repeated, because somebody may have
    undone it since."""
    stopped = list_halfway(run)
    halfway = [each for each in intent.changes if len(each.steps) > 1 and each.vm in stopped]
    if halfway:
        await run_steps(run, intent, halfway, sent=[0])
        return
    if run.records:
        await remove_pins(run)
    await wait_until_settled(run.backend, {each.vm for each in intent.changes})
    run.entry.close("nothing left to send")
    unmet = []
    for change in intent.changes:
        if not is_reached(run.cluster, change.steps[-1].until, change.vm, ""):
            unmet.append(change.vm)
    text = f"all commands for {messages.describe_batch(intent)} have been sent"
    if unmet:
        text += f", but {messages.describe_vms(run.cluster, unmet)}"
    run.say(Stage.DONE, text, partial=bool(unmet))


def _has_sent_temporary_setting(run: Run, intent: ChangeIntent) -> bool:
    """Return whether the journal shows that this change has sent a temporary CIB setting, such as a
    restart's `target-role=Stopped`."""
    for step in intent.steps:
        command = step.command
        if command.edit is None or command.edit.lasts:
            continue
        if any(note.edits and command.meaning in note.sent for note in run.entry.notes):
            return True
    return False


def _list_sent_steps(run: Run, intent: ChangeIntent) -> list[int]:
    """Return the numbers of the steps that the interrupted run has sent. If the last write was one
    of CIB edits, its steps are left out, so that it is sent again."""
    sent = run.entry.sent
    numbers = [number for number, step in enumerate(intent.steps) if step.command.meaning in sent]
    if not numbers or intent.steps[numbers[-1]].command.edit is None:
        return numbers
    # It may not have arrived, and a repeated edit changes nothing.
    return [number for number in numbers if numbers[-1] not in list_joined(intent.steps, number)]
