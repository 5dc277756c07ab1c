"""`vmferry cleanup`: clean up the failures of a VM or another resource."""

from __future__ import annotations

import click

from backends.model.change import ChangeKind
from backends.model.cluster import Cluster
from backends.model.names import find_resource
from backends.operations.workflows.change.commands import plan_change
from tui.cli.completion import lists_of_vms
from tui.cli.options import Command
from tui.cli.runner.change import run_change, takes_consent
from tui.cli.runner.options import ChangeOptions
from tui.cli.session import Session


@click.command(
    cls=Command,
    examples={"vmferry cleanup web1": "Let Pacemaker retry web1 on the nodes where it failed"},
)
@click.argument("name", metavar="NAME[,NAME...]", shell_complete=lists_of_vms())
@takes_consent
def cleanup(session: Session, given: ChangeOptions, name: str) -> int:
    """Clear the failures of NAME, which is a VM or another resource, and have Pacemaker check again
    where it is running.

    A VM is put into maintenance mode during the cleanup, so that its guest is not restarted.

    vmferry shows what Pacemaker would do once the failures are cleared, and asks for confirmation.
    """
    return run_change(
        session,
        given,
        "cleanup",
        name,
        lambda cluster, named: plan_change(cluster, ChangeKind.CLEANUP, named),
        _find_failed,
    )


def _find_failed(cluster: Cluster, typed: str) -> str:
    """Pacemaker may still have failures of a resource that has been deleted."""
    if any(each.resource == typed for each in cluster.failures):
        return typed
    return find_resource(cluster, typed)
