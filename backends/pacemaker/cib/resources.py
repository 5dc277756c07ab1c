"""The resources that run no VM: their configuration, and their state as crm_mon shows it. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.status import Resource as Instance
from backends.pacemaker.xml import truth

_KINDS = {
    "primitive": ResourceKind.PRIMITIVE,
    "group": ResourceKind.GROUP,
    "clone": ResourceKind.CLONE,
    "master": ResourceKind.CLONE,
    "bundle": ResourceKind.BUNDLE,
}
_CONTAINER = re.compile(r"(.+)-(?:docker|podman|rkt)-\d+")
"""The ids that Pacemaker gives to the containers of a bundle."""


def configured_resources(configured: ResolvedConfig, vms: Collection[str]) -> Iterator[Resource]:
    """All resources but these VMs, without their state, in the order of the CIB."""
    for top in configured.root.iterfind("configuration/resources/*"):
        for element in top.iter(*_KINDS):
            if element.get("id") in vms:
                continue
            resource = configured.primitive(element)
            own = resource.own_meta()
            above = resource.parents
            yield Resource(
                id=resource.id,
                kind=_KINDS[element.tag],
                agent=resource.agent,
                parent=above[0].get("id") if above else None,
                maintenance=truth(resource.meta().get("maintenance")) is True,
                own_maintenance=own.get("maintenance"),
                own_managed=own.get("is-managed"),
                own_target_role=own.get("target-role"),
            )


def with_state(
    configured: Sequence[Resource], instances: Iterable[Instance], vms: Collection[str]
) -> Iterator[Resource]:
    """The same resources with their state, then those that are no longer configured. The instances
    of a clone become one resource."""
    found: dict[str, list[Instance]] = defaultdict(list)
    for instance in instances:
        name = instance.id.partition(":")[0]
        if name not in vms:
            container = _CONTAINER.fullmatch(name)
            found[container[1] if container is not None else name].append(instance)
    for resource in configured:
        yield _with_state(resource, found.pop(resource.id, ()))
    for name, left in found.items():
        if any(each.orphan and each.nodes for each in left):
            yield _with_state(Resource(name, agent=left[0].agent, orphan=True), left)


def _with_state(resource: Resource, instances: Sequence[Instance]) -> Resource:
    if not instances:
        return resource
    return replace(
        resource,
        roles=tuple((node, each.role) for each in instances for node in each.nodes),
        pending=next((each.pending for each in instances if each.pending), None),
        managed=all(each.managed for each in instances),
        failed=any(each.failed for each in instances),
        blocked=any(each.blocked for each in instances),
    )
