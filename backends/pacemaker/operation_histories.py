"""Parses the operation histories of resources from the status section of a CIB. Pure.

In a large cluster they make up most of the CIB, and a change affects few of them. A history whose
text is the same as in an earlier CIB is not parsed again.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import NamedTuple

from lxml import etree
from msgspec import Struct

from backends.model.cluster import Operation
from backends.pacemaker.failure_bans import FinalFailure, final_failures
from backends.pacemaker.xml import decoded, number, parse, parse_strictly

_BEGIN, _END = b"<lrm_resource ", b"</lrm_resource>"
_STATUS, _NODE = b"<status>", b"<node_state "
_LIST, _END_OF_LIST = b"<lrm_resources>", b"</lrm_resources>"
_NO_ELEMENTS = b"<!", b"<?"
"""Comments and the like. A history that was cut out may have been inside one, and so not be a real
one."""
_OTHERWISE_CODED = re.compile(rb'\s*<\?xml[^>]*encoding\s*=\s*["\'](?!utf-8)', re.IGNORECASE)


class History(Struct, frozen=True):
    """The operations on one resource on one node, in the order of their call ids."""

    resource: str
    operations: tuple[Operation, ...]
    ends: tuple[FinalFailure, ...]
    """The failures that ban the resource from a node until they are cleaned up."""


class CachedHistories(NamedTuple):
    """Parsed histories. `key`: the node and the XML text. Reusing `key` as well avoids a second
    copy of the text."""

    key: tuple[str, bytes]
    histories: tuple[History, ...]


HistoryCache = Mapping[tuple[str, bytes], CachedHistories]
"""The parsed histories of a CIB, by node and XML text. After a change, nearly all of them are
reused."""


class SplitCib(Struct, frozen=True):
    """The text of a CIB without its histories, and the histories for each node."""

    frame: bytes
    cuts: Sequence[Sequence[bytes]]


class ParsedHistories(Struct, frozen=True):
    """A CIB without its histories, and the histories. `parts`: the text they were parsed from, if
    it could be split."""

    root: etree._Element
    told: HistoryCache
    parts: SplitCib | None


def split_cib(text: bytes) -> SplitCib | None:
    """Splits the text of a CIB; `None` if it is not formatted as Pacemaker does it."""
    if _OTHERWISE_CODED.match(text) is not None:
        return None
    status = text.find(_STATUS)
    if status < 0:
        return SplitCib(text, [])
    start = status + len(_STATUS)
    nodes = _split(text, _NODE, start)
    frame, cuts = [next(nodes)], []
    for node in nodes:
        opening, begin, inner = node.partition(_LIST)
        listed, end, closing = inner.partition(_END_OF_LIST)
        *parts, last = listed.split(_END)
        begins = [part.find(_BEGIN) for part in parts]
        if -1 in begins:
            return None
        frame += [_NODE, opening, begin]
        frame += [part[:begin] for part, begin in zip(parts, begins, strict=True)]
        frame += [last, end, closing]
        cuts.append([part[begin:] for part, begin in zip(parts, begins, strict=True)])
    left = b"".join(frame)
    if any(each in left for each in _NO_ELEMENTS):
        return None
    return SplitCib(text[:start] + left, cuts)


def _split(text: bytes, separator: bytes, start: int) -> Iterator[bytes]:
    """Like `text[start:].split(separator)`, but in steps: while Python copies megabytes in one
    call, the event loop cannot run."""
    while (end := text.find(separator, start)) >= 0:
        yield text[start:end]
        start = end + len(separator)
    yield text[start:]


def parse_with_histories(data: bytes, what: str, known: HistoryCache) -> ParsedHistories:
    """Parses a CIB and its histories. `known`: the histories of an earlier CIB. Raises
    `BadAnswer`."""
    parts = split_cib(decoded(data, what))
    if parts is not None:
        with suppress(etree.XMLSyntaxError, ValueError):
            root = parse_strictly(parts.frame)
            return ParsedHistories(root, parse_histories(_nodes(root), parts.cuts, known), parts)
    root = parse(data, what)
    found: dict[tuple[str, bytes], CachedHistories] = {}
    for number_of, state in enumerate(root.iterfind("status/node_state")):
        node = state.get("uname", "")
        for place, element in enumerate(state.iterfind("lrm/lrm_resources/lrm_resource")):
            key = node, b"%d %d" % (number_of, place)
            found[key] = CachedHistories(key, (_history(node, element),))
    return ParsedHistories(root, found, None)


def _nodes(frame: etree._Element) -> list[str]:
    """The names of the nodes. Raises `ValueError` if a history is left in `frame`, or was cut out
    of anything but a node's list."""
    lists = frame.findall("status/node_state/lrm/lrm_resources")
    if frame.findall("status//lrm_resources") != lists or any(map(len, lists)):
        raise ValueError("histories that are not written as Pacemaker does")
    if frame.find("status//lrm_resource") is not None:
        raise ValueError("a history that is not written as Pacemaker does")
    return names(frame)


