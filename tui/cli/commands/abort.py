"""`vmferry abort`: end a migration without restarting the guest."""

from __future__ import annotations

from functools import partial

import click

from backends.guest import identify_vm
from backends.model.replace import replace
from backends.operations.core.steps import require_vm
from backends.operations.rescue.proposal import abort_or_recover, propose_rescue
from backends.operations.rescue.recovery import SUPERVISION
from tui.cli.completion import names_of
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.progress import progress_words
from tui.cli.runner.resume import finish_entry
from tui.cli.runner.run import NEXT_START, Invocation, invoke
from tui.cli.runner.subject import vm_subject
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
    return invoke(session, given, "abort", partial(_abort, vm))


async def _abort(typed: str, cli: Invocation) -> None:
    vm = await identify_vm(cli.backend, typed)
    spared = await cli.prepare(aborted=vm)
    try:
        mode = abort_or_recover(require_vm(cli.backend.cluster, vm))
        proposal = await propose_rescue(cli.context, vm, mode)
        plan = proposal.plan
        if migration := cli.backend.cluster.migration(vm):
            progress = f"{vm} {plan.source} → {plan.target or '?'}: {progress_words(migration)}"
            proposal = replace(proposal, forecast=(progress,))
        document = {
            "vm": vm,
            "way": plan.mode.value,
            "source": plan.source,
            "target": plan.target,
            "endangered": plan.endangered,
        }
        message = f"interrupted: {vm} may still be in maintenance mode. {NEXT_START}"
        await cli.offer(
            proposal, document, vm_subject(cli.backend, vm), left_behind=lambda _: message
        )
        for entry in spared:
            if entry.intent.kind == SUPERVISION:
                await finish_entry(cli.backend, entry, cli.printer)
            else:
                entry.close("aborted")
    finally:
        for entry in spared:
            entry.release()
