"""Makes the commands that carry out a `Change`, such as `vmferry restart`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

import click

from backends.analysis.stops import limits_of
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.model.text import all_of
from backends.operations.change.kinds import STOPPING, TEXTS, warning_of
from backends.operations.change.rules import plan_change
from backends.operations.change.run import PredictedChange, make_change, predict_change
from backends.operations.core.steps import Progress, ProgressCallback
from tui.cli.completion import names_of
from tui.cli.context import run
from tui.cli.formats.cluster import action_document, command_document
from tui.cli.options import Command
from tui.cli.output import Tone, say
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import Subject, node_state_words, state_of, state_words
from tui.cli.session import Session

Choose = Callable[[Cluster], Change | str]
"""Returns the change, or why it is not possible now. Raises `Unknown`."""
takes_consent = takes_change_options(
    yes="Do not ask. Refused if it would stop a guest that you did not ask to stop.",
    allow_reboot="With --yes: accept that such guests will be stopped.",
)


def vm_command(
    name: str, kind: ChangeKind, summary: str, text: str, examples: Mapping[str, str]
) -> click.Command:
    """A command that makes this change to the VM that it is given. `text`: its help."""

    def callback(session: Session, given: ChangeOptions, vm: str) -> int:
        return run_change(session, given, name, lambda cluster: plan_change(cluster, kind, vm))

    callback.__doc__ = text
    argument = click.argument("vm", shell_complete=names_of("vms"))
    make = click.command(name, cls=Command, short_help=summary, examples=examples)
    return make(argument(takes_consent(callback)))


def run_change(session: Session, given: ChangeOptions, command: str, choose: Choose) -> int:
    """Show the change that was chosen, ask, and carry it out."""
    run(_run(*given.connect(session, command), choose, given))
    return 0


async def _run(
    backend: Backend, printer: ProgressPrinter, choose: Choose, given: ChangeOptions
) -> None:
    async with backend:
        journal = Journal.default()
        choose(backend.cluster)  # a misspelt name is an error before anything else is done
        await finish_interrupted(backend, journal, printer, yes=given.yes, dry_run=given.dry_run)
        await backend.settled()  # a stop where libvirt is down would have the node fenced
        await show_and_change(backend, printer, journal, choose(backend.cluster), given)


async def show_and_change(
    backend: Backend,
    printer: ProgressPrinter,
    journal: Journal,
    change: Change | str,
    given: ChangeOptions,
) -> None:
    """Raises `Refused` if `change` is the reason why there is none."""
    if isinstance(change, str):
        raise Refused(change, fix="nothing was changed")
    predicted = await predict_change(backend, change)
    _show(backend.cluster, change, predicted, err=given.err)
    printer.print_json("plan", _document(change, predicted))
    if given.dry_run:
        _require_effect(predicted)
        return
    workflow = partial(_confirm_and_change, backend, change, predicted, journal, given)
    await run_workflow(printer, _subject(backend, change), workflow, left_behind)


def _require_effect(predicted: PredictedChange) -> None:
    """Raises `Refused` if the scheduler would not do what was asked."""
    if predicted.objection is not None:
        raise Refused(predicted.objection, fix="nothing was changed")


async def _confirm_and_change(
    backend: Backend,
    change: Change,
    predicted: PredictedChange,
    journal: Journal,
    given: ChangeOptions,
    report: ProgressCallback,
) -> None:
    _require_effect(predicted)
    await _confirm(change, predicted, given)
    await make_change(backend, change, journal, report, confirmed=predicted.stopped)


async def _confirm(change: Change, predicted: PredictedChange, given: ChangeOptions) -> None:
    """Who types `vmferry restart web1 --yes` has accepted that the guest of web1 is stopped, but
    not that others are. Who types `ban` or `undo` has accepted no stop."""
    is_named = given.yes and change.kind in STOPPING and change.undoes is None
    stopped = predicted.others(change) if is_named else predicted.stopped
    question = f"{TEXTS[change.kind].title.format(change.name)}?"
    if change.kind is ChangeKind.CONFIRM_FENCING and not given.yes:
        stopped, accepted = (change.name,), "that it has no power"
    else:
        accepted = f"the stop of {all_of(stopped)}"
    await given.consent(change.name or "cluster", stopped, question, accepted)


def _show(cluster: Cluster, change: Change, predicted: PredictedChange, *, err: bool) -> None:
    texts = TEXTS[change.kind]
    say(texts.title.format(change.name), Tone.STRONG, err=err)
    if warning := warning_of(cluster, change):
        tone = Tone.BAD if change.kind in STOPPING else Tone.WARNING
        say(f"  {warning}", tone, err=err)
    for action in predicted.actions:
        stops = action.resource in predicted.stopped
        say(f"  Pacemaker will {action}", Tone.BAD if stops else None, err=err)
    if not predicted.actions:
        say("  nothing stops, and nothing moves", Tone.GOOD, err=err)
    shut_down = predicted.stopped
    if change.kind is ChangeKind.POWER_OFF:
        shut_down = predicted.others(change)
    for risk in (*limits_of(cluster, shut_down), *predicted.risks):
        say(f"  warning: {risk}", Tone.WARNING, err=err)
    for step in change.steps:
        where = f"  (on {step.command.node})" if step.command.node else ""
        say(f"  $ {step.command}{where}", Tone.QUIET, err=err)


def _document(change: Change, predicted: PredictedChange) -> dict[str, object]:
    return {
        "change": change.kind.value,
        "vm": change.vm or None,
        "node": change.node or None,
        "actions": list(map(action_document, predicted.actions)),
        "stopped": list(predicted.stopped),
        "commands": [command_document(step.command) for step in change.steps],
    }


def _subject(backend: Backend, change: Change) -> Subject:
    def state() -> dict[str, object]:
        if change.vm:
            return state_of(backend, change.vm)
        cluster = backend.cluster
        node = cluster.node(change.node) if cluster.stale_pacemaker() is None else None
        return {"state": node.state.value if node else None, "node": change.node or None}

    def words() -> str:
        if backend.cluster.resource(change.vm) is not None:
            return f"`vmferry resources` shows the state of {change.vm}"
        if change.vm:
            return state_words(backend, change.vm)
        if change.name:
            return node_state_words(backend, change.name)
        is_in = "is in" if backend.cluster.maintenance else "is not in"
        return f"the cluster {is_in} maintenance mode"

    return Subject({"vm": change.vm or None}, state, words)


def left_behind(last: Progress | None) -> str:
    """The message for an operator who has interrupted a change."""
    if last is None:
        return "interrupted: nothing was changed"
    return (
        "interrupted: the change is unfinished. vmferry finishes it the next time you open the "
        "board or run a command that changes this cluster"
    )
