"""How Pacemaker 3 changes the nvpair sets of a CIB with an older schema. Pure.

Source: `upgrade-3.10-0.xsl`, `-2` and `-99`. Pacemaker applies them before it reads such a CIB,
unless the CIB already conforms to 4.0 (`pcmk__update_schema`). In that case it has no references
with a name of their own. It may still have several nvpairs with one name; of these, the tools use
the same one that the upgrade would keep.

The upgrade keeps one of several nvpairs with the same name in a set, whatever they refer to. A
reference with a name of its own becomes a separate nvpair. If the target of a reference was
removed, the first nvpair that refers to it takes its place.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property

from lxml import etree
from msgspec import Struct

from backends.pacemaker.config.id_refs import IdIndex
from backends.pacemaker.xml import number

_NEWEST = 4
"""Pacemaker 3 does not upgrade a CIB with this schema version."""


class _Pair(Struct, frozen=True):
    element: etree._Element
    name: str
    value: str


class Upgrade:
    def __init__(self, cib: IdIndex) -> None:
        self._cib = cib

    @cached_property
    def _referring(self) -> Mapping[str, Sequence[etree._Element]]:
        found: dict[str, list[etree._Element]] = defaultdict(list)
        for pair in self._cib.root.iterfind(".//nvpair[@id-ref]"):
            found[pair.get("id-ref", "")].append(pair)
        return found

    def pairs(self, nvset: etree._Element, tree: IdIndex) -> Iterator[tuple[str, str]]:
        """The names and values of one set. References count only if `tree` contains their
        target."""
        for pair in self._left(nvset):
            element = pair.element
            reference = element.get("id-ref") if element.get("name") is None else None
            if reference is None or self._found(reference, tree):
                yield pair.name, pair.value

    def _left(self, nvset: etree._Element) -> Sequence[_Pair]:
        by_name: dict[str, list[_Pair]] = {}
        for element in nvset.iterfind("nvpair"):
            stands = self._cib.resolved(element)
            value = stands.get("value") if stands is not None else None
            if stands is not None and value is not None:
                name = element.get("name", stands.get("name", ""))
                by_name.setdefault(name, []).append(_Pair(element, name, value))
        return [_counting(pairs) for pairs in by_name.values()]

    def _found(self, reference: str, tree: IdIndex) -> bool:
        nvset = self._standing_in(reference)
        return nvset is not None and tree.has(nvset)

    def _standing_in(self, reference: str) -> etree._Element | None:
        """The set that contains the nvpair with this id after the upgrade."""
        stands = self._cib.of_id("nvpair", reference)
        referring = self._referring[reference]
        for pair in referring if stands is None else (stands, *referring):
            nvset = pair.getparent()
            if nvset is not None and any(left.element is pair for left in self._left(nvset)):
                return nvset
        return None


def is_older(root: etree._Element) -> bool:
    """Whether Pacemaker 3 upgrades this CIB."""
    major = schema_major(root)
    return major is not None and major < _NEWEST


def schema_major(root: etree._Element) -> int | None:
    """3 for `pacemaker-3.8`; `None` if the CIB names no Pacemaker schema."""
    return number(root.get("validate-with", "").removeprefix("pacemaker-").partition(".")[0])


def _counting(pairs: Sequence[_Pair]) -> _Pair:
    """The first nvpair after the last `#default`. The `#default` itself counts only if nothing
    follows it."""
    taken_back = [at for at, pair in enumerate(pairs) if pair.value == "#default"]
    behind = taken_back[-1] + 1 if taken_back else 0
    return pairs[behind] if behind < len(pairs) else pairs[-1]
