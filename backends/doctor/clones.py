"""The clones that Pacemaker has stopped on a node on purpose. Pure.

In a standby, Pacemaker stops the node's instance of every clone: mounts, DRBD, lock managers,
perhaps libvirt. It starts them again before a VM arrives. A clone that is banned or disabled counts
only for the VMs that Pacemaker knows to need it, since it may send any other VM there.
"""

from __future__ import annotations

from collections.abc import Iterable

from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.resources import Resource
from backends.model.cluster import VM, Cluster


@cached_per_context
def list_stopped(context: CheckContext) -> dict[str, list[Resource]]:
    """Return the cloned primitives that are stopped on purpose, for each node that has any."""
    clones = [each for each in context.configuration.resources.values() if each.clone]
    found = {node: [c for c in clones if _why_stopped(context, c, node)] for node in context.nodes}
    return {node: stopped for node, stopped in found.items() if stopped}


def why_not_provided(
    context: CheckContext, vm: VM, node: str, providers: Iterable[Resource]
) -> str | None:
    """Return why one of these resources is stopped on a node, if Pacemaker will not run the VM
    there without it."""
    if node in (vm.node, *vm.nodes):
        return None
    stopped = list_stopped(context).get(node, ())
    for clone in providers:
        if clone in stopped and _keeps_away(context, clone, vm, node):
            return _why_stopped(context, clone, node)
    return None


def _keeps_away(context: CheckContext, clone: Resource, vm: VM, node: str) -> bool:
    """Return whether the VM cannot come to the node while the clone is meant to be stopped."""
    if any(_is_in_standby(cluster, node) for cluster in _list_states(context)):
        return True
    dependencies = context.configuration.dependencies
    if _is_disabled(clone):
        return clone.id in dependencies.needed_by(vm.id)
    return clone.id in dependencies.colocated_with(vm.id)


def _why_stopped(context: CheckContext, clone: Resource, node: str) -> str | None:
    """Return why a clone is not active on a node; `None` if it is, or if it should be."""
    for cluster in _list_states(context):
        known = cluster.resource(clone.id)
        if known is not None and node in dict(known.roles):
            continue
        if _is_in_standby(cluster, node):
            return f"{node} is in standby, and Pacemaker has stopped {clone.clone} there"
        if _is_disabled(clone):
            return f"{clone.clone} is disabled"
        if ban := _find_ban(context, clone, node):
            return f"{ban} keeps {clone.clone} off {node}"
    return None


def _list_states(context: CheckContext) -> tuple[Cluster, Cluster]:
    """Return the states before and after the probes. A standby may begin or end in between."""
    return context.cluster, context.sampled or context.cluster


def _is_in_standby(cluster: Cluster, name: str) -> bool:
    """A standby by `on-fail=standby` does not count, because a fault has caused it."""
    node = cluster.node(name)
    return node is not None and node.standby and not node.standby_on_fail


def _is_disabled(clone: Resource) -> bool:
    return clone.meta.get("target-role", "").lower() == "stopped"


def _find_ban(context: CheckContext, clone: Resource, node: str) -> str | None:
    """Return the constraint that keeps a clone, or something that it needs, off a node."""
    configuration = context.configuration
    needed = {clone.id, *configuration.dependencies.colocated_with(clone.id)}
    for each in configuration.restrictions:
        if node in each.banned and not each.promoted and needed.intersection(each.primitives):
            return each.id
    return None
