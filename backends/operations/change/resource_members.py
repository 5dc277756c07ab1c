"""What a group, a clone or a bundle contains, and where that is active. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from backends.model.cluster import VM, Cluster
from backends.model.resources import Resource, ResourceKind


def members(cluster: Cluster, name: str) -> Iterator[Resource | VM]:
    """Everything within this resource, at any depth."""
    yield from (vm for vm in cluster.vms if vm.group == name)
    for resource in cluster.resources:
        if resource.parent == name:
            yield resource
            yield from members(cluster, resource.id)


def with_members(cluster: Cluster, name: str) -> set[str]:
    """The ids of the resource and of everything within it."""
    return {name, *(each.id for each in members(cluster, name))}


def are_active(cluster: Cluster, resource: Resource) -> Iterator[bool]:
    """Whether the resource is active on any node; for a group or clone, whether each member is."""
    for each in (resource, *members(cluster, resource.id)):
        if isinstance(each, VM):
            yield bool(each.nodes)
        elif each.kind in (ResourceKind.PRIMITIVE, ResourceKind.BUNDLE):
            yield bool(each.roles)
