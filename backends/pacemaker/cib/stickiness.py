"""A stickiness of INFINITY weighs as much as the constraint of a move, so the VM would stay. A move
lowers it for its own time. A ban would not do: it keeps the guest down if the target fails. Pure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from lxml import etree
from msgspec import Struct

from backends.analysis.moves.ties import merge_ties
from backends.pacemaker.cib.dependencies import read_ties
from backends.pacemaker.cib.locations import members_of
from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.config.resolver import Primitive, ResolvedConfig

STICKINESS = "resource-stickiness"
_PREFIX = "vmferry-lowered-"
_LOWERED = INFINITY // 2
"""Above any usual preference, also of the node on which the VM runs."""


class Stickiness(Struct, frozen=True):
    """The stickiness of a VM. Its group moves as one, so that of the other members counts too."""

    total: int | None = 0
    """`None` if it depends on a rule that cannot be evaluated here."""
    is_stuck: bool = False
    """Whether it may be INFINITY, and lowering the VM's own lets it move."""
    is_group_stuck: bool = False
    """Whether it may be INFINITY even if the VM's own is lowered."""


def read_stickiness(primitive: Primitive, lowered: Collection[str] = ()) -> Stickiness:
    """`lowered`: other members of its group whose stickiness is lowered too if it is INFINITY."""
    group = next((each for each in primitive.parents if each.tag == "group"), None)
    members = [primitive.own] if group is None else group.findall("primitive")
    scores = {}
    for member in map(primitive.configured.primitive, members):
        possible = member.meta().list_possible(STICKINESS)
        scores[member.id] = {score_of(each) or 0 for each in possible}
    highest = {name: max(each) for name, each in scores.items()}
    total = min(INFINITY, sum(highest.values()))
    stuck = {name for name in (primitive.id, *lowered) if highest.get(name, 0) >= INFINITY}
    rest = sum(score for name, score in highest.items() if name not in stuck)
    is_stuck = primitive.id in stuck and _LOWERED + rest < INFINITY
    is_known = all(len(each) == 1 for each in scores.values())
    return Stickiness(total if is_known else None, is_stuck, total >= INFINITY and not is_stuck)


def _find_stuck(root: etree._Element, vms: Collection[str]) -> list[str]:
    """Return those of these VMs that need a lower stickiness. The nodes' time zone is not known
    here, so a rule counts if it applies in any. That also covers one that is about to apply."""
    doubtful = [each for each in _list_primitives(root, vms) if _may_be_stuck(root, each)]
    if not doubtful:
        return []
    resolved = map(ResolvedConfig(root).primitive, doubtful)
    return [each.id for each in resolved if read_stickiness(each, vms).is_stuck]


def _list_primitives(root: etree._Element, vms: Collection[str]) -> Iterator[etree._Element]:
    for path in ("primitive", "group/primitive") if vms else ():
        found = root.iterfind(f"configuration/resources/{path}")
        yield from (each for each in found if each.get("id") in vms)


def _may_be_stuck(root: etree._Element, primitive: etree._Element) -> bool:
    """Spares most moves the time that it takes to resolve a large configuration."""
    top = next(primitive.iterancestors("group"), primitive)
    parts = (top, *root.iterfind("configuration/rsc_defaults"))
    return "template" in primitive.attrib or any(
        "id-ref" in each.attrib
        or (each.get("name") == STICKINESS and (score_of(each.get("value")) or 0) >= INFINITY)
        for part in parts
        for each in part.iter("meta_attributes", "nvpair")
    )


def choose_lowered(root: etree._Element, vms: Collection[str]) -> dict[str, str]:
    """Return the lower stickiness of each of these VMs that needs one. VMs that must run on one
    node share it, since Pacemaker adds theirs up."""
    stuck = _find_stuck(root, vms)
    ties = read_ties(root, members_of(root), mandatory=True) if len(stuck) > 1 else ()
    shares = {vm: len(tie) for tie in merge_ties(ties, stuck) for vm in tie}
    return {vm: str(_LOWERED // shares.get(vm, 1)) for vm in stuck}


def is_outranked(primitive: etree._Element, own: str | None) -> bool:
    """Return whether another set may outrank the primitive's `own` stickiness, as one for office
    hours does. Lowering that value would then have no effect."""
    if own is None:
        return False
    has_rule = primitive.find("meta_attributes/rule") is not None
    return has_rule or (score_of(own) or 0) < INFINITY


def lower_stickiness(root: etree._Element, vms: Collection[str], prefix: str = _PREFIX) -> None:
    """In a copy of the CIB, for the scheduler. `prefix`: how the ids of the values begin."""
    lowered = choose_lowered(root, vms)
    for primitive in _list_primitives(root, lowered):
        vm = primitive.get("id", "")
        name = f"{prefix}stickiness-of-{vm}"
        nvset = etree.Element("meta_attributes", id=f"{_PREFIX}{vm}", score="INFINITY")
        etree.SubElement(nvset, "nvpair", id=name, name=STICKINESS, value=lowered[vm])
        primitive.insert(0, nvset)


def restore_stickiness(root: etree._Element, vms: Collection[str]) -> None:
    """Undo `lower_stickiness`. Whenever its rule does not apply, the real value is the lower."""
    for primitive in _list_primitives(root, vms):
        for nvset in primitive.findall("meta_attributes"):
            if nvset.get("id", "").startswith(_PREFIX):
                primitive.remove(nvset)
