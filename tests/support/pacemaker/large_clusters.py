"""Clusters of any size at rest, as CIBs."""

from __future__ import annotations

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
