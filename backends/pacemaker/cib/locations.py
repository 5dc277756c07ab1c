"""Location constraints: a site's own, and those that moves and bans leave behind. Pure.

Sources: "Pacemaker Explained" 2.1, "Deciding Which Nodes a Resource Can Run On" and "Rules".
`barred` ignores rules that depend on anything but the nodes' permanent attributes. It also ignores
the constraints of moves and bans, which are meant to be removed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import product

from lxml import etree
from msgspec import Struct

from backends.model.cluster import Constraint, ConstraintKind, Obstacle
from backends.model.commands.constraint_commands import format_constraint, preference_id
from backends.model.replace import replace
from backends.pacemaker.cib.dependencies import PROMOTED
from backends.pacemaker.config.id_refs import IdIndex
from backends.pacemaker.config.node_attributes import permanent_attributes
from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.config.rules import (
    Grounds,
    Situation,
    describe_attribute,
    find_grounds,
    holds,
)
from backends.pacemaker.xml import primitives, truth


def is_cli_constraint(constraint_id: str) -> bool:
    """Whether it is named like those of `crm_resource --move` and `--ban`."""
    return constraint_id.startswith(("cli-prefer-", "cli-ban-", "cli-standby-"))


def node_of(location: etree._Element) -> str | None:
    """The node that a constraint names, either directly or in its rule if it has a lifetime."""
    if (node := location.get("node")) is not None:
        return node
    for expression in location.iterfind(".//expression"):
        if expression.get("attribute") == "#uname" and expression.get("operation") == "eq":
            return expression.get("value")
    return None


def expiry_of(location: etree._Element) -> str | None:
    """When a constraint with a lifetime ends, as the CIB spells it."""
    expression = location.find(".//date_expression")
    return None if expression is None else expression.get("end")


_EVERY_ROLE = (None, "started")
_COLLECTIVES = ("group", "clone", "master", "bundle")


def kind_of(location: etree._Element) -> ConstraintKind:
    """Return what a location constraint is, by its score, its role and its conditions."""
    name, resource = location.get("id", ""), location.get("rsc")
    if resource is None or not is_cli_constraint(name) or not _is_for_one_node(location):
        return ConstraintKind.CUSTOM
    if any(_role(each) not in _EVERY_ROLE for each in location.iter("rsc_location", "rule")):
        return ConstraintKind.CUSTOM
    score = _find_only_score(location) or 0
    if name == preference_id(resource):
        return ConstraintKind.PREFER if score >= INFINITY else ConstraintKind.CUSTOM
    return ConstraintKind.BAN if score <= -INFINITY else ConstraintKind.CUSTOM


def is_of_site(location: etree._Element) -> bool:
    """Whether it is anything but what a move or a ban leaves behind."""
    return kind_of(location) is ConstraintKind.CUSTOM


def _is_for_one_node(location: etree._Element) -> bool:
    """Whether it names one node, and has no condition but the end of its lifetime."""
    rules = location.findall(".//rule")
    if not rules:
        return location.get("node") is not None
    conditions = [*rules[0].iterchildren("*")]
    if len(rules) > 1 or node_of(location) is None:
        return False
    if len(conditions) > 1 and rules[0].get("boolean-op") == "or":
        return False
    ends = [each for each in conditions if _is_end_date(each)]
    names = 0 if location.get("node") else 1
    return len(ends) <= 1 and len(conditions) == len(ends) + names


def _is_end_date(condition: etree._Element) -> bool:
    is_until = condition.get("operation") in ("lt", "in_range") and condition.get("start") is None
    return condition.tag == "date_expression" and is_until


def _find_only_score(location: etree._Element) -> int | None:
    """Return the score, unless it comes from a node attribute, or the rules differ in it."""
    scored = [location] if location.get("node") else location.findall("rule")
    scores = {_score(each) for each in scored}
    return scores.pop() if len(scores) == 1 else None


def read_constraint(location: etree._Element) -> Constraint:
    """Return a `cli-` constraint with all that is needed to write it back."""
    kind = kind_of(location)
    constraint = Constraint(
        id=location.get("id", ""),
        vm=location.get("rsc", ""),
        node=node_of(location),
        kind=kind,
        expires=expiry_of(location) if _is_for_one_node(location) else None,
        score=_find_only_score(location) if kind is ConstraintKind.CUSTOM else None,
    )
    usual = etree.fromstring(format_constraint(constraint))
    if kind is not ConstraintKind.CUSTOM and _list_parts(usual) == _list_parts(location):
        return constraint
    text = etree.tostring(location, with_tail=False).decode()
    return replace(constraint, xml=re.sub(r">\s+<", "><", text))


def _list_parts(location: etree._Element) -> list[object]:
    return [(each.tag, dict(each.items())) for each in location.iter("*")]


def members_of(root: etree._Element) -> dict[str, tuple[str, ...]]:
    """The primitives that an id in a constraint stands for. The id may be that of a primitive,
    group, clone, bundle, template or tag."""
    members: dict[str, list[str]] = {}
    for primitive in primitives(root):
        name = primitive.get("id", "")
        above = [each.get("id") for each in primitive.iterancestors(*_COLLECTIVES)]
        for known in (name, primitive.get("template"), *above):
            if known is not None:
                members.setdefault(known, []).append(name)
    for tag in root.iterfind("configuration/tags/tag"):
        listed = [each.get("id", "") for each in tag.iterfind("obj_ref")]
        tagged = [name for each in listed for name in members.get(each, ())]
        members.setdefault(tag.get("id", ""), tagged)
    return {known: tuple(names) for known, names in members.items()}


def permanent_bans(
    configured: ResolvedConfig, members: Mapping[str, tuple[str, ...]]
) -> dict[str, frozenset[str]]:
    """The nodes from which a primitive is permanently banned, by primitive."""
    root, nodes = configured.root, permanent_attributes(configured.root, configured.values)
    release = configured.release
    situations = {name: Situation(release, clock=None, node=node) for name, node in nodes.items()}
    banned: dict[str, set[str]] = {}
    wanted: dict[str, set[str]] = {}
    looked_for: dict[str, set[str]] = {}
    for location in root.iterfind("configuration/constraints/rsc_location"):
        if not is_of_site(location):
            continue
        vms = [vm for name in _subjects(root, location) for vm in members.get(name, ())]
        exclusive = location.get("resource-discovery") == "exclusive"
        for each in _evaluate(location, configured.tree, situations):
            for vm in vms if each.applies is not False else ():
                if exclusive:
                    looked_for.setdefault(vm, set()).add(each.node)
                if each.applies and (each.score or 0) <= -INFINITY:
                    banned.setdefault(vm, set()).add(each.node)
                elif each.may_allow:
                    wanted.setdefault(vm, set()).add(each.node)
    if truth(configured.options.get("symmetric-cluster")) is False:
        for vm in {name for names in members.values() for name in names}:
            banned.setdefault(vm, set()).update(nodes.keys() - wanted.get(vm, set()))
    for vm, known in looked_for.items():
        banned.setdefault(vm, set()).update(nodes.keys() - known)
    return {vm: frozenset(names) for vm, names in banned.items()}


def favoured_nodes(
    configured: ResolvedConfig, members: Mapping[str, tuple[str, ...]]
) -> dict[str, frozenset[str]]:
    """By primitive, the nodes that its permanent scores put above its last resort."""
    root, nodes = configured.root, permanent_attributes(configured.root, configured.values)
    release = configured.release
    situations = {name: Situation(release, clock=None, node=node) for name, node in nodes.items()}
    scores: dict[str, Counter[str]] = {}
    for location in root.iterfind("configuration/constraints/rsc_location"):
        if is_of_site(location):
            given = dict(_scores(location, configured.tree, situations))
            for vm in {vm for name in _subjects(root, location) for vm in members.get(name, ())}:
                scores.setdefault(vm, Counter()).update(given)
    found = {}
    for vm, own in scores.items():
        lowest = min((own[node] for node in nodes if own[node] > -INFINITY // 2), default=0)
        found[vm] = frozenset(node for node in nodes if own[node] > lowest)
    return found


def fixed_scores(
    root: etree._Element, members: Mapping[str, tuple[str, ...]]
) -> dict[str, Counter[str]]:
    """By primitive and node, the sum of the site's scores that depend on no rule."""
    scores: dict[str, Counter[str]] = {}
    for location in root.iterfind("configuration/constraints/rsc_location[@node]"):
        if is_of_site(location) and _role(location) in _EVERY_ROLE:
            for vm in {vm for name in _subjects(root, location) for vm in members.get(name, ())}:
                scores.setdefault(vm, Counter())[location.get("node", "")] += _score(location) or 0
    return scores


