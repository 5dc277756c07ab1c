"""`vmferry cleanup`: clean up the failures of a VM or another resource."""

from __future__ import annotations

import click

from backends.model.change import ChangeKind
from backends.operations.workflows.change.commands import plan_change
from tui.cli.completion import lists_of_vms
from tui.cli.options import Command
from tui.cli.runner.change import run_change, takes_consent
from tui.cli.runner.options import ChangeOptions
from tui.cli.session import Session


@click.command(
    cls=Command,
    examples={"vmferry cleanup web1": "Let Pacemaker try web1 again where it has failed"},
)
@click.argument("name", metavar="NAME[,NAME...]", shell_complete=lists_of_vms())
@takes_consent
def cleanup(session: Session, given: ChangeOptions, name: str) -> int:
    """Have Pacemaker forget the failures of NAME, a VM or another resource, and check again where
    it runs.

    A VM is put into maintenance mode for this, so its guest is not restarted. Shows what
    Pacemaker would do without the failures, and asks first.
    """
    return run_change(
        session,
        given,
        "cleanup",
        name,
        lambda cluster, named: plan_change(cluster, ChangeKind.CLEANUP, named),
    )
