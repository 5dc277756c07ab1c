"""A stickiness of INFINITY weighs as much as the constraint of a move, so the VM would stay. A move
lowers it for its own time. A ban would not do: it keeps the guest down if the target fails. Pure.
"""

from __future__ import annotations

from collections.abc import Collection

from lxml import etree

from backends.analysis.moves.ties import merge_ties
from backends.pacemaker.cib.dependencies import read_ties
from backends.pacemaker.cib.locations import members_of
from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.config.resolver import ResolvedConfig, stickiness_of

STICKINESS = "resource-stickiness"
_LOWERED = INFINITY // 2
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


def choose_lowered(root: etree._Element, vms: Collection[str]) -> dict[str, str]:
    """Return the lower stickiness of each of these VMs that needs one. VMs that must run on one
    node share it, since Pacemaker adds theirs up."""
    stuck = [each.get("id", "") for each in find_stuck(root, vms)]
    ties = read_ties(root, members_of(root), mandatory=True) if len(stuck) > 1 else ()
    shares = {vm: len(tie) for tie in merge_ties(ties, stuck) for vm in tie}
    return {vm: str(_LOWERED // shares.get(vm, 1)) for vm in stuck}


def lower_stickiness(root: etree._Element, vms: Collection[str]) -> None:
    """In a copy of the CIB, for the scheduler."""
    lowered = choose_lowered(root, vms)
    for primitive in root.iterfind("configuration/resources/primitive") if lowered else ():
        if (value := lowered.get(primitive.get("id", ""))) is None:
            continue
        name = f"vmferry-lowered-{primitive.get('id')}"
        nvset = etree.Element("meta_attributes", id=name, score="INFINITY")
        etree.SubElement(nvset, "nvpair", id=f"{name}-value", name=STICKINESS, value=value)
        primitive.insert(0, nvset)
