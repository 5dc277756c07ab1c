"""`vmferry abort`: end a migration without restarting the guest."""

from __future__ import annotations

from functools import partial

import click

from backends.analysis.states import standing_text
from backends.guest import identify_vm
from backends.journal.intents import SupervisionIntent
from backends.model.cluster import VM, Cluster, VMState
from backends.model.replace import replace
from backends.operations.planning.proposal import AnyProposal
from backends.operations.states import require_vm
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.move.clear import find_abandoned, propose_clear
from backends.operations.workflows.rescue import (
    Rescue,
    abort_or_recover,
    propose_rescue,
    why_no_rescue,
)
from tui.cli.completion import names_of
from tui.cli.documents.plans import AbortPlan
from tui.cli.formats.migration import progress_words
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.resume import finish_entry
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import vm_subject
from tui.cli.session import Session


@click.command(
    cls=Command,
    examples={
        "vmferry abort web1": "Abort the migration, and keep web1 running where it is",
    },
)
@click.argument("vm", shell_complete=names_of("vms"))
@takes_change_options(
    yes="Do not ask for confirmation.",
    allow_reboot="With --yes: allow other guests to be rebooted.",
)
def abort(session: Session, given: ChangeOptions, vm: str) -> int:
    """Abort the migration of VM. Its guest keeps running where it is, and is not restarted.

    This works no matter who started the migration. The command also recovers a VM that is blocked
    after a failed migration, and reverts the temporary settings that an abandoned operation has
    left on the VM.

    vmferry shows the steps and asks for confirmation. If the guest of another migrating VM might be
    restarted, you must confirm that separately.
    """
    return invoke(session, given, "abort", partial(_abort, vm))


def _is_at_rest(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM is as an abort leaves it, and no operation is about to move it."""
    if cluster.stale_pacemaker() is not None or vm.found_on:
        return False
    if any(r.resource == vm.id and not r.is_left_constraint for r in cluster.records):
        return False
    return vm.state in (VMState.RUNNING, VMState.PAUSED, VMState.STOPPED)


async def _propose_cleanup(cli: Invocation, vm: str) -> AnyProposal | None:
    """Propose to revert what an abandoned operation has left on the VM, if anything."""
    if not (abandoned := find_abandoned(cli.backend.cluster, vm)):
        return None
    proposal = await propose_clear(cli.context, vm)
    # The pin of a recovery is all that keeps the failed migration from beginning again.
    is_needed = proposal.work.actions and all(each.is_left_constraint for each in abandoned)
    return None if is_needed else proposal


async def _abort(typed: str, cli: Invocation) -> None:
    vm = await identify_vm(cli.backend, typed)
    spared = await cli.prepare(aborted=vm)
    try:
        known = require_vm(cli.backend.cluster, vm)
        mode, migration = abort_or_recover(known), cli.backend.cluster.migration(vm)
        is_over = migration is None and why_no_rescue(cli.context, known, mode) is not None
        if is_over and (proposal := await _propose_cleanup(cli, vm)):
            plan = Rescue(RescueMode.RECOVER, known.node, None, ())
        elif is_over and not spared and _is_at_rest(cli.backend.cluster, known):
            why = f"{standing_text(known)}, and is not being migrated"
            cli.report_needless(vm_subject(cli.backend, vm), why)
            return
        else:
            proposal = await propose_rescue(cli.context, vm, mode)
            plan = proposal.plan
        if migration is not None:
            progress = f"{vm} {plan.source} → {plan.target or '?'}: {progress_words(migration)}"
            proposal = replace(proposal, briefing=replace(proposal.briefing, forecast=(progress,)))
        document: AbortPlan = {
            "vm": vm,
            "way": plan.mode,
            "source": plan.source,
            "target": plan.target,
            "endangered": list(plan.endangered),
        }
        await cli.offer(proposal, document, vm_subject(cli.backend, vm))
        for entry in spared:
            if isinstance(entry.intent, SupervisionIntent):
                await finish_entry(cli.backend, entry, cli.printer)
            else:
                entry.close("aborted")
    finally:
        for entry in spared:
            entry.release()
