"""`vmferry migrate`: move a VM, and follow the migration until it has verifiably ended."""

from __future__ import annotations

from functools import partial

import click

from backends.model.names import find_vm
from backends.operations.core.steps import (
    Progress,
    Stage,
)
from backends.operations.move.proposal import MoveOptions, propose_move
from tui.cli.completion import names_of
from tui.cli.formats.proposal import move_document
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import vm_subject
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
    help="Keep on-fail=block afterwards, so that no failed migration ever reboots the guest.",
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
    options = MoveOptions(protect, keep)
    return invoke(session, given, "migrate", partial(_migrate, vm, node, options))


async def _migrate(typed: str, node: str, options: MoveOptions, cli: Invocation) -> None:
    vm = find_vm(cli.backend.cluster, typed).id
    await cli.prepare()
    proposal = await propose_move(cli.context, [vm], node, options)
    subject, left_behind = vm_subject(cli.backend, vm), partial(_left_behind, vm, node)
    await cli.offer(proposal, move_document(proposal), subject, left_behind=left_behind)


def _left_behind(vm: str, node: str, last: Progress) -> str:
    stage = last.stage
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
        f"detached: Pacemaker continues to move {vm} to {node}, and the constraint of the "
        f"move remains. When {vm} has arrived, the board removes it as soon as it is opened, or "
        f"`vmferry clear {vm}` does; do not run it earlier"
    )
