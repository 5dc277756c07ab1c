"""What differs for a Pacemaker Remote node. Pure.

It has no vote, and is online only while a member runs its connection: the resource of the same
name. Each member tries to connect once. If none succeeds, Pacemaker fences the node, and leaves it
offline until the failures are cleared. So the connection is disabled while the node boots in a
running cluster. A new cluster fences a node whose connection it may not start, so a shutdown leaves
the connection enabled.
"""

from __future__ import annotations

from backends.model.cluster import Cluster, Failure
from backends.model.resources import Resource

SERVICE = "pacemaker_remote"


def find_connection(cluster: Cluster, name: str) -> Resource | None:
    """Return the connection to this node, if it is a remote node."""
    resource = cluster.resource(name)
    return resource if resource is not None and resource.is_connection else None


def is_connection_disabled(cluster: Cluster, name: str) -> bool:
    connection = find_connection(cluster, name)
    return connection is not None and connection.is_disabled


def list_failed_connects(cluster: Cluster, name: str) -> list[Failure]:
    """Return the failed starts of the connection to this node, which keep members from trying."""
    if find_connection(cluster, name) is None:
        return []
    return [each for each in cluster.failures if (each.resource, each.task) == (name, "start")]


def name_daemon(cluster: Cluster, name: str) -> str:
    """Return what has to run on a node for it to be online."""
    return "Pacemaker Remote" if find_connection(cluster, name) else "Pacemaker"
