"""One difference between two recorded inputs, and how the earlier one reads with it. Pure."""

from __future__ import annotations

import copy
from collections.abc import Iterable
from typing import NamedTuple

from lxml import etree
from msgspec import Struct

from backends.model.timeline import Entry
from backends.pacemaker.xml import parse


class PathPart(NamedTuple):
    """One step into a CIB: the child with this tag, whose attribute `key` has this value."""

    tag: str
    key: str = ""
    value: str = ""

    def of(self, parent: etree._Element) -> etree._Element | None:
        found = (each for each in parent.iterchildren(self.tag) if self._fits(each))
        return next(found, None)

    def _fits(self, element: etree._Element) -> bool:
        return not self.key or element.get(self.key) == self.value


Part = tuple[PathPart, ...]
"""The way from the root of a CIB to one of its elements."""

QUORUM = "have-quorum"
_NOW = "execution-date"


class Change(Struct, frozen=True):
    """A difference between two inputs. `parts`: the elements of the CIB that make it up.

    `attribute`: an attribute of the CIB itself that belongs to it. `quiet`: it is only worth
    telling if it has caused something.
    """

    entry: Entry
    parts: tuple[Part, ...] = ()
    attribute: str = ""
    quiet: bool = False


def section(name: str, *steps: PathPart) -> Part:
    return (PathPart("configuration"), PathPart(name), *steps)


def state_of(node: str, *steps: PathPart) -> Part:
    return (PathPart("status"), PathPart("node_state", "uname", node), *steps)


def history_of(node: str, resource: str) -> Part:
    way = (PathPart("lrm"), PathPart("lrm_resources"), PathPart("lrm_resource", "id", resource))
    return state_of(node, *way)


def attributes_of(node: str) -> Part:
    return state_of(node, PathPart("transient_attributes"))


def with_changes(earlier: bytes, later: bytes, changes: Iterable[Change], at: float) -> bytes:
    """The earlier CIB with these differences to the later one, at another time. Raises
    `BadAnswer`."""
    root, source = parse(earlier, "a recorded input"), parse(later, "a recorded input")
    for change in changes:
        for part in change.parts:
            _put(root, source, part)
        if change.attribute:
            root.set(change.attribute, source.get(change.attribute, ""))
    root.set(_NOW, str(int(at)))
    return etree.tostring(root)


def _put(into: etree._Element, source: etree._Element, part: Part) -> None:
    """Make this part of a CIB what it is in the other one. There it may be missing."""
    found: etree._Element | None = source
    for step in part[:-1]:
        found = step.of(found) if found is not None else None
        inner = step.of(into)
        if inner is None:
            if found is None:
                return
            inner = etree.SubElement(into, found.tag)
            inner.attrib.update(found.attrib)
        into = inner
    last = part[-1]
    old, new = last.of(into), last.of(found) if found is not None else None
    if old is not None and new is not None:
        into.replace(old, copy.deepcopy(new))
    elif old is not None:
        into.remove(old)
    elif new is not None:
        into.append(copy.deepcopy(new))
