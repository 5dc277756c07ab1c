"""The order in which Pacemaker 3 puts the nvpair sets of a CIB with an older schema. Pure.

Source: `upgrade-3.10-1.xsl`, which sorts the sets of each parent by their scores as written. That
matters only for scores that differ as text but are equal for the scheduler: INFINITY and everything
beyond.
"""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy

from lxml import etree

from backends.pacemaker.config.id_refs import IdIndex
from backends.pacemaker.config.nvpairs import INFINITY
from backends.pacemaker.xml import number

_TAGS = ("cluster_property_set", "instance_attributes", "meta_attributes", "utilization")


def in_order(root: etree._Element) -> etree._Element:
    """A sorted copy; the same object if the order makes no difference."""
    if not any(abs(number(each.get("score")) or 0) >= INFINITY for each in _sets(root, ".//")):
        return root
    root = deepcopy(root)
    tree = IdIndex(root)
    for parent in {each.getparent() for each in _sets(root, ".//")}:
        if parent is not None:
            parent.extend(sorted(_sets(parent, ""), key=lambda each: _place(tree.resolved(each))))
    return root


def _sets(root: etree._Element, path: str) -> Iterator[etree._Element]:
    for tag in _TAGS:
        yield from root.iterfind(path + tag)


def _place(nvset: etree._Element | None) -> tuple[int, int]:
    said = nvset.get("score", "0") if nvset is not None else "0"
    score = number(said)
    if score is None:
        return (3 if said.startswith("-") else -1), 0
    return (score < 0) + (score <= 0), -score
