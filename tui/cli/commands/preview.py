"""`vmferry preview`: what Pacemaker would do."""

from __future__ import annotations

import click

from backends.guest import identify_vm
from backends.journal.store import Journal
from backends.operations.planning.proposal import Context
from backends.operations.workflows.move.proposal import MoveProposal, propose_move
from tui.cli.completion import names_of
from tui.cli.context import run, takes_hosts
from tui.cli.exits import ExitCode
from tui.cli.formats.proposal import move_document, show_proposal
from tui.cli.options import Command
from tui.cli.output import emit
from tui.cli.runner.options import VERBOSE
from tui.cli.session import Session


@click.command(
    cls=Command,
    examples={
        "vmferry preview web1 bravo": "Show whether web1 would move without a reboot",
    },
)
@click.argument("vm", shell_complete=names_of("vms"))
@click.argument("node", shell_complete=names_of("nodes"))
@click.option("--json", "as_json", is_flag=True, help="Print the result as one JSON document.")
@VERBOSE
@takes_hosts
def preview(session: Session, vm: str, node: str, as_json: bool, verbose: bool) -> int:
    """Show what moving VM to NODE would do. Nothing is changed.

    The cluster's own scheduler predicts the result, and the checks of `vmferry doctor` show whether
    the migration can work.
    """
    target = session.prepare()
    context = Context(session.connect(target), Journal.default(), policy=target.policy)
    proposal = run(_preview(context, vm, node))
    if as_json:
        emit(move_document(proposal))
    else:
        show_proposal(proposal, verbose=verbose)
    return ExitCode.REFUSED if proposal.refusal else ExitCode.DONE


async def _preview(context: Context, typed: str, node: str) -> MoveProposal:
    async with context.backend as backend:
        await backend.with_domains()
        await backend.settled()
        return await propose_move(context, [await identify_vm(backend, typed)], node)