def unprobed(
    configured: ResolvedConfig, members: Mapping[str, tuple[str, ...]]
) -> dict[str, tuple[str, ...]]:
    """The nodes where Pacemaker never probes for a primitive, by primitive.

    `exclusive` overrides `never`, which overrides the default (`pcmk__apply_location` of 2.1.5). If
    a rule cannot be evaluated, the worst is assumed: no probe.
    """
    nodes = {name: configured.situation(node=node) for name, node in configured.nodes.items()}
    silent = {
        name
        for name, node in configured.nodes.items()
        if node.attributes.get("#kind") != "cluster"
        and truth(node.attributes.get("resource-discovery-enabled")) is False
    }
    never: dict[str, set[str]] = {}
    exclusive: dict[str, set[str]] = {}
    for location in configured.root.iterfind("configuration/constraints/rsc_location"):
        mode = location.get("resource-discovery")
        if mode not in ("never", "exclusive"):
            continue
        by_vm = never if mode == "never" else exclusive
        for name in _subjects(configured.root, location):
            for vm in members.get(name, ()):
                named = _named(location, configured.tree, nodes, unknown=mode == "never")
                by_vm.setdefault(vm, set()).update(named)
    if not (silent or never or exclusive):
        return {}
    found: dict[str, tuple[str, ...]] = {}
    for vm in {name for names in members.values() for name in names}:
        alone = exclusive.get(vm)
        without = never.get(vm, set()) if alone is None else nodes.keys() - alone
        if without := without | silent:
            found[vm] = tuple(sorted(without))
    return found


