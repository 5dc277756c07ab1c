"""What each primitive starts after, and runs together with: by constraints and by groups. Pure.

Sources: "Pacemaker Explained" 2.1, "Specifying the Order in which Resources Should Start/Stop",
"Placing Resources Relative to other Resources" and "Resource Sets".
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping
from itertools import pairwise, product

from lxml import etree
from msgspec import Struct, field

from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.xml import truth

PROMOTED = ("promoted", "master")
_CLONES = ("clone", "master", "bundle")
_OPPOSITES = {"stop": "start", "demote": "promote"}


class Reference(Struct, frozen=True):
    """A resource in a constraint, with its action (order) or its role (colocation)."""

    id: str
    state: str | None = None

    @property
    def promoted(self) -> bool:
        return self.state in ("promote", *PROMOTED)


Pair = tuple[Reference, Reference]
"""A resource, and the one that it depends on."""
Graph = Mapping[str, Mapping[str, bool]]


class Dependencies(Struct, frozen=True):
    """The methods follow chains. They return primitives, each with whether it must be promoted."""

    orders: Graph = field(default_factory=dict)
    colocations: Graph = field(default_factory=dict)
    mandatory_orders: Graph = field(default_factory=dict)
    own_orders: Graph = field(default_factory=dict)
    """The orders that name the later primitive, its template or its tag, not its group or clone."""

    def restarted_with(self, primitive: str) -> dict[str, bool]:
        """What cannot stop without stopping it first."""
        return _reachable(primitive, self.mandatory_orders)

    def ordered_after(self, primitive: str) -> dict[str, bool]:
        """What starts before it, and stops after it. Optional orders count too."""
        return _reachable(primitive, self.orders)

    def colocated_with(self, primitive: str) -> dict[str, bool]:
        """What must be active on its node."""
        return _reachable(primitive, self.colocations)

    def needed_by(self, primitive: str, but: Container[str] = ()) -> dict[str, bool]:
        """What it reaches by any mix of orders and colocations. No chain leads through `but`."""
        return _reachable(primitive, self.orders, self.colocations, but=but)


def read_dependencies(root: etree._Element, members: Mapping[str, tuple[str, ...]]) -> Dependencies:
    orders: list[Pair] = []
    optional: list[Pair] = []
    for order in root.iterfind("configuration/constraints/rsc_order"):
        if _lower(order.get("kind")) == "optional" or order.get("score") == "0":
            optional += _start_order(order)
        else:
            orders += _start_order(order)
    colocations = [
        pair
        for rule in root.iterfind("configuration/constraints/rsc_colocation")
        if (score_of(rule.get("score")) or 0) >= INFINITY
        for pair in colocation_pairs(rule)
    ]
    own = [*_list_own_orders(root, orders + optional)]
    for group in root.iterfind("configuration/resources//group"):
        chain = [Reference(each.get("id", "")) for each in group.iterfind("primitive")]
        for option, pairs in (("ordered", orders), ("collocated", colocations)):
            if _has_option(group, option):
                pairs += zip(chain[1:], chain, strict=False)
    return Dependencies(
        orders=_graph(orders + optional, members),
        colocations=_graph(colocations, members),
        mandatory_orders=_graph(orders, members),
        own_orders=_graph(own, members),
    )


def _list_own_orders(root: etree._Element, orders: Iterable[Pair]) -> Iterator[Pair]:
    """Yield the orders whose later resource is no group or clone. A tag stands for its entries."""
    resources = root.iterfind("configuration/resources")
    collectives = {each.get("id") for part in resources for each in part.iter("group", *_CLONES)}
    tags = {
        tag.get("id"): [each.get("id", "") for each in tag.iterfind("obj_ref")]
        for tag in root.iterfind("configuration/tags/tag")
    }
    for then, first in orders:
        for name in tags.get(then.id, [then.id]):
            if name not in collectives:
                yield Reference(name, then.state), first


def read_ties(
    root: etree._Element, members: Mapping[str, tuple[str, ...]], *, mandatory: bool = False
) -> Iterator[tuple[str, ...]]:
    """Primitives whose places depend on each other, by a group or a colocation of any score. A
    clone does not follow what runs with it, so it ties together only what runs with its promoted
    role: Pacemaker passes their scores on to each other. `mandatory`: only those that must run on
    one node."""
    with_promoted: dict[str, list[str]] = {}
    tops = (each for part in root.iterfind("configuration/resources") for each in part)
    cloned = {p.get("id") for each in tops if each.tag in _CLONES for p in each.iter("primitive")}
    for rule in root.iterfind("configuration/constraints/rsc_colocation"):
        if mandatory and (score_of(rule.get("score")) or 0) < INFINITY:
            continue
        for dependent, other in colocation_pairs(rule):
            tie = (*members.get(dependent.id, ()), *members.get(other.id, ()))
            if cloned.isdisjoint(tie):
                yield tie
            elif other.state in PROMOTED and (not mandatory or _has_one_primary(root, other.id)):
                users = with_promoted.setdefault(other.id, [])
                users += (name for name in tie if name not in cloned)
    yield from map(tuple, with_promoted.values())
    for group in root.iterfind("configuration/resources/group"):
        if not mandatory or _has_option(group, "collocated"):
            yield members.get(group.get("id", ""), ())


def _has_one_primary(root: etree._Element, name: str) -> bool:
    """Whether this is a clone that is promoted on at most one node, as it is by default."""
    for clone in root.iterfind("configuration/resources/*"):
        if clone.get("id") == name and clone.tag != "bundle":
            pairs = (*clone.iter("nvpair"), *root.iterfind("configuration/rsc_defaults//nvpair"))
            limits = (each for each in pairs if each.get("name") in ("promoted-max", "master-max"))
            return all(each.get("value") == "1" for each in limits)
    return False


def _has_option(group: etree._Element, option: str) -> bool:
    """Whether a group is `ordered` or `collocated`. It is both by default."""
    setting = group.find(f"meta_attributes/nvpair[@name='{option}']")
    return setting is None or truth(setting.get("value")) is not False


def order_pairs(rule: etree._Element) -> Iterator[Pair]:
    """Each set comes after the one before it."""
    if then := rule.get("then"):
        first = Reference(rule.get("first", ""), rule.get("first-action"))
        yield Reference(then, rule.get("then-action", first.state)), first
    for earlier, later in pairwise(_sets(rule, "action")):
        yield from product(later, earlier)
    yield from _within_sets(rule, "action")


def colocation_pairs(rule: etree._Element) -> Iterator[Pair]:
    """Each set depends on the next one."""
    if dependent := rule.get("rsc"):
        yield (
            Reference(dependent, _lower(rule.get("rsc-role"))),
            Reference(rule.get("with-rsc", ""), _lower(rule.get("with-rsc-role"))),
        )
    for dependents, others in pairwise(_sets(rule, "role")):
        yield from product(dependents, others)
    yield from _within_sets(rule, "role")


def _start_order(rule: etree._Element) -> Iterator[Pair]:
    """A symmetrical order of stops is the reverse order of starts."""
    if _lower(rule.get("kind")) == "serialize":
        return
    for then, first in order_pairs(rule):
        if then.state not in _OPPOSITES and first.state not in _OPPOSITES:
            yield then, first
        elif {then.state, first.state} <= _OPPOSITES.keys() and truth(rule.get("symmetrical", "1")):
            yield first, Reference(then.id, _OPPOSITES[then.state or ""])


def _sets(rule: etree._Element, attribute: str) -> Iterator[list[Reference]]:
    for each in rule.iterfind("resource_set"):
        state = _lower(each.get(attribute))
        yield [Reference(member.get("id", ""), state) for member in each.iterfind("resource_ref")]


def _within_sets(rule: etree._Element, attribute: str) -> Iterator[Pair]:
    """In a sequential set, each resource depends on the one before it."""
    for each, members in zip(rule.iterfind("resource_set"), _sets(rule, attribute), strict=True):
        if truth(each.get("sequential")) is not False:
            yield from zip(members[1:], members, strict=False)


def _lower(value: str | None) -> str | None:
    return value and value.lower()


def _graph(pairs: Iterable[Pair], members: Mapping[str, tuple[str, ...]]) -> Graph:
    graph: dict[str, dict[str, bool]] = {}
    for dependent, other in pairs:
        for one, another in product(members.get(dependent.id, ()), members.get(other.id, ())):
            edges = graph.setdefault(one, {})
            edges[another] = other.promoted or edges.get(another, False)
    return graph


def _reachable(start: str, *graphs: Graph, but: Container[str] = ()) -> dict[str, bool]:
    reached: dict[str, bool] = {}
    pending = [start]
    while pending:
        name = pending.pop()
        edges = (edge for graph in graphs for edge in graph.get(name, {}).items())
        for other, promoted in edges:
            if other in but:
                continue
            if other not in reached:
                pending.append(other)
            reached[other] = promoted or reached.get(other, False)
    return reached
