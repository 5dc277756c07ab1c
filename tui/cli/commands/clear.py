"""`vmferry clear`: remove the constraints that a move left on a VM."""

from __future__ import annotations

from collections.abc import Sequence

import click

from backends.analysis.health.leftovers import require_readable
from backends.guest import identify_vm
from backends.model.errors import WorkflowFailed
from backends.model.lists import VMList
from backends.model.text import some_of
from backends.operations.workflows.move.clear import (
    Leftovers,
    find_abandoned,
    propose_clear,
    propose_clears,
    require_no_record,
)
from tui.cli.formats.cluster import constraint_document
from tui.cli.formats.proposal import actions_document
from tui.cli.options import Command
from tui.cli.runner.lists import VMS, invoke_with_list
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.run import Invocation
from tui.cli.runner.subject import vm_subject, vms_subject
from tui.cli.session import Session


@click.command(
    cls=Command,
    examples={
        "vmferry clear web1": "Let Pacemaker place web1 freely again",
    },
)
@VMS
@takes_change_options()
def clear(session: Session, given: ChangeOptions, vm: str) -> int:
    """Remove the constraints that moves and bans have left on VM. After an abandoned operation,
    take back only what that has set: its constraint, on-fail=block, tuning, maintenance mode.

    Shows the constraints and what Pacemaker would do without them, and asks first.
    """
    return invoke_with_list(session, given, "clear", vm, _clear)


async def _clear(listed: VMList, cli: Invocation) -> None:
    if listed.is_single:
        await _clear_one(listed.named[0], cli)
        return
    vms = [await identify_vm(cli.backend, each) for each in listed.names]
    await _clear_several([*dict.fromkeys(vms)], cli)


async def _clear_several(vms: Sequence[str], cli: Invocation) -> None:
    await cli.prepare()
    cluster, subject = cli.backend.cluster, vms_subject(cli.backend, vms)
    constraints = {vm.id: vm.constraints for vm in cluster.vms if vm.id in vms}
    recorded = {name for record in cluster.records for name in (record.resource, record.cause)}
    with_leftovers = [vm for vm in vms if constraints.get(vm) or vm in recorded]
    if not with_leftovers:
        cli.report_needless(subject, f"no move has left a constraint on {some_of(vms)}")
        return
    proposal = await propose_clears(cli.context, with_leftovers)
    cleared = [part.name for part in proposal.plan]

    def require_all() -> None:
        if skipped := [vm for vm in with_leftovers if vm not in cleared]:
            raise WorkflowFailed(f"skipped {some_of(skipped)}", fix="the plan says why")

    removed = [constraint_document(c) for part in proposal.plan for c in part.plan.constraints]
    document = {"vm": None, "constraints": removed, **actions_document(proposal)}
    await cli.offer(proposal, document, subject, require_complete=require_all)


async def _clear_one(typed: str, cli: Invocation) -> None:
    # A resource with a record need not be a VM.
    is_left = any(typed in (r.resource, r.cause) for r in cli.backend.cluster.records)
    name = typed if is_left else await identify_vm(cli.backend, typed)
    await cli.prepare()
    require_readable(cli.backend.cluster, name)
    vm, subject = cli.backend.cluster.vm(name), vm_subject(cli.backend, name)
    constraints = vm.constraints if vm is not None else ()
    if not constraints and not find_abandoned(cli.backend.cluster, name):
        require_no_record(cli.backend.cluster, name)
        cli.report_needless(subject, f"no move has left a constraint on {name}")
        return
    proposal = await propose_clear(cli.context, name)
    if isinstance(proposal.plan, Leftovers):
        constraints = proposal.plan.constraints
    document = {"vm": name, "constraints": list(map(constraint_document, constraints))}
    await cli.offer(proposal, document | actions_document(proposal), subject)
