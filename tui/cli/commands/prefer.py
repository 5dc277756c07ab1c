"""`vmferry prefer`: keep a VM on a node, for a while or until the preference is lifted."""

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
        "vmferry prefer web1 bravo --for 2h": "Keep web1 on bravo for two hours, if possible",
        "vmferry prefer web1 bravo --lift": "Let Pacemaker place web1 freely again",
    },
)
@VMS
@click.argument("node", shell_complete=names_of("nodes"))
@click.option(
    "--for",
    "lifetime",
    metavar="TIME",
    help="How long the preference lasts, such as 90m, 2h or 1d.",
)
@click.option("--lift", is_flag=True, help="Remove the preference.")
@takes_consent
def prefer(
    session: Session, given: ChangeOptions, vm: str, node: str, lifetime: str | None, lift: bool
) -> int:
    """Make VM prefer NODE. If the VM is running elsewhere, Pacemaker moves it immediately, live
    where possible.

    If NODE fails, the VM is started on another node, and returns when NODE is back. Without --for,
    the preference stays until you remove it with --lift.

    vmferry shows what Pacemaker would do, and asks for confirmation.
    """
    kind = ChangeKind.LIFT_PREFERENCE if lift else ChangeKind.PREFER
    limit = duration_s(lifetime) if lifetime is not None else None
    return run_change(
        session,
        given,
        "prefer",
        vm,
        lambda cluster, name: plan_change(cluster, kind, name, node, limit),
    )
