"""What a primitive has from its place in a group. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.config.resolver import Primitive, ResolvedConfig


def members_before(primitive: Primitive) -> Iterator[str]:
    """The members before it in its group, the nearest first."""
    if primitive.group is not None:
        for each in primitive.own.itersiblings("primitive", preceding=True):
            yield each.get("id", "")


def stickiness_of(configured: ResolvedConfig, primitive: Primitive) -> int:
    """The sum for the whole group, because a group moves as one."""
    group = next((each for each in primitive.parents if each.tag == "group"), None)
    members = [primitive.own] if group is None else group.findall("primitive")
    metas = (configured.primitive(each).meta() for each in members)
    return min(INFINITY, sum(score_of(meta.get("resource-stickiness", "0")) or 0 for meta in metas))
