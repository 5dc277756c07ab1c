"""Reads the values of domain XML: attributes, sizes and sets of numbers."""

from __future__ import annotations

import re
from functools import cache, lru_cache
from typing import cast

from lxml import etree

from backends.pacemaker.xml import number

_UNITS = {"b": 1, "byte": 1, "bytes": 1} | {
    f"{prefix}{suffix}": base**power
    for power, prefix in enumerate("kmgtpe", 1)
    for suffix, base in (("", 1024), ("ib", 1024), ("b", 1000))
}


@cache
def _compile(path: str) -> etree.XPath:
    return etree.XPath(path, smart_strings=False, regexp=False)


def select(element: etree._Element, path: str) -> list[etree._Element]:
    """Return the elements that an XPath selects."""
    return cast("list[etree._Element]", _compile(path)(element))


def texts(element: etree._Element, path: str) -> tuple[str, ...]:
    """Return the attributes or texts that an XPath selects, without blanks and duplicates."""
    found = cast("list[str]", _compile(path)(element))
    return tuple(dict.fromkeys(filter(None, map(str.strip, found)))) if found else ()


def text(element: etree._Element, path: str) -> str | None:
    """Return the first of `texts`."""
    found = texts(element, path)
    return found[0] if found else None


def size_bytes(amount: str | None, unit: str | None) -> int | None:
    """Convert a size in any unit of libvirt. The default is KiB."""
    count, factor = number(amount), _UNITS.get((unit or "KiB").lower())
    return None if count is None or factor is None else count * factor


@lru_cache(maxsize=64)  # Most guests have the same sets, and so share them.
def number_set(*sets: str) -> frozenset[int]:
    """Return the union of sets such as `0-3,^2,8`."""
    union: set[int] = set()
    for each in sets:
        found: set[int] = set()
        for without, first, last in re.findall(r"(\^?)(\d{1,4})(?:-(\d{1,4}))?", each):
            named = set(range(int(first), int(last or first) + 1))
            found = found - named if without else found | named
        union |= found
    return frozenset(union)
