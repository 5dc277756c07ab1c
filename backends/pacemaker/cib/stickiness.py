"""A stickiness of INFINITY weighs as much as the constraint of a move, so the VM would stay. A move
lowers it for its own time. A ban would not do: it keeps the guest down if the target fails. Pure.
"""

from __future__ import annotations

from collections.abc import Collection

from lxml import etree

from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.config.resolver import ResolvedConfig, stickiness_of

STICKINESS = "resource-stickiness"
LOWERED = str(INFINITY // 2)
"""Above any usual preference, also of the node on which the VM runs."""


def find_stuck(root: etree._Element, vms: Collection[str]) -> list[etree._Element]:
    """Those of these VMs that have it. Members of a group are left out: it is that of them all."""
    resources = root.iterfind("configuration/resources/primitive") if vms else ()
    doubtful = [each for each in resources if each.get("id") in vms and _may_be_stuck(root, each)]
    if not doubtful:
        return []
    config = ResolvedConfig(root)
    return [each for each in doubtful if stickiness_of(config, config.primitive(each)) >= INFINITY]


def _may_be_stuck(root: etree._Element, primitive: etree._Element) -> bool:
    """Spares most moves the time that it takes to resolve a large configuration."""
    parts = (primitive, *root.iterfind("configuration/rsc_defaults"))
    return "template" in primitive.attrib or any(
        "id-ref" in each.attrib
        or (each.get("name") == STICKINESS and (score_of(each.get("value")) or 0) >= INFINITY)
        for part in parts
        for each in part.iter("meta_attributes", "nvpair")
    )


def lower_stickiness(root: etree._Element, vms: Collection[str]) -> None:
    """In a copy of the CIB, for the scheduler."""
    for primitive in find_stuck(root, vms):
        name = f"vmferry-lowered-{primitive.get('id')}"
        nvset = etree.Element("meta_attributes", id=name, score="INFINITY")
        etree.SubElement(nvset, "nvpair", id=f"{name}-value", name=STICKINESS, value=LOWERED)
        primitive.insert(0, nvset)
