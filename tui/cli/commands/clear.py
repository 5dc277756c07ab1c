"""`vmferry clear`: remove the constraints that a move left on a VM."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

import click

from backends.analysis.constraints import clearing_all, why_on_purpose
from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.stops import limits_of, stopped_guests
from backends.backend import Backend
from backends.journal.store import Journal, constraint_times
from backends.model import commands
from backends.model.cluster import VM, Cluster, Constraint
from backends.model.errors import Refused
from backends.model.plan import Action
from backends.model.text import span_text
from backends.operations.core.preflight import predict_side_effects
from backends.operations.core.steps import Progress, ProgressCallback
from backends.operations.move.run import clear as carry_out
from backends.operations.resume import describe
from tui.cli.completion import names_of
from tui.cli.context import run
from tui.cli.formats.cluster import action_document, constraint_document
from tui.cli.options import Command
from tui.cli.output import Tone, say
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import named_vm, state_of, vm_subject
from tui.cli.session import Session


@click.command(
    cls=Command,
    short_help="Remove constraints left behind by moves.",
    examples={
        "vmferry clear web1": "Let Pacemaker place web1 freely again",
    },
)
@click.argument("vm", shell_complete=names_of("vms"))
@takes_change_options()
def clear(session: Session, given: ChangeOptions, vm: str) -> int:
    """Remove the constraints that moves have left on VM.

    Shows the constraints and what Pacemaker would do without them, and asks first.
    """
    run(_clear(*given.connect(session, "clear"), vm, given))
    return 0


async def _clear(
    backend: Backend, printer: ProgressPrinter, vm_id: str, given: ChangeOptions
) -> None:
    async with backend:
        named_vm(backend, vm_id)
        journal = Journal.default()
        await finish_interrupted(backend, journal, printer, yes=given.yes, dry_run=given.dry_run)
        vm = named_vm(backend, vm_id)
        if not vm.constraints:
            printer.print_json("done", {"vm": vm.id, **state_of(backend, vm.id)})
            printer.print_text(f"no move has left a constraint on {vm.id}: nothing to do")
            return
        if (other := journal.running_elsewhere(backend.cluster, vm.id)) is not None:
            raise Refused(
                f"another vmferry is {describe(other)}",
                where=vm.id,
                fix="it removes the constraint itself; nothing was changed",
            )
        if backend.cluster.migration(vm.id) is not None:
            raise Refused(
                "it is being migrated: removing the constraint now could restart its guest",
                where=vm.id,
                fix="wait until it has arrived; nothing was changed",
            )
        actions = await predict_side_effects(backend, [commands.clear(vm.id)])
        since = constraint_times(journal, backend.cluster)
        _show(backend.cluster, vm, actions, since, err=given.err)
        printer.print_json(
            "plan",
            {
                "vm": vm.id,
                "constraints": [constraint_document(constraint) for constraint in vm.constraints],
                "actions": list(map(action_document, actions)),
            },
        )
        if given.dry_run:
            return
        workflow = partial(_confirm_and_clear, backend, vm.id, journal, actions, given)
        await run_workflow(printer, vm_subject(backend, vm.id), workflow, _left_behind)


async def _confirm_and_clear(
    backend: Backend,
    vm: str,
    journal: Journal,
    shown: tuple[Action, ...],
    given: ChangeOptions,
    report: ProgressCallback,
) -> None:
    reboots = stopped_guests(backend.cluster, shown)
    question = f"Remove the leftover constraints of {vm}?"
    await given.consent(vm, reboots, question)
    await carry_out(backend, vm, journal, report, shown=shown)


def _left_behind(last: Progress | None) -> str:
    if last is None:
        return "interrupted: nothing was changed"
    return "interrupted: `vmferry status` shows whether the constraints are still there"


def _show(
    cluster: Cluster, vm: VM, actions: tuple[Action, ...], since: Mapping[str, float], *, err: bool
) -> None:
    for constraint in vm.constraints:
        at = since.get(constraint.id)
        age = f", set {span_text(cluster.taken_at - at)} ago" if at is not None else ""
        say(f"{_in_words(constraint)}{age}", err=err)
        if (why := why_on_purpose(vm, constraint)) is not None:
            say(f"  warning: it may have been set on purpose: {why}", Tone.WARNING, err=err)
    for action in actions:
        say(f"  without the constraints: {action}", Tone.WARNING, err=err)
    for limit in limits_of(cluster, stopped_guests(cluster, actions)):
        say(f"  warning: {limit}", Tone.WARNING, err=err)
    if not actions:
        say("  without the constraints: nothing moves", Tone.GOOD, err=err)
    for command in with_history_cleared(clearing_all(vm), cluster, actions):
        say(f"  $ {command}", Tone.QUIET, err=err)


def _in_words(constraint: Constraint) -> str:
    expires = f", until {constraint.expires}" if constraint.expires else ""
    where = f" {constraint.node}" if constraint.node else ""
    return f"{constraint.id}: {constraint.kind.value}{where}{expires}"
