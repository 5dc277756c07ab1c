"""`vmferry migrate`: move a VM, and follow the migration until it has verifiably ended."""

from __future__ import annotations

from functools import partial

import click

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.errors import Refused
from backends.model.plan import Plan, VerdictKind
from backends.operations.core.preflight import commands_of_move, require_permission
from backends.operations.core.protection import set_on_fail_block as protect_vms
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    wait_until_no_migration,
)
from backends.operations.move.run import migrate as carry_out
from tui.cli.commands.preview import plan_exit_code, plan_with_advice, show_plan
from tui.cli.completion import names_of
from tui.cli.context import run
from tui.cli.exits import ExitCode
from tui.cli.formats.cluster import plan_document
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import named_vm, vm_subject
from tui.cli.session import Session


@click.command(
    cls=Command,
    short_help="Move a VM to a node.",
    examples={
        "vmferry migrate web1 bravo --dry-run": "Show the plan, and change nothing",
        "vmferry migrate web1 bravo": "Move web1 to bravo; asks first",
    },
)
@click.argument("vm", shell_complete=names_of("vms"))
@click.argument("node", shell_complete=names_of("nodes"))
@click.option(
    "--protect",
    is_flag=True,
    help="Set on-fail=block first, so that a failed migration does not reboot the guest.",
)
@click.option(
    "--keep", is_flag=True, help="Keep the constraint of the move, so that VM prefers NODE."
)
@takes_change_options()
def migrate(
    session: Session, given: ChangeOptions, vm: str, node: str, protect: bool, keep: bool
) -> int:
    """Move VM to NODE, and wait until it has arrived.

    Shows the plan and asks first. Ctrl-C detaches; running migrations continue.
    """
    backend, printer = given.connect(session, "migrate")
    return run(_migrate(backend, printer, vm, node, given, protect=protect, keep=keep))


async def _migrate(
    backend: Backend,
    printer: ProgressPrinter,
    vm: str,
    node: str,
    given: ChangeOptions,
    *,
    protect: bool,
    keep: bool,
) -> ExitCode:
    async with backend:
        named_vm(backend, vm)
        journal = Journal.default()
        await finish_interrupted(backend, journal, printer, yes=given.yes, dry_run=given.dry_run)
        plan, advised = await plan_with_advice(backend, vm, node, protect=protect, keep=keep)
        show_plan(advised, err=given.err)
        document = plan_document(advised)
        printer.print_json("plan", {key: document[key] for key in document if key != "schema"})
        if given.dry_run:
            return plan_exit_code(advised)
        workflow = partial(_confirm_and_move, backend, plan, advised, journal, given, protect)
        subject = vm_subject(backend, ", ".join(plan.vms))
        await run_workflow(printer, subject, workflow, partial(_left_behind, plan))
        return ExitCode.DONE


async def _confirm_and_move(
    backend: Backend,
    plan: Plan,
    advised: Plan,
    journal: Journal,
    given: ChangeOptions,
    protect: bool,
    report: ProgressCallback,
) -> None:
    vm = ", ".join(plan.vms)
    if advised.verdict.kind is VerdictKind.REFUSED:
        raise Refused("; ".join(advised.verdict.reasons), where=vm, fix="nothing was changed")
    await given.consent(vm, advised.verdict.reboots, f"Move {vm} to {plan.node}?")
    if protect:
        moving = [found for name in plan.vms if (found := backend.cluster.vm(name)) is not None]
        needed = [c for each in moving for c in commands_of_move(each, plan.node, protect=True)]
        await require_permission(backend, vm, needed, report)
        await wait_until_no_migration(backend)
        await protect_vms(backend, plan.vms, report)
    await carry_out(backend, plan, journal, report, advised.verdict.reboots)


def _left_behind(plan: Plan, last: Progress | None) -> str:
    vm = ", ".join(plan.vms)
    stage = last.stage if last is not None else Stage.PREPARING
    if stage is Stage.PREPARING:
        return f"detached before the move of {vm} was sent; `vmferry status` shows its state"
    if stage in (Stage.CLEARING, Stage.DONE):
        return (
            f"detached: {vm} has arrived; `vmferry clear {vm}` removes the constraint of the move "
            "if it is still there"
        )
    if stage is Stage.MOVING:
        return (
            f"detached while the move of {vm} was being sent: `vmferry status` shows whether it "
            f"moves. When it has ended, `vmferry clear {vm}` removes the constraint of the move; "
            "do not run it earlier"
        )
    return (
        f"detached: Pacemaker continues to move {vm} to {plan.node}, and the constraint of the "
        f"move remains. When {vm} has arrived, the board removes it as soon as it is opened, or "
        f"`vmferry clear {vm}` does; do not run it earlier"
    )