def _named(
    location: etree._Element, tree: IdIndex, nodes: Mapping[str, Situation], *, unknown: bool
) -> Iterator[str]:
    """The nodes to which a constraint applies. `unknown`: include those for which that cannot be
    determined."""
    if (node := location.get("node")) is not None:
        yield node
    for rule in map(tree.resolved, location.iterfind("rule")):
        for name, situation in nodes.items():
            holding = holds(rule, tree, situation) if rule is not None else None
            if holding or (holding is None and unknown):
                yield name


def current_obstacles(
    configured: ResolvedConfig, members: Mapping[str, tuple[str, ...]]
) -> Iterator[tuple[str, Obstacle]]:
    """Pairs of a primitive and what keeps it from a node now. The constraints of earlier moves are
    left out, because a move lifts them."""
    root = configured.root
    situations = {name: configured.situation(node=node) for name, node in configured.nodes.items()}
    tree, is_opt_in = configured.tree, truth(configured.options.get("symmetric-cluster")) is False
    offers: dict[tuple[str, str], list[_Score]] = {}
    for location in root.iterfind("configuration/constraints/rsc_location"):
        name = location.get("id", "")
        vms = [vm for each in _subjects(root, location) for vm in members.get(each, ())]
        scores = [*_evaluate(location, tree, situations)]
        for vm, score in product(vms, scores) if is_opt_in else ():
            offers.setdefault((vm, score.node), []).append(score)
        if is_of_site(location):
            exclusive = location.get("resource-discovery") == "exclusive"
            for obstacle in _why_not(name, scores, tree, situations, exclusive=exclusive):
                yield from ((vm, obstacle) for vm in vms)
    for vm in {name for names in members.values() for name in names} if is_opt_in else ():
        for node, situation in situations.items():
            scores = offers.get((vm, node), [])
            if not any(each.may_allow for each in scores):
                missed = (
                    each.explain(tree, situation) for each in scores if (each.score or 0) >= 0
                )
                grounds = max(missed, key=lambda each: each.is_transient, default=Grounds())
                why = "symmetric-cluster is false, and no constraint lets it run there"
                yield vm, make_obstacle(node, why, grounds, is_of_location=True)


