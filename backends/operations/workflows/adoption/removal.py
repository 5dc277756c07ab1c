"""Deletes a resource, and leaves its guest alone.

Pacemaker stops a deleted resource that its history shows as active. So it is first told to leave
the VM alone and not to probe for it, and then to forget it. Unlike `stop-orphan-resources=false`,
that concerns no other resource, and has a record.
"""

from __future__ import annotations

from functools import partial

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.model.cluster import LOST, Cluster
from backends.model.commands import (
    constraint_commands,
    edit_marks,
    history_commands,
    resource_commands,
)
from backends.model.errors import Refused, WorkflowFailed
from backends.model.plan import Command
from backends.operations.progress import Stage
from backends.operations.sending.old_histories import PROBED_WITHIN_S
from backends.operations.sending.run import Run
from backends.pacemaker.cib.references import Removal, plan_removal


async def read_removal(backend: Backend, name: str) -> Removal:
    """Read the CIB, and return the edits that remove this resource. Raises `Refused`."""
    return await run_in_thread(plan_removal, await backend.configuration(), name)


def list_detachments(name: str, removal: Removal) -> tuple[Command, ...]:
    """Return the CIB write that prepares a resource's deletion: it sets maintenance mode, turns
    probes off, and removes references to it. `is-managed=false` prevents a second start if somebody
    ends the maintenance mode."""
    unmanage = edit_marks.for_now(resource_commands.set_meta(name, "is-managed", "false"), name)
    edits = (
        resource_commands.hold(name, name, expires=False),
        unmanage,
        constraint_commands.end_probes(name),
        *removal.detachments,
    )
    return edit_marks.together("detach", edits)


def list_forgetting(cluster: Cluster, name: str) -> list[Command]:
    """Return the commands that delete the VM's operation history, on its own node last."""
    if (vm := cluster.vm(name)) is None:
        return []
    known = {*vm.nodes, *(operation.node for operation in vm.history)}
    nodes = (n.name for n in cluster.nodes if n.name in known and n.state not in LOST)
    return [
        history_commands.clear_node_history(name, n)
        for n in sorted(nodes, key=lambda node: node in vm.nodes)
    ]


async def finish_removal(run: Run, name: str) -> None:
    """Delete the operation history of a VM that Pacemaker no longer manages or probes, and then its
    resource. Raises `VmferryError`."""

    async def require_left_alone() -> None:
        """Raise `Refused` if Pacemaker manages the VM again."""
        if (vm := run.cluster.vm(name)) is not None and vm.managed and not vm.maintenance:
            raise Refused(f"someone has put {name} back under Pacemaker's control")

    async def require_forgotten() -> None:
        """Raise `WorkflowFailed` if Pacemaker still has an operation history of the VM."""
        if not _is_forgotten(name, run.cluster):
            raise WorkflowFailed(
                f"Pacemaker still has {name} in its resource history, and would stop its guest"
            )

    # A transition from before the first write may still bring a result.
    await run.until(lambda now: not now.busy_resources, within_s=PROBED_WITHIN_S, idle=True)
    for command in list_forgetting(run.cluster, name):
        # If it was a migration, that never ends in maintenance mode, though its copy has.
        is_stuck = [each.vm for each in run.cluster.migrations] == [name]
        send = run.during_copy if is_stuck else run.change
        await send(command, Stage.RELEASING, check=require_left_alone)
    await run.until(partial(_is_forgotten, name), within_s=PROBED_WITHIN_S, idle=True)
    removal = await read_removal(run.backend, name)

    def list_deletions(cluster: Cluster) -> tuple[Command, ...]:
        """Return the write that deletes the resource, with any constraints that it has got
        since."""
        vm = cluster.vm(name)
        late = (
            constraint_commands.delete_constraint(each.id)
            for each in (vm.constraints if vm else ())
        )
        return edit_marks.together("delete", (*removal.detachments, *late, *removal.deletions))

    await run.change(list_deletions, Stage.RELEASING, check=require_forgotten)


def _is_forgotten(name: str, cluster: Cluster) -> bool:
    """Return whether Pacemaker sees the VM as active nowhere, and no online node has an operation
    history of it."""
    vm = cluster.vm(name)
    return vm is None or not (vm.nodes or list_forgetting(cluster, name))
