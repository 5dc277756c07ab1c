"""What may keep a VM from a node. Pure.

This can be bans, failures on the node, its health, colocations, tickets, or a lack of capacity.
Obstacles only explain why the scheduler refuses a node. Whether it does is the scheduler's own
answer.

Sources: `unpack_constraints`, `apply_node_health` of `pcmk_sched_nodes.c` and
`pcmk_sched_utilization.c` of 2.1.5.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct, field

from backends.analysis.moves.ties import group_vms
from backends.model.cluster import Obstacle, SitePreference
from backends.model.text import all_of
from backends.pacemaker.agents import KNOWN
from backends.pacemaker.cib import failures
from backends.pacemaker.cib.colocations import Colocation, Members, colocations, missing_tickets
from backends.pacemaker.cib.dependencies import read_dependencies, read_ties
from backends.pacemaker.cib.locations import (
    current_obstacles,
    make_obstacle,
    members_of,
    read_restrictions,
)
from backends.pacemaker.cib.move_bans import read_site_preferences
from backends.pacemaker.config.nvpairs import score_of
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.config.rules import describe_attribute
from backends.pacemaker.xml import number, truth

_COLOURS = ("red", "yellow")


class Obstacles(Struct, frozen=True):
    """`needs`, `capacity` and `tied` are empty if the cluster ignores utilization."""

    on_nodes: Mapping[str, tuple[Obstacle, ...]] = field(default_factory=dict)
    colocations_by_vm: Mapping[str, tuple[Colocation, ...]] = field(default_factory=dict)
    """The colocations of each VM."""
    nodes: tuple[str, ...] = ()
    needs: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    capacity: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    health: Mapping[str, str] = field(default_factory=dict)
    """The nodes whose health is red or yellow, if the cluster takes that into account."""
    site_preferences: Mapping[str, tuple[SitePreference, ...]] = field(default_factory=dict)
    tied: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """By resource, the others that must run on its node."""

    def of(self, vm: str, places: Mapping[str, tuple[str, ...]]) -> tuple[Obstacle, ...]:
        """What keeps a VM from nodes. `places`: where each resource is active."""
        return (
            *self.on_nodes.get(vm, ()),
            *(
                each
                for one in self.colocations_by_vm.get(vm, ())
                for each in self._with(one, places)
            ),
            *self.without_room(vm, places),
        )

    def _with(self, one: Colocation, places: Mapping[str, tuple[str, ...]]) -> Iterator[Obstacle]:
        there = places.get(one.other, ())
        if one.apart:
            why = f"anti-colocated with {one.other}, which runs there ({one.name})"
            yield from (Obstacle(node, why) for node in there)
        else:
            why = f"{one.name} requires it on the same node as {one.other}, which is not there"
            yield from (Obstacle(node, why, one.other) for node in self.nodes if node not in there)

    def without_room(self, vm: str, places: Mapping[str, tuple[str, ...]]) -> Iterator[Obstacle]:
        """The nodes that have too little capacity left for a VM, or for it and the resources that
        would have to come with it."""
        for node, capacity in self.capacity.items():
            there = [r for r, nodes in places.items() if node in nodes and r != vm]
            along = [r for r in self.tied.get(vm, ()) if places.get(r) and node not in places[r]]
            along = [r for r in along if self.needs.get(r)]
            for name in dict.fromkeys(key for r in (vm, *along) for key in self.needs.get(r, {})):
                left = (number(capacity.get(name)) or 0) - self._sum_needs(there, name)
                rest = f"but {f'only {left} are' if left > 0 else 'none is'} left there"
                alone, joint = self._sum_needs([vm], name), self._sum_needs([vm, *along], name)
                if name in self.needs.get(vm, {}) and alone > left:
                    yield Obstacle(node, f"it needs {alone} of {name}, {rest}")
                elif along and joint > left and node not in places.get(vm, ()):
                    why = f"it must run with {all_of(along)}, and together they need {joint}"
                    yield Obstacle(node, f"{why} of {name}, {rest}")

    def _sum_needs(self, resources: Iterable[str], name: str) -> int:
        return sum(number(self.needs.get(each, {}).get(name)) or 0 for each in resources)


def obstacles(
    configured: ResolvedConfig, ended: Mapping[str, Sequence[failures.FinalFailure]]
) -> Obstacles:
    """`ended`: the final failures of each resource, which ban it from a node."""
    root, options = configured.root, configured.options
    members, nodes = members_of(root), tuple(configured.nodes)
    health = _health(configured)
    found: dict[str, list[Obstacle]] = {}
    for vm, obstacle in (
        *current_obstacles(configured, members),
        *_inherited_bans(configured, members),
        *_missing_promotion_scores(configured, members),
        *_restrictions_of_tied(configured, members),
        *failures.obstacles(configured, ended),
        *(
            (vm, Obstacle(node, why, is_of_ticket=True))
            for vm, why in missing_tickets(root, members)
            for node in nodes
        ),
        *(
            (vm, each)
            for each in _health_obstacles(configured, health)
            for vm in _needing_healthy_nodes(configured)
        ),
    ):
        found.setdefault(vm, []).append(obstacle)
    together: dict[str, list[Colocation]] = {}
    for one in colocations(root, members):
        together.setdefault(one.vm, []).append(one)
    counts = options.get("placement-strategy", "default") != "default"
    return Obstacles(
        {vm: tuple(each) for vm, each in found.items()},
        {vm: tuple(each) for vm, each in together.items()},
        nodes,
        {each.id: each.utilization() for each in configured.primitives()} if counts else {},
        {
            node.get("uname", ""): configured.values(node, "utilization")
            for node in root.iterfind("configuration/nodes/node")
        }
        if counts
        else {},
        health,
        read_site_preferences(configured),
        _index_ties(configured, members) if counts else {},
    )


def _index_ties(configured: ResolvedConfig, members: Members) -> dict[str, tuple[str, ...]]:
    found = {}
    for tie in group_vms(read_ties(configured.root, members, mandatory=True)):
        for name in tie:
            found[name] = tuple(other for other in tie if other != name)
    return found


def _inherited_bans(configured: ResolvedConfig, members: Members) -> Iterator[tuple[str, Obstacle]]:
    """A ban on storage, or on another service, also keeps away what is colocated with it."""
    dependencies = read_dependencies(configured.root, members)
    needed = {other for others in dependencies.colocations.values() for other in others}
    if not needed:
        return
    needed -= {each.id for each in configured.primitives() if KNOWN.runs_a_domain(each.agent)}
    bans = [each for each in read_restrictions(configured, members, needed) if each.banned]
    for vm in dependencies.colocations if bans else ():
        needs = dependencies.colocated_with(vm)
        for ban in bans:
            if ban.restricts(needs) and vm not in members[ban.resource]:
                state = "being promoted" if ban.promoted else "running"
                why = f"it needs {ban.resource}, which {ban.id} keeps from {state} there"
                is_lasting = not ban.promoted and ban.is_of_site
                for node, grounds in ban.grounds:
                    yield vm, make_obstacle(node, why, grounds, is_of_location=is_lasting)


def _missing_promotion_scores(
    configured: ResolvedConfig, members: Members
) -> Iterator[tuple[str, Obstacle]]:
    """A VM cannot follow a promotable resource to a node for which its agent has set no score."""
    attributes = {name: node.attributes for name, node in configured.nodes.items()}
    names = {name for each in attributes.values() for name in each if name.startswith("master-")}
    if not names:
        return
    graph = read_dependencies(configured.root, members)
    for vm in graph.colocations:
        for needed, is_promoted in graph.colocated_with(vm).items():
            name = f"master-{needed}"
            for node in attributes if is_promoted and name in names else ():
                if (score_of(attributes[node].get(name, "-1")) or 0) < 0:
                    value = describe_attribute(name, configured.nodes[node])
                    yield vm, Obstacle(node, f"it needs {needed} to be promoted there, but {value}")


def _restrictions_of_tied(
    configured: ResolvedConfig, members: Members
) -> Iterator[tuple[str, Obstacle]]:
    """What holds a service, such as an address, also holds the VMs that it must run with."""
    ties = group_vms(read_ties(configured.root, members, mandatory=True))
    if not ties:
        return
    vms = {each.id for each in configured.primitives() if KNOWN.runs_a_domain(each.agent)}
    tied_vms = {name: vms.intersection(tie) for tie in ties for name in tie if name not in vms}
    graph = read_dependencies(configured.root, members)
    preferences = read_site_preferences(configured)
    for each in read_restrictions(configured, members, tied_vms) if tied_vms else ():
        if not vms.isdisjoint(members[each.resource]):
            continue  # It is a constraint of a VM too.
        reasons = dict.fromkeys(each.banned, "bans from there")
        for node in configured.nodes.keys() - each.preferred if each.preferred else ():
            reasons.setdefault(node, f"keeps on {' or '.join(each.preferred)}")
        for vm in tied_vms[each.primitives[0]]:
            if not each.preferred and each.restricts(graph.colocated_with(vm)):
                continue  # `_inherited_bans` names it.
            for node, how in reasons.items():
                why = f"it must run with {each.resource}, which {each.id} {how}"
                is_of_group = any(own.id == each.id for own in preferences.get(vm, ()))
                if (grounds := dict(each.grounds).get(node)) is not None:
                    yield vm, make_obstacle(node, why, grounds)
                else:
                    yield vm, Obstacle(node, why, is_preference=is_of_group)


def _needing_healthy_nodes(configured: ResolvedConfig) -> Iterator[str]:
    for primitive in configured.primitives():
        is_exempt = truth(primitive.meta().get("allow-unhealthy-nodes"))
        if not (is_exempt and configured.release.can_allow_unhealthy_nodes):
            yield primitive.id


def _health_obstacles(configured: ResolvedConfig, health: Mapping[str, str]) -> Iterator[Obstacle]:
    strategy = configured.options.get("node-health-strategy", "none")
    for node, colour in health.items():
        why = f"the node's health is {colour} (node-health-strategy is {strategy})"
        there = configured.nodes[node]
        named = (
            k
            for k, v in there.attributes.items()
            if k.startswith("#health") and v.lower() == colour
        )
        is_ban = strategy in ("migrate-on-red", "only-green")
        condition = str(describe_attribute(next(named), there)) if is_ban else ""
        yield Obstacle(node, why, condition=condition)


def _health(configured: ResolvedConfig) -> dict[str, str]:
    """The worst colour of each node, among those that the strategy counts against a node."""
    strategy = configured.options.get("node-health-strategy", "none")
    counted = {"migrate-on-red": _COLOURS[:1], "none": ()}.get(strategy, _COLOURS)
    if strategy in ("progressive", "custom"):  # yellow counts as 0 by default
        worth = score_of(configured.options.get("node-health-yellow"))
        counted = _COLOURS if worth is not None and worth < 0 else _COLOURS[:1]
    found: dict[str, str] = {}
    for name, node in configured.nodes.items():
        seen = {v.lower() for k, v in node.attributes.items() if k.startswith("#health")}
        worst = next((colour for colour in counted if colour in seen), None)
        if worst is not None:
            found[name] = worst
    return found
