"""Colocation constraints, and tickets that the cluster lacks. Pure.

Sources: "Pacemaker Explained" 2.1, "Placing Resources Relative to other Resources" and "Multi-Site
Clusters"; `pcmk_sched_colocation.c` and `pcmk_sched_tickets.c` of 2.1.5. Only mandatory constraints
count: those with a score of INFINITY or -INFINITY, and without a specific role.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from lxml import etree
from msgspec import Struct

from backends.pacemaker.cib.dependencies import colocation_pairs
from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.xml import truth

Members = Mapping[str, tuple[str, ...]]


class Colocation(Struct, frozen=True):
    """`vm` must run on the same node as `other`, or if `apart` is set, on a different one."""

    name: str
    """The id of the constraint."""
    vm: str
    other: str
    apart: bool


def colocations(root: etree._Element, members: Members) -> Iterator[Colocation]:
    for rule in root.iterfind("configuration/constraints/rsc_colocation"):
        name, score = rule.get("id", ""), score_of(rule.get("score")) or 0
        if abs(score) < INFINITY:
            continue
        apart = score < 0
        for dependent, other in colocation_pairs(rule):
            if dependent.promoted or other.promoted:
                continue
            for vm in members.get(dependent.id, ()):
                for each in members.get(other.id, ()):
                    yield Colocation(name, vm, each, apart)
                    if apart:
                        yield Colocation(name, each, vm, apart)


def missing_tickets(root: etree._Element, members: Members) -> Iterator[tuple[str, str]]:
    """The primitives that need a ticket which this cluster does not hold or has in standby, each
    with the reason in words."""
    states = {each.get("id"): each for each in root.iterfind("status/tickets/ticket_state")}
    for rule in root.iterfind("configuration/constraints/rsc_ticket"):
        ticket = rule.get("ticket", "")
        state = states.get(ticket)
        if state is None or truth(state.get("granted")) is not True:
            why = "which this cluster has not been granted"
        elif truth(state.get("standby")) is True:
            why = "which is in standby"
        else:
            continue
        sets = rule.iterfind("resource_set")
        named = [ref.get("id", "") for each in sets for ref in each.iterfind("resource_ref")]
        for each in filter(None, (rule.get("rsc"), *named)):
            for vm in members.get(each, ()):
                yield vm, f"{rule.get('id', '')} makes it depend on the ticket {ticket}, {why}"
