"""Commands that delete a resource's operation history or failures, so that it is probed again."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command


def clear_node_history(vm: str, node: str) -> Command:
    """Delete the VM's operation history on a node where it does not run, and probe it there.

    If the configuration changes during the memory copy, Pacemaker 2.1.5 mistakes the `migrate_from`
    of an earlier migration to that node for the current one. It then stops the guest and starts it
    again.
    """
    return Command(
        ("crm_resource", "--refresh", "--resource", vm, "--node", node, "--force"),
        f"clear the operation history and the failures of {vm} on {node}",
        meaning=Meaning(Verb.REFRESH, (vm,), node),
    )


def delete_histories(vms: Sequence[str], node: str) -> Command:
    """Like `clear_node_history`, for several VMs that have left the node without a failure, or for
    a node where Pacemaker has stopped. Pacemaker probes whatever has no history."""
    names = " or ".join(f"@id='{vm}'" for vm in vms)
    path = f"/cib/status/node_state[@uname='{node}']/lrm/lrm_resources/lrm_resource[{names}]"
    return Command(
        ("cibadmin", "--delete-all", "--force", "--xpath", path),
        f"clear the operation history of {', '.join(vms)} on {node}",
        meaning=Meaning(Verb.REFRESH, tuple(vms), node),
    )


def reprobe(vm: str, node: str | None = None) -> Command:
    """Delete the VM's operation history, and probe it again. A VM has to be in maintenance.

    `--cleanup` deletes the history only where something failed. What it leaves of an earlier
    migration to this node then looks like a migration that never arrived, and the scheduler plans a
    restart (2.1.5). `--force` leaves out the rest of a group, which is not in maintenance. Without
    a node, this covers all nodes, and waits forever for one whose Pacemaker has stopped while its
    corosync runs.
    """
    where = () if node is None else ("--node", node)
    return Command(
        ("crm_resource", "--refresh", "--resource", vm, *where, "--force"),
        f"clear the operation history of {vm}, and probe where it is running"
        + (f" (only {node})" if node else ""),
        meaning=Meaning(Verb.REFRESH, (vm,), node),
    )


def cleanup(resource: str, node: str) -> Command:
    """Delete the failures of a resource on a node. Never use it for a VM that is not in
    maintenance, or for another member of its group."""
    return Command(
        ("crm_resource", "--cleanup", "--resource", resource, "--node", node),
        f"clean up the failures of {resource} on {node}",
        meaning=Meaning(Verb.CLEAN_UP, (resource,), node),
    )
