"""`vmferry undo`: take back what vmferry has done last."""

from __future__ import annotations

import click

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.errors import Refused, VmferryError, WorkflowFailed
from backends.model.replace import replace
from backends.model.text import all_of, moment_text
from backends.operations.core.steps import ProgressCallback
from backends.operations.move.queue import MoveQueue
from backends.operations.undo import (
    MOST,
    MovesBack,
    PastAction,
    past_actions,
    plan_moves_back,
    rest_of_undo,
)
from tui.cli.commands.preview import no_report_warning, report_or_error, show_plan
from tui.cli.context import run
from tui.cli.formats.cluster import SCHEMA, action_document, command_document
from tui.cli.options import Command
from tui.cli.output import Tone, emit, say
from tui.cli.runner.change import left_behind, show_and_change, takes_consent
from tui.cli.runner.options import ChangeOptions
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import Subject, state_words, vm_subject
from tui.cli.session import Session

_NONE = "you have changed nothing on this cluster with vmferry yet"


@click.command(
    cls=Command,
    short_help="Undo the last thing that vmferry did.",
    examples={
        "vmferry undo --list": "Show the last actions, and how to undo each of them",
        "vmferry undo": "Undo the last one; asks first",
    },
)
@click.option(
    "--list", "only_list", is_flag=True, help="Show the last actions, and change nothing."
)
@click.option(
    "-n",
    "--number",
    type=click.IntRange(1, MOST),
    default=1,
    help="Undo the action with this number in --list. 1 is the latest.",
)
@takes_consent
def undo(session: Session, given: ChangeOptions, only_list: bool, number: int) -> int:
    """Undo the last thing that you did to this cluster with vmferry.

    Restores the values that were there before. Shows what Pacemaker would do, and asks first.
    VMs that were moved together move back together. --list says what cannot be undone, and why.
    """
    if only_list:
        return run(_list(session.connect(session.prepare()), as_json=given.as_json))
    return run(_undo(*given.connect(session, "undo"), number, given))


async def _undo(
    backend: Backend, printer: ProgressPrinter, number: int, given: ChangeOptions
) -> int:
    async with backend:
        journal = Journal.default()
        await finish_interrupted(backend, journal, printer, yes=given.yes, dry_run=given.dry_run)
        past = past_actions(journal, await backend.settled())
        if len(past) < number:
            why = f"there is no action {number} to undo: see `vmferry undo --list`"
            raise Refused(why if past else _NONE, fix="nothing was changed")
        chosen = past[number - 1]
        why = f"{chosen.what} cannot be undone: {chosen.why_not}"
        if chosen.command is not None:
            why = f"to undo {chosen.what}, run `{chosen.command}`"
        if chosen.moves:
            await _move_back(backend, printer, journal, chosen, given)
        else:
            await show_and_change(backend, printer, journal, chosen.change or why, given)
        if not given.dry_run and (rest := rest_of_undo(journal, backend.cluster, chosen.at)):
            say(rest, Tone.WARNING, err=True)
    return 0


async def _move_back(
    backend: Backend,
    printer: ProgressPrinter,
    journal: Journal,
    past: PastAction,
    given: ChangeOptions,
) -> None:
    found = await report_or_error(backend)
    back = await plan_moves_back(backend, past, None if isinstance(found, VmferryError) else found)
    say(f"Undo {past.what}", Tone.STRONG, err=given.err)
    if isinstance(found, VmferryError):
        say(f"  warning: {no_report_warning(found)}", Tone.WARNING, err=given.err)
    for plan in back.plans:
        show_plan(replace(plan, steps=(), commands=()), err=given.err)
    for command in back.commands:
        say(f"  $ {command}", Tone.QUIET, err=given.err)
    vms = [move.vm for move in back.moves]
    if not vms:
        raise Refused("no VM can move back now", fix="nothing was changed")
    printer.print_json("plan", _plan_document(back))

    async def workflow(report: ProgressCallback) -> None:
        await given.consent((back.reboots or vms)[0], back.reboots, f"Move {all_of(vms)} back?")
        await MoveQueue(backend, journal, back.moves).run(report)
        if left := [vm for vm, _ in past.moves if vm not in vms]:
            raise WorkflowFailed(f"{all_of(left)} could not move back", fix="the plan says why")

    several = Subject(
        {"vm": None},
        lambda: {"state": None, "node": None},
        lambda: "; ".join(state_words(backend, vm) for vm in vms),
    )
    if not given.dry_run:
        subject = several if len(vms) > 1 else vm_subject(backend, vms[0])
        await run_workflow(printer, subject, workflow, left_behind)


def _plan_document(back: MovesBack) -> dict[str, object]:
    actions = (action for plan in back.plans if plan.commands for action in plan.verdict.actions)
    return {
        "change": "move back",
        "vm": back.moves[0].vm if len(back.moves) == 1 else None,
        "node": None,
        "actions": list(map(action_document, actions)),
        "stopped": list(back.reboots),
        "commands": list(map(command_document, back.commands)),
    }


async def _list(backend: Backend, *, as_json: bool) -> int:
    async with backend:
        past = past_actions(Journal.default(), backend.cluster)
        if as_json:
            emit({"schema": SCHEMA, "actions": list(map(_document, past))})
            return 0
        for number, each in enumerate(past, 1):
            say(f"{number}. {moment_text(each.at, backend.cluster.taken_at)}  {each.what}")
            if each.change is not None:
                for step in each.change.steps:
                    say(f"   $ {step.command}", Tone.QUIET)
            else:
                say(f"   {each.command or each.why_not}", Tone.QUIET)
        if not past:
            say(_NONE)
    return 0


def _document(past: PastAction) -> dict[str, object]:
    steps = past.change.steps if past.change is not None else ()
    return {
        "at": past.at,
        "what": past.what,
        "commands": [command_document(step.command) for step in steps],
        "instead": past.command,
        "why_not": past.why_not or None,
    }
