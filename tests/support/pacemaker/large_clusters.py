"""Clusters of any size at rest, as CIBs."""

from __future__ import annotations

from lxml import etree

from support.pacemaker.cibs import cib, history, nvpairs, op, vm


def nodes(count: int) -> tuple[str, ...]:
    return tuple(f"node{number}" for number in range(1, count + 1))


def vms(count: int) -> tuple[str, ...]:
    return tuple(f"vm{number:04}" for number in range(count))


def at_rest(node_count: int, vm_count: int) -> bytes:
    """Each VM can migrate live, and runs on one of the nodes in turn: `vms(n)[i]` on
    `nodes(m)[i % m]`."""
    names = vms(vm_count)
    return cib(
        "".join(vm(name, {"allow-migrate": "true"}) for name in names),
        nodes=nodes(node_count),
        status="".join(
            history(
                index + 1,
                node,
                **{
                    name: [
                        op(name, "start", 1)
                        if place % node_count == index
                        else op(name, "monitor", 1, rc=7)
                    ]
                    for place, name in enumerate(names)
                },
            )
            for index, node in enumerate(nodes(node_count))
        ),
        rsc_defaults=nvpairs("meta_attributes", "sticky", {"resource-stickiness": "100"}),
    )


def balanced(node_count: int, vm_count: int) -> bytes:
    """With `placement-strategy=balanced`, and nodes that are half full."""
    root = etree.fromstring(at_rest(node_count, vm_count))
    strategy = nvpairs("cluster_property_set", "placing", {"placement-strategy": "balanced"})
    root.find("configuration/crm_config").append(etree.fromstring(strategy))
    for tag, cpus in (("primitive", 1), ("node", 2 * vm_count // node_count)):
        for element in list(root.iter(tag)):
            utilization = nvpairs("utilization", f"size-{element.get('id')}", {"cpu": str(cpus)})
            element.append(etree.fromstring(utilization))
    return etree.tostring(root)


def with_failed_start(node_count: int, vm_count: int) -> bytes:
    """The start of the last VM has just failed, and Pacemaker is about to try another node."""
    name = vms(vm_count)[-1]
    text = at_rest(node_count, vm_count).decode()
    root = etree.fromstring(text.replace(op(name, "start", 1), op(name, "start", 1, rc=1)))
    (state,) = root.xpath("status/node_state[.//@rc-code='1']")
    count = nvpairs("instance_attributes", "failed", {"NAME": "INFINITY"})
    attributes = etree.SubElement(state, "transient_attributes", id=state.get("id"))
    attributes.append(etree.fromstring(count))
    attributes.find(".//nvpair").set("name", f"fail-count-{name}#start_0")
    return etree.tostring(root)
