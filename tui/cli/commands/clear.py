"""`vmferry clear`: remove the constraints that a move left on a VM."""

from __future__ import annotations

from functools import partial

import click

from backends.analysis.health.leftovers import require_readable
from backends.guest import identify_vm
from backends.operations.move.clear import find_abandoned, propose_clear, require_no_record
from tui.cli.completion import names_of
from tui.cli.formats.cluster import constraint_document
from tui.cli.formats.proposal import actions_document
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import vm_subject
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
    """Remove the constraints that moves have left on VM, and take back what an abandoned operation
    has set for it: on-fail=block, tuning, maintenance mode.

    Shows the constraints and what Pacemaker would do without them, and asks first.
    """
    return invoke(session, given, "clear", partial(_clear, vm))


async def _clear(typed: str, cli: Invocation) -> None:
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
    document = {"vm": name, "constraints": list(map(constraint_document, constraints))}
    await cli.offer(proposal, document | actions_document(proposal), subject)
