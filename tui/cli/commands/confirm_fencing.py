"""`vmferry confirm-fencing`: confirm by hand that a node was fenced."""

from __future__ import annotations

import click

from backends.model.change import ChangeKind
from backends.operations.workflows.change.commands import plan_change
from tui.cli.completion import names_of
from tui.cli.options import Command
from tui.cli.runner.change import run_change, takes_consent
from tui.cli.runner.options import ChangeOptions
from tui.cli.session import Session


@click.command(
    "confirm-fencing",
    cls=Command,
    examples={"vmferry confirm-fencing alpha": "Confirm that alpha is off, so that its VMs start"},
)
@click.argument("node", shell_complete=names_of("nodes"))
@click.option(
    "--powered-off",
    is_flag=True,
    help="With --yes: confirm that you have checked that NODE is off.",
)
@takes_consent
def confirm_fencing(session: Session, given: ChangeOptions, node: str, powered_off: bool) -> int:
    """Tell Pacemaker that NODE is powered off, after fencing it has failed.

    Check the machine first. Pacemaker will start the VMs of NODE on other nodes. If NODE is in fact
    still running, each of these VMs will run twice and corrupt its disks.

    vmferry shows what would be started, and asks you to type the node's name.
    """
    if given.yes and not powered_off:
        raise click.UsageError("first make sure that the machine is off, then add --powered-off")
    return run_change(
        session,
        given,
        "confirm-fencing",
        node,
        lambda cluster, _name: plan_change(cluster, ChangeKind.CONFIRM_FENCING, node),
        find=lambda _cluster, name: name,  # The plan checks that it is a node.
    )
