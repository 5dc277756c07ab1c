"""`vmferry maintenance`: have Pacemaker leave a VM, a node or the whole cluster alone."""

from __future__ import annotations

import click

from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.names import find_vm_or_node
from backends.operations.workflows.change.commands import plan_change
from tui.cli.completion import lists_of_vms
from tui.cli.options import Command
from tui.cli.runner.change import run_change, takes_consent
from tui.cli.runner.options import ChangeOptions
from tui.cli.session import Session

WHOLE = "cluster"
_KINDS = {
    "vm": (ChangeKind.MAINTENANCE, ChangeKind.END_MAINTENANCE),
    "node": (ChangeKind.NODE_MAINTENANCE, ChangeKind.END_NODE_MAINTENANCE),
    WHOLE: (ChangeKind.CLUSTER_MAINTENANCE, ChangeKind.END_CLUSTER_MAINTENANCE),
}


@click.command(
    cls=Command,
    examples={
        "vmferry maintenance web1": "Have Pacemaker leave web1 alone",
        "vmferry maintenance alpha --end": "Have Pacemaker monitor alpha again",
        "vmferry maintenance cluster": "Have Pacemaker leave everything alone",
    },
)
@click.argument("name", metavar="NAME[,NAME...]", shell_complete=lists_of_vms("nodes"))
@click.option("--end", is_flag=True, help="End maintenance mode.")
@takes_consent
def maintenance(session: Session, given: ChangeOptions, name: str, end: bool) -> int:
    """Put NAME into maintenance mode. NAME is a VM, another resource, a node, or the word `cluster`
    for the whole cluster.

    Pacemaker then does not monitor, start, stop or move the affected resources. All guests keep
    running. To move the VMs off a node, use `vmferry evacuate` instead.

    vmferry shows what Pacemaker would do, and asks for confirmation.
    """

    def choose(cluster: Cluster, name: str) -> Change | str:
        if cluster.vm(name) is not None:
            return plan_change(cluster, _KINDS["vm"][end], name)
        if name == WHOLE and cluster.node(name) is None:
            return plan_change(cluster, _KINDS[WHOLE][end])
        kind = "vm" if cluster.node(name) is None and cluster.resource(name) else "node"
        return plan_change(cluster, _KINDS[kind][end], name)

    return run_change(session, given, "maintenance", name, choose, _find_subject)


def _find_subject(cluster: Cluster, typed: str) -> str:
    if typed == WHOLE or cluster.resource(typed) is not None:
        return typed
    return find_vm_or_node(cluster, typed)
