"""`vmferry move`: `migrate` in the board's words, for any number of VMs."""

from __future__ import annotations

from functools import partial

import click

from backends.operations.workflows.move.proposal import MoveOptions
from tui.cli.commands.migrate import KEEP, PROTECT, move_vms
from tui.cli.completion import lists_of_vms
from tui.cli.context import takes_session
from tui.cli.options import SEVERAL, Command
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.run import invoke
from tui.cli.session import Session


def _require_vms(
    _ctx: click.Context, _param: click.Parameter, vms: tuple[str, ...]
) -> tuple[str, ...]:
    """click takes a lone word for the NODE, but the operator has meant a VM."""
    if not vms:
        raise click.UsageError("Missing argument: name a VM, and then the NODE to move it to.")
    return vms


@click.command(
    cls=Command,
    examples={
        "vmferry move web1 bravo": "Move web1 to bravo, after confirmation",
        "vmferry move web1,dns1 bravo --host alpha": "Move both VMs, in alpha's cluster",
        "vmferry move tag:web bravo --dry-run": "Show what moving all VMs with that tag would do",
    },
)
@click.argument(
    "vms", metavar=SEVERAL, nargs=-1, callback=_require_vms, shell_complete=lists_of_vms("nodes")
)
@click.argument("node", shell_complete=lists_of_vms("nodes"))
@PROTECT
@KEEP
@takes_change_options(hosts=takes_session)
def move(
    session: Session,
    given: ChangeOptions,
    vms: tuple[str, ...],
    node: str,
    protect: bool,
    keep: bool,
) -> int:
    """Move each VM to NODE, and wait until all of them have arrived.

    vmferry shows the plan and asks for confirmation. After Ctrl-C, it starts nothing new, and waits
    for running migrations. A second Ctrl-C leaves them unsupervised.

    Use --host or -c to select the cluster.
    """
    return invoke(session, given, "move", partial(move_vms, vms, node, MoveOptions(protect, keep)))
