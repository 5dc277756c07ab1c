"""Commands that tell Pacemaker about storage. They need neither crm nor pcs. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from lxml import etree

from backends.doctor.resources import Resource
from backends.model.commands.cib_commands import create_element
from backends.model.findings import Fix
from backends.model.plan import Command

EMPTY_FIRST = Fix(("# one node at a time, after moving all guests off it",))
FOR_ALL_LOCKS = Fix(("# on every node in turn; a guest is locked from its next move or start",))


def _anchor(provider: Resource) -> str:
    """Return the id to depend on. That of a group would add its later members, such as a VM."""
    return provider.clone or provider.id


def order(dependent: Resource, provider: Resource) -> Command:
    """Return the command that starts a resource after its provider. It names a VM itself, since
    an order for its group does not delay a migration."""
    then = _anchor(dependent) if dependent.is_vm else dependent.outer_id
    first = _anchor(provider)
    attributes = {"id": f"{then}-after-{first}", "first": first, "then": then}
    if provider.promotable:
        attributes |= {"first-action": "promote", "then-action": "start"}
    return _create(
        "constraints", etree.Element("rsc_order", attributes), f"start {then} after {first}"
    )


def colocate(dependent: Resource, provider: Resource) -> Command:
    one, other = dependent.outer_id, _anchor(provider)
    attributes = {"id": f"{one}-with-{other}", "rsc": one, "with-rsc": other, "score": "INFINITY"}
    if provider.promotable:
        attributes["with-rsc-role"] = "Master"  # the name that every schema accepts
    return _create(
        "constraints",
        etree.Element("rsc_colocation", attributes),
        f"run {one} only where {other} is",
    )


def probe_again(resource: Resource, node: str) -> tuple[str, ...]:
    """Ask why it is not active there. Then make Pacemaker look, and start it."""
    where = shlex.join(("--resource", resource.outer_id, "--node", node))
    return f"crm_resource --why {where}", f"crm_resource --refresh {where}"


def create_clone(resource: Resource, timeout_s: int) -> str:
    """An interleaved clone of this primitive."""
    name = resource.id
    standard, *provider, agent_type = resource.agent.split(":")
    clone = etree.Element("clone", id=resource.outer_id)
    _add_pairs(clone, "meta_attributes", {"interleave": "true"})
    primitive = etree.SubElement(
        clone, "primitive", {"id": name, "class": standard}, type=agent_type
    )
    if provider:
        primitive.set("provider", provider[0])
    if resource.parameters:
        _add_pairs(primitive, "instance_attributes", resource.parameters)
    operations = etree.SubElement(primitive, "operations")
    for action, interval in (("start", "0s"), ("stop", "0s"), ("monitor", "60s")):
        times = {"interval": interval, "timeout": f"{timeout_s}s"}
        etree.SubElement(operations, "op", times, id=f"{name}-{action}", name=action)
    return str(_create("resources", clone, f"create {resource.outer_id}"))


def _add_pairs(parent: etree._Element, tag: str, values: Mapping[str, str]) -> None:
    block = etree.SubElement(parent, tag, id=f"{parent.get('id')}-{tag}")
    for name, value in values.items():
        etree.SubElement(block, "nvpair", id=f"{parent.get('id')}-{name}", name=name, value=value)


def _create(scope: str, element: etree._Element, purpose: str) -> Command:
    return create_element(scope, etree.tostring(element, encoding="unicode"), purpose)
