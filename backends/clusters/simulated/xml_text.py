"""Writes XML as text, which is several times faster than building a tree and serializing it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache

from lxml import etree

_NEEDS_ESCAPING = re.compile(r'[^ -~]|[&<>"]')


def write_element(tag: str, attributes: Mapping[str, str], children: Iterable[str] = ()) -> str:
    """Return an element as lxml would serialize it. Its children are XML already."""
    written = _write_attributes(*attributes.items())
    content = "".join(children)
    if not content:
        return f"<{tag}{written}/>"
    return f"<{tag}{written}>{content}</{tag}>"


@lru_cache(maxsize=2048)  # Most elements are the same from one CIB to the next.
def _write_attributes(*attributes: tuple[str, str]) -> str:
    if _NEEDS_ESCAPING.search("".join([value for _, value in attributes])):
        escaped = etree.tostring(etree.Element("x", dict(attributes))).decode()
        return escaped.removeprefix("<x").removesuffix("/>")
    return "".join([f' {name}="{value}"' for name, value in attributes])
