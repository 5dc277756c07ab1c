"""Correct the begin and the end of an outage with what the nodes have logged. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from backends.history.inputs.guest_ends import GuestEnd
from backends.history.inputs.logged_times import Logged, LoggedTime
from backends.history.timeline.grouping import FENCED, LOST
from backends.model.replace import replace
from backends.model.timeline import Entry, Outage, OutageKind

NOTICED_S = 120.0
"""Corosync's timeouts and the election of a DC rarely take longer."""
_ROUND_S = 1.5
"""In this time the token passes all nodes."""
_SAME_S = 3.0
"""How far a log may differ from the record of the same event."""


def exact(
    outage: Outage, end: GuestEnd | None, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]
) -> Outage:
    """`end`: that of the guest, as libvirt logged it. `of_nodes`: losses and fencings."""
    if outage.ended is not None:
        outage = replace(outage, ended=_nearest(Logged.STARTED, outage.vm, outage.ended, logged))
    if end is not None:
        return replace(outage, began=end.at, recorded=outage.began)
    return _with_node(outage, logged, of_nodes) if outage.kind is OutageKind.LOST else outage


def _with_node(outage: Outage, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]) -> Outage:
    """A node died when corosync's token last came round. If the node missed the token too, it was
    only cut off, and its guests ran until it was fenced."""
    noticed, fenced = outage.began, _fenced(outage, logged, of_nodes)
    earlier = [e.at for e in of_nodes if e.node == outage.node and e.at < noticed - _SAME_S]
    since = max([noticed - NOTICED_S, *earlier])
    tokens = [e for e in logged if e.what is Logged.LAST_TOKEN and e.at > since]
    heard = [e.at for e in tokens if e.node != outage.node and e.at <= (fenced or noticed)]
    began_by = fenced if _was_missed(outage, of_nodes) else None
    if not heard:
        return replace(outage, began_by=began_by)
    last = max(heard)
    if any(e.node == outage.node and abs(e.at - last) <= _ROUND_S for e in tokens):
        return outage if fenced is None else replace(outage, began=fenced, recorded=noticed)
    return replace(outage, began=last, recorded=noticed, began_by=began_by)


def _was_missed(outage: Outage, of_nodes: Sequence[Entry]) -> bool:
    """Whether the node was lost first, and not fenced as a member of the cluster."""
    return any((e.kind, e.node, e.at) == (LOST, outage.node, outage.began) for e in of_nodes)


def _fenced(
    outage: Outage, logged: Sequence[LoggedTime], of_nodes: Sequence[Entry]
) -> float | None:
    for each in of_nodes:
        during = outage.began <= each.at <= (outage.ended or each.at)
        if during and (each.kind, each.node) == (FENCED, outage.node):
            return _nearest(Logged.FENCED, outage.node, each.at, logged)
    return None


def _nearest(what: Logged, name: str | None, at: float, logged: Sequence[LoggedTime]) -> float:
    """When an event was logged that is recorded for `at`; `at` itself if it was not."""
    own = (e.at for e in logged if e.name == name and e.what is what and abs(e.at - at) <= _SAME_S)
    return min(own, key=lambda each: abs(each - at), default=at)
