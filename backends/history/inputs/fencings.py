"""The fencing history: who fenced a node, and when. No recorded input has that. Pure.

Source: `stonith_admin --history` of 2.1.5, as XML; its times have a time zone. The history is lost
if all nodes have stopped since.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from backends.model.errors import BadAnswer
from backends.model.replace import replace
from backends.model.timeline import Entry, Severity
from backends.pacemaker.status import moment
from backends.pacemaker.xml import parse

HISTORY = ("stonith_admin", "--history", "*", "--verbose", "--output-as=xml")
_ON = frozenset({"on", "unfence"})


def parse_history(answer: bytes) -> tuple[Entry, ...]:
    """The fencings that have ended, sorted by time; empty if the answer cannot be parsed."""
    try:
        root = parse(answer, "stonith_admin")
    except BadAnswer:
        return ()
    found: dict[tuple[str, float], Entry] = {}
    for event in root.iter("fence_event"):
        at, node, action = moment(event.get("completed")), event.get("target"), event.get("action")
        if at is None or node is None or action in _ON:
            continue
        worked = event.get("status") == "success"
        client = (event.get("client") or "somebody").partition(".")[0]
        delegate = (event.get("delegate") or "nobody") if worked else None
        found[node, at] = entry(at, node, action, delegate, client, event.get("origin"))
    return tuple(_together(sorted(found.values(), key=lambda each: each.at)))


def _together(ended: Iterable[Entry]) -> Iterator[Entry]:
    """Combine the attempts of a failing fencing, which is repeated every few seconds, into one
    entry."""
    failing: dict[str | None, list[Entry]] = {}
    for each in ended:
        if each.kind == "fencing-failed":
            failing.setdefault(each.node, []).append(each)
            continue
        yield from _tries(failing.pop(each.node, []))
        yield each
    for tries in failing.values():
        yield from _tries(tries)


def _tries(tries: Sequence[Entry]) -> Iterator[Entry]:
    if len(tries) > 1:
        text = f"{tries[0].text} ({len(tries)} times)"
        yield replace(tries[0], text=text, took_s=tries[-1].at - tries[0].at)
    else:
        yield from tries


def entry(
    at: float, node: str, action: str | None, by: str | None, client: str, origin: str | None
) -> Entry:
    """The entry of one fencing. `by`: the node that carried it out; `None` if it failed."""
    text = f"{node} was fenced ({action}) by {by}" if by else f"fencing of {node} failed"
    return Entry(
        at,
        "node-fenced" if by else "fencing-failed",
        Severity.WARNING if by else Severity.BAD,
        f"{text}, requested by {client} on {origin or 'a node'}",
        node=node,
    )
