"""`vmferry abort`: end a migration without restarting the guest."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

import click

from backends.analysis.moves.outcome import endangered
from backends.analysis.states import standing_text
from backends.analysis.stops import limits_of
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model import plan
from backends.model.cluster import VM, Migration, VMState
from backends.model.errors import Refused
from backends.operations.core.steps import Progress, ProgressCallback
from backends.operations.rescue.run import also_stopped, effective_mode, objection, rescue, steps
from backends.operations.rescue.steps import RescueMode
from tui.cli.completion import names_of
from tui.cli.context import run
from tui.cli.formats.cluster import command_document
from tui.cli.options import Command
from tui.cli.output import Tone, say
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.progress import ProgressPrinter, progress_words
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import named_vm, vm_subject
from tui.cli.session import Session


@click.command(
    cls=Command,
    short_help="End a migration; the guest keeps running.",
    examples={
        "vmferry abort web1": "End the migration of web1; it keeps running where it is",
    },
)
@click.argument("vm", shell_complete=names_of("vms"))
@takes_change_options(
    yes="Do not ask.", allow_reboot="With --yes: accept that other guests may be rebooted."
)
def abort(session: Session, given: ChangeOptions, vm: str) -> int:
    """End the migration of VM. Its guest keeps running where it is, and is not restarted.

    Works no matter who started the migration. Also recovers a VM that is blocked after a failed
    migration. Shows the steps and asks first. If the guest of another migrating VM might be
    restarted, you confirm that separately.
    """
    run(_abort(*given.connect(session, "abort"), vm, given))
    return 0


async def _abort(
    backend: Backend, printer: ProgressPrinter, vm_id: str, given: ChangeOptions
) -> None:
    async with backend:
        named_vm(backend, vm_id)
        journal = Journal.default()
        spared = await finish_interrupted(
            backend, journal, printer, yes=given.yes, dry_run=given.dry_run, except_moves_of=vm_id
        )
        try:
            vm = named_vm(backend, vm_id)
            way = RescueMode.RECOVER if vm.state is VMState.BLOCKED else RescueMode.ABORT
            way = effective_mode(journal, backend.cluster, vm, way)
            if reason := objection(backend, vm, way):
                raise Refused(reason, where=vm_id, fix="nothing was changed")
            migration = backend.cluster.migration(vm_id)
            others = endangered(backend.cluster, vm_id)
            stopped = await also_stopped(backend, vm, way)
            planned = steps(backend.cluster, vm, way)
            _show(vm, migration, planned, others, err=given.err)
            for text in (*_stopped(vm_id, stopped), *limits_of(backend.cluster, stopped)):
                say(f"  warning: {text}", Tone.WARNING, err=given.err)
            printer.print_json(
                "plan",
                {
                    "vm": vm_id,
                    "way": way.value,
                    "source": migration.source if migration else vm.node,
                    "target": migration.target if migration else None,
                    "endangered": list(others),
                    "stopped": list(stopped),
                    "commands": list(map(command_document, planned)),
                },
            )

            if given.dry_run:
                return

            async def confirm_and_abort(report: ProgressCallback) -> None:
                question = f"{_WHAT[way]} {vm_id}?"
                await given.consent(vm_id, (*others, *stopped), question)
                await rescue(backend, vm_id, way, journal, report, confirmed=stopped)

            subject = vm_subject(backend, vm_id)
            await run_workflow(printer, subject, confirm_and_abort, partial(_left_behind, vm_id))
            for entry in spared:
                entry.close("aborted")
        finally:
            for entry in spared:
                entry.release()


_WHAT = {
    RescueMode.ABORT: "Abort the migration of",
    RescueMode.CUT: "Abort the migration of",
    RescueMode.RECOVER: "Recover",
}


def _show(
    vm: VM,
    migration: Migration | None,
    planned: Sequence[plan.Command],
    others: tuple[str, ...],
    *,
    err: bool,
) -> None:
    if migration is not None:
        where = f"{migration.source} → {migration.target or '?'}"
        say(f"{vm.id} {where}: {progress_words(migration)}", Tone.STRONG, err=err)
    else:
        say(standing_text(vm), Tone.STRONG, err=err)
    for number, step in enumerate(planned, start=1):
        say(f"  {number}. {step.purpose}", err=err)
        place = f" (on {step.node})" if step.node else ""
        say(f"     $ {step}{place}", Tone.QUIET, err=err)
    for other in others:
        words = "is migrating to a node where it ran before: this may restart its guest"
        say(f"  warning: {other} {words}", Tone.WARNING, err=err)


def _stopped(vm: str, others: Sequence[str]) -> Iterator[str]:
    for other in others:
        yield f"{other} is stopped as well: its placement depends on {vm}"


def _left_behind(vm: str, last: Progress | None) -> str:
    if last is None:
        return "interrupted: nothing was changed"
    return (
        f"interrupted: {vm} may still be in maintenance mode, where Pacemaker leaves it alone. "
        "vmferry finishes this the next time you open the board or run a command that changes "
        "this cluster"
    )