def compare_nodes(
    configured: ResolvedConfig, vm: str, better: str, worse: str
) -> Iterator[tuple[str, int, int]]:
    """Yield the site's constraints that now give the VM a higher score on one node than on another:
    each id with its scores on the `better` node and on the `worse`."""
    root, members = configured.root, members_of(configured.root)
    situations = {name: configured.situation(node=node) for name, node in configured.nodes.items()}
    for location in filter(is_of_site, root.iterfind("configuration/constraints/rsc_location")):
        if any(vm in members.get(each, ()) for each in _subjects(root, location)):
            scores: Counter[str] = Counter()
            for node, score in _scores(location, configured.tree, situations):
                scores[node] += score
            if scores[better] > scores[worse]:
                yield location.get("id", ""), scores[better], scores[worse]


def make_obstacle(
    node: str, reason: str, grounds: Grounds, *, is_of_location: bool = False
) -> Obstacle:
    """Return the obstacle of a rule, which names the values that decide it."""
    return Obstacle(
        node,
        f"{reason}, because {grounds}" if grounds.values else reason,
        is_of_location=is_of_location,
        condition=str(grounds) if grounds.is_transient else "",
    )


class Restriction(Struct, frozen=True):
    """A location constraint with an infinite score, as it applies now."""

    id: str
    resource: str
    """The primitive, group or clone that it names."""
    primitives: tuple[str, ...]
    banned: tuple[str, ...]
    preferred: tuple[str, ...]
    promoted: bool
    """Whether it only says where the resource is promoted."""
    grounds: tuple[tuple[str, Grounds], ...] = ()
    """For each banned node, what makes the rule apply there."""
    is_of_site: bool = True
    """Whether it is anything but what a move or a ban leaves behind."""

    def restricts(self, needs: Mapping[str, bool]) -> bool:
        """Whether it applies to one of these primitives, each with whether it must be promoted."""
        return any(needs[each] or not self.promoted for each in self.primitives if each in needs)


def read_restrictions(
    configured: ResolvedConfig,
    members: Mapping[str, tuple[str, ...]],
    of: Collection[str],
    *,
    with_doubtful: bool = False,
) -> Iterator[Restriction]:
    """Those on these primitives, also of moves, bans and DRBD's fence handler. `with_doubtful`: a
    node also counts as preferred if it is not known whether the rule applies."""
    root, tree = configured.root, configured.tree
    situations = {name: configured.situation(node=node) for name, node in configured.nodes.items()}
    counted = (True, None) if with_doubtful else (True,)
    for location in root.iterfind("configuration/constraints/rsc_location"):
        for resource in _subjects(root, location):
            named = tuple(each for each in members.get(resource, ()) if each in of)
            for roles in (_EVERY_ROLE, PROMOTED) if named else ():
                scores = [*_evaluate(location, tree, situations, roles)]
                bans = _find_bans(scores, tree, situations)
                high = (each for each in scores if (each.score or 0) >= INFINITY)
                homes = dict.fromkeys(each.node for each in high if each.applies in counted)
                preferred = tuple(node for node in homes if node not in bans)
                if bans or preferred:
                    name, promoted = location.get("id", ""), roles == PROMOTED
                    yield Restriction(
                        name,
                        resource,
                        named,
                        (*bans,),
                        preferred,
                        promoted,
                        is_of_site=is_of_site(location),
                        grounds=(*bans.items(),),
                    )


def _find_bans(
    scores: Iterable[_Score], tree: IdIndex, situations: Mapping[str, Situation]
) -> dict[str, Grounds]:
    """Return the nodes that are certain to get -INFINITY, each with its most lasting grounds."""
    bans: dict[str, Grounds] = {}
    for each in scores:
        is_ban = each.applies and (each.score or 0) <= -INFINITY
        if is_ban and (each.node not in bans or bans[each.node].is_transient):
            situation = situations.get(each.node)
            bans[each.node] = each.explain(tree, situation) if situation else Grounds()
    return bans


