"""Reads which tags of the CIB a resource has. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from lxml import etree


def read_tags(
    root: etree._Element, members: Mapping[str, tuple[str, ...]]
) -> dict[str, tuple[str, ...]]:
    """Return the sorted tags of each primitive that has any. `members`: see `members_of`."""
    found: dict[str, set[str]] = {}
    for tag in root.iterfind("configuration/tags/tag"):
        name = tag.get("id", "")
        for primitive in members.get(name, ()):
            found.setdefault(primitive, set()).add(name)
    return {primitive: tuple(sorted(tags)) for primitive, tags in found.items()}
