"""Notices code that changes the parsed CIB which all readers share."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from lxml import etree

from backends.pacemaker.cib import shared


@contextmanager
def forbid_changes_of_shared_cibs() -> Iterator[None]:
    """Fail at the end if a tree that was shared meanwhile is no longer as it was parsed."""
    parse = shared._parse_without_histories
    originals: dict[etree._Element, bytes] = {}
    changed = []

    def compare_and_forget() -> None:
        changed.extend(root for root, text in originals.items() if etree.tostring(root) != text)
        originals.clear()

    def parse_and_remember(*texts: bytes) -> etree._Element:
        compare_and_forget()  # Otherwise a long test would keep thousands of trees.
        root = parse(*texts)
        originals[root] = etree.tostring(root)
        return root

    shared._kept.clear()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(shared, "_parse_without_histories", parse_and_remember)
        yield
    compare_and_forget()
    assert not changed, "a reader has changed the shared CIB"
