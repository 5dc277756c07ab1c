"""`vmferry fix`: make a VM fit to migrate."""

from __future__ import annotations

from functools import partial

import click

from backends.guest import name_at
from backends.model.errors import WorkflowFailed
from backends.model.names import find_vm
from backends.operations.fixes.fit import propose_fit
from tui.cli.completion import names_of
from tui.cli.formats.proposal import actions_document
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_harmless_options
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import vm_subject
from tui.cli.session import Session


@click.command(
    cls=Command,
    short_help="Make a VM fit to migrate live, without a restart.",
    examples={
        "vmferry fix web1 --dry-run": "Show what web1 lacks",
        "vmferry fix web1": "Set it; asks first",
    },
)
@click.argument("vm", shell_complete=names_of("vms"))
@click.option(
    "--as-running",
    is_flag=True,
    help="Add all that the config file lacks of the guest, even if that undoes an edit.",
)
@takes_harmless_options
def fix(session: Session, given: ChangeOptions, vm: str, *, as_running: bool) -> int:
    """Set what VM lacks in the cluster's configuration to migrate live.

    That is allow-migrate, a transport that is seen to work, timeouts, and constraints on its
    storage. Nothing is restarted, and undo takes it back.

    If the guest has got disks or devices while it ran, fix also adds them to its config file on all
    nodes. It shows the difference, keeps the old file, and undoes no edit. Other work on the nodes
    is only named.
    """
    return invoke(session, given, "fix", partial(_fix, vm, as_running=as_running))


async def _fix(typed: str, cli: Invocation, *, as_running: bool) -> None:
    vm = find_vm(cli.backend.cluster, await name_at(cli.backend, typed)).id
    await cli.prepare()
    proposal = await propose_fit(cli.context, vm, as_running=as_running)
    plan, subject = proposal.plan, vm_subject(cli.backend, vm)
    if not (plan.intent.edits or plan.obstacle or plan.update.commands or plan.update.obstacle):
        for remark in plan.remaining:
            cli.printer.print_text(remark.text)
        text = f"the configuration of {vm} needs no fix"
        if plan.update.kept:
            text += ", if its file differs from the guest on purpose"
        cli.report_needless(subject, text)
        return

    def require_fit() -> None:
        if plan.obstacle or plan.update.obstacle:
            raise WorkflowFailed(
                f"{vm} is not fit yet",
                fix=f"resolve the problems above, then rerun `vmferry fix {vm}`",
            )

    remaining = [each.text for each in plan.remaining]
    document = {
        "vm": vm,
        "obstacle": plan.obstacle,
        "remaining": remaining,
        "diff": list(plan.update.diff),
    }
    await cli.offer(
        proposal, document | actions_document(proposal), subject, require_complete=require_fit
    )