def names(root: etree._Element) -> list[str]:
    """The nodes in the status section of a CIB, in its order."""
    return [state.get("uname", "") for state in root.iterfind("status/node_state")]


def parse_histories(
    nodes: Sequence[str], cuts: Sequence[Sequence[bytes]], known: HistoryCache
) -> HistoryCache:
    """Parses the histories that were cut out, those of each node in `nodes`. Raises
    `XMLSyntaxError` or `ValueError` if the texts are not histories of these nodes."""
    keys = [(node, text) for node, texts in zip(nodes, cuts, strict=True) for text in texts]
    if len(set(keys)) != len(keys):
        raise ValueError("a history that stands twice")
    read = _read([key for key in keys if key not in known])
    kept = (known.get(key) or next(read) for key in keys)
    found = {each.key: each for each in kept}
    if next(read, None) is not None:
        raise ValueError("more histories than were cut out")
    return found


def _read(cuts: Sequence[tuple[str, bytes]]) -> Iterator[CachedHistories]:
    """Parses all texts at once, because creating a parser takes longer than parsing a history."""
    texts = (b"<cut>%s%s</cut>" % (text, _END) for _, text in cuts)
    root = parse_strictly(b"<cuts>%s</cuts>" % b"".join(texts))
    for key, cut in zip(cuts, root, strict=True):
        yield CachedHistories(
            key, tuple(_history(key[0], each) for each in cut.iterchildren("lrm_resource"))
        )


def _all(told: HistoryCache) -> Iterator[History]:
    return chain.from_iterable(kept.histories for kept in told.values())


def operations(told: HistoryCache) -> dict[str, tuple[Operation, ...]]:
    """The operations on each resource, for each node in the order of their call ids."""
    found: dict[str, list[Operation]] = {}
    for history in _all(told):
        found.setdefault(history.resource, []).extend(history.operations)
    return {resource: tuple(operations) for resource, operations in found.items()}


def all_final_failures(told: HistoryCache) -> dict[str, list[FinalFailure]]:
    """The final failures by resource. The ids have no instance number."""
    found: dict[str, list[FinalFailure]] = {}
    for history in _all(told):
        for end in history.ends:
            found.setdefault(end.resource, []).append(end)
    return found


def _history(node: str, element: etree._Element) -> History:
    entries = [_operation(node, entry) for entry in element.iterfind("lrm_rsc_op")]
    entries.sort(key=lambda op: (op.call_id < 0, op.call_id))
    return History(element.get("id", ""), tuple(entries), tuple(final_failures(node, element)))


def _operation(node: str, entry: etree._Element) -> Operation:
    rc, status = number(entry.get("rc-code")), number(entry.get("op-status"))
    at = number(entry.get("last-rc-change"))
    return Operation(
        node=node,
        task=entry.get("operation", ""),
        call_id=number(entry.get("call-id")) or 0,
        rc=rc if rc is not None else -1,
        status=status if status is not None else -1,
        at=float(at) if at is not None else None,
        exec_ms=number(entry.get("exec-time")) or 0,
        exit_reason=entry.get("exit-reason", ""),
        source=entry.get("migrate_source"),
        target=entry.get("migrate_target"),
        interval_ms=number(entry.get("interval")) or 0,
    )