def _why_not(
    name: str,
    scores: Sequence[_Score],
    tree: IdIndex,
    situations: Mapping[str, Situation],
    *,
    exclusive: bool,
) -> Iterator[Obstacle]:
    bans = _find_bans(scores, tree, situations)
    high = (each.node for each in scores if each.applies and (each.score or 0) >= INFINITY)
    homes = [node for node in dict.fromkeys(high) if node not in bans]
    possible = [each for each in scores if each.applies is not False]
    named = {each.node for each in possible}
    doubtful = {each.node: each for each in possible if (each.score or 0) <= -INFINITY}
    for node, situation in situations.items():
        if node in bans:
            yield make_obstacle(node, f"{name} bans it from there", bans[node], is_of_location=True)
        elif exclusive and node not in named:
            why = f"{name} allows probes for it only on other nodes (resource-discovery)"
            yield Obstacle(node, why, is_of_location=True)
        elif node in doubtful:
            values = doubtful[node].explain(tree, situation).values
            yield make_obstacle(node, f"{name} may ban it from there", Grounds(values))
        elif homes and node not in homes:
            why = f"{name} prefers it on {' or '.join(homes)} with INFINITY"
            yield Obstacle(node, why, is_of_location=True, is_preference=True)


def _subjects(root: etree._Element, location: etree._Element) -> Iterator[str]:
    """The ids that a constraint names. A pattern matches only top-level resources."""
    for reference in (location, *location.iterfind("resource_set/resource_ref")):
        yield from filter(None, [reference.get("rsc") or reference.get("id")])
    pattern = location.get("rsc-pattern")
    if pattern is not None:
        try:
            expression = re.compile(pattern.removeprefix("!"))
        except re.error:
            return
        for element in root.iterfind("configuration/resources/*[@id]"):
            found = expression.search(element.get("id", "")) is not None
            if element.tag != "template" and found != pattern.startswith("!"):
                yield element.get("id", "")


class _Score(Struct, frozen=True):
    """What a constraint, or one of its rules, gives a node."""

    node: str
    score: int | None
    """`None` if it comes from an attribute whose value is not known, or is a colour."""
    applies: bool | None = True
    rule: etree._Element | None = None

    def explain(self, tree: IdIndex, situation: Situation) -> Grounds:
        if self.rule is None:
            return Grounds()
        grounds = find_grounds(self.rule, tree, situation)
        if self.applies is False or (name := self.rule.get("score-attribute")) is None:
            return grounds
        own = describe_attribute(name, situation.node)
        values = tuple(dict.fromkeys((*own.values, *grounds.values)))
        return Grounds(values, own.is_transient or grounds.is_transient)

    @property
    def may_allow(self) -> bool:
        """Whether it may open the node in a cluster that is not symmetric."""
        return self.applies is not False and (self.score is None or self.score >= 0)


def _evaluate(
    location: etree._Element,
    tree: IdIndex,
    situations: Mapping[str, Situation],
    roles: Collection[str | None] = _EVERY_ROLE,
) -> Iterator[_Score]:
    """Yield the scores of one constraint for these roles, whether or not they apply."""
    node, score = location.get("node"), _score(location)
    if node is not None and score is not None and _role(location) in roles:
        yield _Score(node, score)
    for rule in map(tree.resolved, location.iterfind("rule")):
        if rule is None or (_role(rule) or _role(location)) not in roles:
            continue
        attribute, score = rule.get("score-attribute"), _score(rule)
        for name, situation in situations.items() if attribute or score is not None else ():
            applies = holds(rule, tree, situation)
            if attribute and situation.node is not None:
                value = situation.node.attributes.get(attribute)
                score = None if value is None else score_of(value)
                if value is None and situation.node.complete and applies:
                    score, applies = -INFINITY, None  # A ban, in some releases.
            yield _Score(name, score, applies, rule)


def _scores(
    location: etree._Element,
    tree: IdIndex,
    situations: Mapping[str, Situation],
    roles: Collection[str | None] = _EVERY_ROLE,
) -> Iterator[tuple[str, int]]:
    """Nodes and scores of one constraint for these roles, as far as they are certain."""
    for each in _evaluate(location, tree, situations, roles):
        if each.applies and each.score is not None:
            yield each.node, each.score


def _role(element: etree._Element) -> str | None:
    said = element.get("role")
    return said.lower() if said is not None else None


def _score(element: etree._Element) -> int | None:
    said = element.get("score")
    return score_of(said) if said is not None else None
