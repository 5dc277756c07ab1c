"""What a start may do when nobody has asked for it, because a node has booted. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from backends.model.cluster import Cluster
from backends.model.shutdown import START_CLUSTER
from backends.operations.workflows.power.start.readiness import has_quorum
from backends.operations.workflows.reboot.preconditions import list_members

NOT_SHUT_DOWN = "the cluster is not shut down"


def why_needless(cluster: Cluster, own: str | None) -> str | None:
    """Return why a node's boot should not start the cluster automatically, or `None` if it should.
    `own`: the node that has booted, if that is known."""
    marks = cluster.shutdown
    if not marks:
        return NOT_SHUT_DOWN
    if marks.unreadable or has_automatic_resources(cluster):
        return None
    is_planned = any(not each.stamp.is_resumed for each in marks.resources)
    awaited = [each.node for each in marks.nodes if each.stamp.starts_by_itself]
    if is_planned or not awaited:
        return f"{marks}, and stays down until someone runs `{START_CLUSTER}`"
    if own is not None and own not in awaited:
        return f"the automatic start after the last shutdown no longer applies to {own}"
    return None


def has_automatic_resources(cluster: Cluster) -> bool:
    """Return whether the shutdown has marked any resource to start without an operator."""
    return any(each.stamp.starts_by_itself for each in cluster.shutdown.resources)


def list_reserved(cluster: Cluster) -> list[str]:
    """Return the resources of the shutdown that only an operator may start, and not a node's
    boot."""
    return [m.resource for m in cluster.shutdown.resources if not m.stamp.starts_by_itself]


def is_past_waiting(cluster: Cluster) -> bool:
    """Return whether another start has already gone on without the missing nodes."""
    marks = cluster.shutdown
    return has_quorum(cluster) and (marks.stamp.is_resumed or not marks.resources)


def may_join(cluster: Cluster, name: str, boot_ids: Mapping[str, str | None]) -> bool:
    """Return whether a start at boot may start Pacemaker on this node: not if a fencing or an
    operator has taken it out since. One that was outside before the shutdown joins too, because a
    new cluster would fence it, or wait for it for ever."""
    mark, stamp = cluster.shutdown.node(name), cluster.shutdown.stamp
    if mark is not None and not mark.stamp.is_resumed:
        return True
    if not has_automatic_resources(cluster):
        return False
    if stamp.is_resumed:
        # It has rejoined once. Unless all nodes have lost power again, it was fenced or stopped.
        return not has_quorum(cluster) and stamp.boot_id not in boot_ids.values()
    return not _was_fenced(cluster, name)  # The shutdown has not marked it.


def _was_fenced(cluster: Cluster, name: str) -> bool:
    """Return whether the cluster has quorum, and its fencing history names this node."""
    return has_quorum(cluster) and any(each.node == name for each in cluster.fencing)


def are_too_few(cluster: Cluster, silent: Collection[str]) -> bool:
    """Return whether there is no quorum, and most members do not answer. They may have a newer CIB,
    and run the VMs."""
    members = list_members(cluster)
    return not has_quorum(cluster) and 2 * len({*members} & {*silent}) > len(members)
