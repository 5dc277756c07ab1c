"""`vmferry clear`: remove the constraints that a move left on a VM."""

from __future__ import annotations

from functools import partial

import click

from backends.guest import identify_vm
from backends.operations.core.steps import require_vm
from backends.operations.move.clear import propose_clear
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
    """Remove the constraints that moves have left on VM.

    Shows the constraints and what Pacemaker would do without them, and asks first.
    """
    return invoke(session, given, "clear", partial(_clear, vm))


async def _clear(typed: str, cli: Invocation) -> None:
    name = await identify_vm(cli.backend, typed)
    await cli.prepare()
    vm, subject = require_vm(cli.backend.cluster, name), vm_subject(cli.backend, name)
    if not vm.constraints:
        cli.report_needless(subject, f"no move has left a constraint on {name}")
        return
    proposal = await propose_clear(cli.context, name)
    document = {"vm": name, "constraints": list(map(constraint_document, vm.constraints))}
    await cli.offer(proposal, document | actions_document(proposal), subject)
