"""Changes of a VM that concern certain nodes: clean up its failures, ban it, lift a ban. Pure.

They return the change with its commands, or why it is not possible now.
"""

from __future__ import annotations

from backends.analysis.vm_operation_history import failed_migration
from backends.analysis.workflow_preconditions import (
    unprotected,
)
from backends.model import build_commands
from backends.model.change import Change, ChangeKind, Outcome, Step
from backends.model.cluster import LOST, VM, Cluster, ConstraintKind
from backends.model.joined_names import all_of


def plan_cleanup(cluster: Cluster, name: str) -> Change | str:
    """Have Pacemaker forget the failures of a VM or another resource, and look again where it runs.

    A cleanup deletes the history on the node. Until the next probe the scheduler takes a VM that
    runs there for stopped, so the VM is in maintenance meanwhile.
    """
    nodes = dict.fromkeys(each.node for each in cluster.failures if each.resource == name)
    if not nodes:
        return f"no failure of {name} is recorded"
    lost = [node.name for node in cluster.nodes if node.name in nodes and node.state in LOST]
    if lost:
        return f"the failures on {all_of(lost)} stay until Pacemaker runs there again"
    vm = cluster.vm(name)
    if vm is None:
        steps = tuple(
            Step(build_commands.cleanup(name, node), Outcome.PROBED, node) for node in nodes
        )
        return Change(ChangeKind.CLEANUP, steps, vm=name)
    if failed_migration(vm) is not None:
        return f"a migration of {name} has failed: `vmferry abort {name}` recovers it"
    if (unmet := unprotected(cluster, vm)) is not None:
        return str(unmet)
    probes = tuple(Step(build_commands.reprobe(name, node), Outcome.PROBED, node) for node in nodes)
    if vm.maintenance:
        return Change(ChangeKind.CLEANUP, probes, vm=name, node=vm.node or "")
    begin = Step(build_commands.set_maintenance(name), Outcome.IN_MAINTENANCE)
    end = Step(
        build_commands.restore_maintenance(name, vm.own_maintenance), Outcome.OUT_OF_MAINTENANCE
    )
    return Change(ChangeKind.CLEANUP, (begin, *probes, end), vm=name, node=vm.node or "")


def plan_ban(
    cluster: Cluster, vm: VM, node: str | None = None, lifetime: str | None = None
) -> Change | str:
    """Keep a VM from a node; without one from that where it runs. `lifetime`: an ISO 8601 duration,
    after which the ban has no effect."""
    where = node or vm.node
    if where is None:
        return f"{vm.id} is not running: name the node"
    if any(c.kind is ConstraintKind.BAN and c.node == where for c in vm.constraints):
        return f"{vm.id} is already banned from {where}"
    ban = Step(build_commands.ban(vm.id, where, lifetime), Outcome.AWAY, where)
    return Change(ChangeKind.BAN, (ban,), _lifted(vm, where), vm.id, vm.node or "")


def plan_end_of_ban(vm: VM, node: str | None = None) -> Change | str:
    """Remove the ban from a node; without one the only ban."""
    bans = [c for c in vm.constraints if c.kind is ConstraintKind.BAN and node in (None, c.node)]
    if not bans:
        return f"{vm.id} is not banned from {node or 'any node'}"
    if len(bans) > 1 or bans[0].node is None:
        return f"name the node: `vmferry ban {vm.id} NODE --lift`"
    where = bans[0].node
    return Change(ChangeKind.LIFT_BAN, _lifted(vm, where), vm=vm.id, node=vm.node or "")


def _lifted(vm: VM, node: str) -> tuple[Step, ...]:
    """Only the ban itself: `crm_resource --clear` would also remove a preference for the node."""
    command = build_commands.delete_constraint(f"cli-ban-{vm.id}-on-{node}")
    return (Step(command, Outcome.ALLOWED, node),)
