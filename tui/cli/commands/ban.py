"""`vmferry ban`: keep a VM from a node, for a while or until the ban is lifted."""

from __future__ import annotations

import click

from backends.model.change import ChangeKind
from backends.model.durations import duration_s
from backends.operations.workflows.change.commands import plan_change
from tui.cli.completion import names_of
from tui.cli.options import Command
from tui.cli.runner.change import run_change, takes_consent
from tui.cli.runner.lists import VMS
from tui.cli.runner.options import ChangeOptions
from tui.cli.session import Session


@click.command(
    cls=Command,
    examples={
        "vmferry ban web1 alpha --for 2h": "Keep web1 off alpha for two hours",
        "vmferry ban web1 alpha --lift": "Allow web1 to run on alpha again",
    },
)
@VMS
@click.argument("node", shell_complete=names_of("nodes"))
@click.option(
    "--for", "lifetime", metavar="TIME", help="How long the ban lasts, such as 90m, 2h or 1d."
)
@click.option("--lift", is_flag=True, help="Remove the ban.")
@takes_consent
def ban(
    session: Session, given: ChangeOptions, vm: str, node: str, lifetime: str | None, lift: bool
) -> int:
    """Ban VM from NODE. If the VM is running there, Pacemaker moves it immediately, live where
    possible.

    Without --for, the ban stays until you remove it with --lift.

    vmferry shows where the VM would go, and asks for confirmation.
    """
    kind = ChangeKind.LIFT_BAN if lift else ChangeKind.BAN
    limit = duration_s(lifetime) if lifetime is not None else None
    return run_change(
        session,
        given,
        "ban",
        vm,
        lambda cluster, name: plan_change(cluster, kind, name, node, limit),
    )
