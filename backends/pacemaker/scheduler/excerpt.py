"""Leaves out of a CIB what cannot influence a move, so that the scheduler answers sooner. Pure.

Sources: `pcmk_sched_primitive.c`, `pcmk_sched_nodes.c` and `pcmk_sched_clone.c` of 2.1.5. A
resource goes to the node with its highest score. Only among equal scores does the number of other
resources on a node count, and only with utilization their size. So a resource whose best node is
certain from its own stickiness and constraints stays where it is, whatever moves, and the scheduler
need not know it. If that is not certain of every resource, there is no excerpt. Clones, groups and
resources that follow or avoid others always stay in it. So do those that have failed: where they
start again may depend on the others, but no other depends on that.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from lxml import etree
from msgspec import Struct

from backends.pacemaker.cib.activity import Activity, activities
from backends.pacemaker.cib.end_dates import remove_holders
from backends.pacemaker.config.nvpairs import INFINITY, Values, score_of
from backends.pacemaker.config.resolver import Primitive, ResolvedConfig
from backends.pacemaker.config.rules import Situation, holds
from backends.pacemaker.scheduler import capacity
from backends.pacemaker.xml import number, truth

_HALTING_OPTIONS = ("maintenance-mode", "stop-all-resources")
_NOT_ON_EVERY_NODE = frozenset({"clone-max", "clone-node-max", "globally-unique", "promotable"})
_EMPTIES_NODE = "configuration//*[@on-fail='standby' or (@name='on-fail' and @value='standby')]"
_SIMPLE_LOCATION = frozenset({"id", "rsc", "node", "score", "role"})


class Excerpt(Struct, frozen=True):
    """A part of a CIB in which moves have the same effects."""

    root: etree._Element
    returning: bool
    """Whether a VM may move on once the constraint of its move is removed."""
    tied: bool
    """Whether a VM follows or avoids others, so that they may have to move as well."""
    uncertain_nodes: frozenset[str]
    """Targets that may lack the capacity, or leave a resource with two equally good nodes. Only the
    whole CIB decides a move to them."""
    recovering: frozenset[str]
    """Resources that Pacemaker may start or recover, with the move or without."""


class _Uncertain(Exception):
    """Something here may depend on the rest of the cluster."""


def excerpt(root: etree._Element, vms: Collection[str], nodes: Collection[str]) -> Excerpt | None:
    """The part of the CIB that decides moves of these VMs to any of these nodes; `None` if that is
    the whole CIB. Changes `root`."""
    remove_holders(root)  # Any reference would rule the excerpt out.
    try:
        cluster = _Cluster(root, frozenset(vms))
        recovering = frozenset(filter(cluster.is_recovering, cluster.primitives))
        unneeded = set(filter(cluster.is_unaffected, cluster.primitives.keys() - recovering))
        returning = any(cluster.leaves(vm, node) for vm in vms for node in nodes)
        full_nodes = cluster.find_full_nodes(unneeded)
        _require(not (full_nodes and returning))
    except _Uncertain:
        return None
    uncertain_nodes = full_nodes | cluster.find_unstable_targets(nodes)
    _remove(root, unneeded)
    etree.strip_elements(root, "utilization")
    return Excerpt(root, returning, cluster.is_tied(vms), uncertain_nodes, recovering)


@dataclass(slots=True)
class _Links:
    """What the constraints say of each resource."""

    scores: dict[str, dict[str, int]] = field(default_factory=lambda: defaultdict(dict))
    """Location scores, by resource and node."""
    tied: set[str] = field(default_factory=set)
    """Resources that follow or avoid others, or depend on a ticket."""
    dependents: dict[str, dict[str, bool]] = field(default_factory=dict)
    """For each resource, those that are placed after it: true if with it, false if elsewhere."""


class _Cluster:
    """Raises `_Uncertain` as soon as the excerpt is ruled out."""

    def __init__(self, root: etree._Element, moving: frozenset[str]) -> None:
        self._configured = ResolvedConfig(root)
        self._moving = moving
        _require(self._configured.root is root)  # otherwise its schema is an older one
        _require(root.get("have-quorum") == "1" and not root.xpath("configuration//@id-ref"))
        self._check_options()
        nodes = self._configured.nodes
        _require(all(node.attributes.get("#kind") == "cluster" for node in nodes.values()))
        self._nodes = frozenset(nodes)
        resources = root.find("configuration/resources")
        _require(resources is not None)
        assert resources is not None
        tops = [each for each in resources.iterchildren("*") if each.tag != "template"]
        self.primitives = {p.get("id", ""): p for p in tops if p.tag == "primitive"}
        self._clones = {c.get("id", ""): c for c in tops if c.tag == "clone"}
        self._groups = {g.get("id", ""): g for g in tops if g.tag == "group"}
        self._known = self.primitives | self._clones | self._groups
        _require(len(self._known) == len(tops))
        _require(moving <= self.primitives.keys())
        self._links = self._read_constraints(root)
        self._activities = activities(root)
        for clone in self._clones.values():
            self._check_clone(clone)
        for group in self._groups.values():
            self._check_group(group)
        _require(not self._has_equal_nodes(target=None))

    def _check_options(self) -> None:
        options = self._configured.options
        _require(not options.unsure and truth(options.get("symmetric-cluster")) is not False)
        _require(options.get("node-health-strategy", "none").lower() == "none")
        _require(not any(truth(options.get(name)) for name in _HALTING_OPTIONS))

    def _read_constraints(self, root: etree._Element) -> _Links:
        links = _Links()
        for constraint in root.iterfind("configuration/constraints/*"):
            _require(constraint.find("resource_set") is None)
            match constraint.tag:
                case "rsc_location":
                    self._add_location(links, constraint)
                case "rsc_order":
                    one, other = constraint.get("first", ""), constraint.get("then", "")
                    self._tie(links, one, other, simply=other in self.primitives)
                case "rsc_colocation":
                    one, other = constraint.get("with-rsc", ""), constraint.get("rsc", "")
                    _require(abs(score_of(constraint.get("score")) or 0) == INFINITY)
                    follows = score_of(constraint.get("score")) == INFINITY
                    self._tie(links, one, other, simply=other in self.primitives and follows)
                    links.dependents.setdefault(one, {})[other] = follows
                case "rsc_ticket":
                    links.tied.add(constraint.get("rsc", ""))
                case _:
                    raise _Uncertain
        return links

    def _add_location(self, links: _Links, constraint: etree._Element) -> None:
        name = constraint.get("rsc", "")
        _require(name in self._known and _SIMPLE_LOCATION.issuperset(constraint.keys()))
        scores = links.scores[name]
        for element in (constraint, *constraint.iterchildren("*")):
            _require(element.get("role", "Started").lower() == "started")
            for node in self._nodes_of(element):
                score = score_of(element.get("score", "bogus"))
                _require(score is not None)
                scores[node] = _sum(scores.get(node, 0), score or 0)

    def _nodes_of(self, location: etree._Element) -> Iterator[str]:
        """The nodes to which a location constraint or one of its rules applies."""
        if location.tag != "rule":
            yield from filter(None, [location.get("node")])
            return
        _require("score-attribute" not in location.attrib)
        for name, node in self._configured.nodes.items():
            situation = Situation(self._configured.release, clock=None, node=node)
            holding = holds(location, self._configured.tree, situation)
            _require(holding is not None)
            if holding:
                yield name

    def _tie(self, links: _Links, first: str, then: str, *, simply: bool) -> None:
        """A primitive that needs a clone on its node does not influence the clone, nor other
        resources that need it."""
        _require(first in self._known and then in self._known)
        if not (first in self._clones and simply):
            links.tied |= {first, then}

    def _check_clone(self, clone: etree._Element) -> None:
        """A clone that runs on every node runs there whatever else does."""
        scores = self._links.scores.get(clone.get("id", ""), {})
        _require(all(score <= -INFINITY for score in scores.values()))
        for element in clone.iter("primitive"):
            meta = self._configured.primitive(element).meta()
            _require(not meta.unsure and not meta.keys() & _NOT_ON_EVERY_NODE)

    def _check_group(self, group: etree._Element) -> None:
        """A group stays where all of it runs, if nothing draws it elsewhere."""
        members = [self._configured.primitive(each) for each in group.iterchildren("primitive")]
        places = [self._activities.get(each.id, Activity()).nodes for each in members]
        _require(bool(places) and len(places[0]) == 1 and places.count(places[0]) == len(places))
        for node, score in self._links.scores.get(group.get("id", ""), {}).items():
            _require(score >= 0 if node in places[0] else score <= 0)
        for member in members:
            _require(not member.meta().unsure and _stickiness(member.meta()) > 0)

    def _has_equal_nodes(self, target: str | None) -> bool:
        """Whether dependents make two nodes equally good for a resource, once the moving VMs run on
        `target`; `None` asks about now. The number of all resources on these nodes decides then."""
        for name in self._links.dependents.keys() - self._clones.keys():
            scores = self._merge_scores(name, target, frozenset())
            for here in self._sum_stickiness(name, target).keys() & scores.keys():
                candidates = [score for score in scores.values() if score >= scores[here]]
                if len(set(candidates)) < len(candidates):
                    return True
        return False

    def _merge_scores(
        self, name: str, target: str | None, visited: frozenset[str]
    ) -> dict[str, int]:
        """Return the resource's score for each node, with the preferences of its dependents."""
        locations = self._links.scores[name]
        stickiness = self._sum_stickiness(name, target)
        scores = {node: _sum(locations.get(node, 0), stickiness[node]) for node in self._nodes}
        visited |= {name}
        for dependent, follows in self._links.dependents.get(name, {}).items():
            if dependent in visited:
                continue
            for node, score in self._merge_scores(dependent, target, visited).items():
                if follows:
                    scores[node] = _sum(scores[node], score)
                elif score > 0:
                    scores[node] = _sum(scores[node], -score)
        return scores

    def _sum_stickiness(self, name: str, target: str | None) -> Counter[str]:
        """Return the stickiness of a resource, with its members, on the nodes where it runs."""
        total: Counter[str] = Counter()
        for element in self._known[name].iter("primitive"):
            member = self._configured.primitive(element)
            nodes = self._activities.get(member.id, Activity()).nodes
            if nodes and target is not None and name in self._moving:
                nodes = {target}
            for node in nodes:
                total[node] += _stickiness(member.meta())
        return total

    def find_unstable_targets(self, targets: Collection[str]) -> frozenset[str]:
        """The targets after whose move the load of the nodes decides whether everything stays."""
        if not self.is_tied(self._moving):
            return frozenset()
        return frozenset(filter(self._has_equal_nodes, targets))

    def is_tied(self, vms: Collection[str]) -> bool:
        return not self._links.tied.isdisjoint(vms)

    def is_recovering(self, name: str) -> bool:
        """Whether the resource has failed or runs nowhere, and that concerns no other."""
        activity = self._activities.get(name, Activity())
        if name in self._moving or (activity.is_clean and activity.nodes):
            return False
        primitive = self._configured.primitive(self.primitives[name])
        meta = primitive.meta()
        if meta.unsure or _is_disabled(meta) or not self._is_free(name, primitive, meta):
            return False
        _require(not self._configured.root.xpath(_EMPTIES_NODE))
        return all(self._best(name, meta, node) == node for node in activity.nodes)

    def find_full_nodes(self, unaffected: Collection[str]) -> frozenset[str]:
        """The nodes that may have no room for the moving VMs. For all else there must be room."""
        if self._configured.options.get("placement-strategy", "default").lower() == "default":
            return frozenset()
        root = self._configured.root
        _require(capacity.is_plain(root))

        def locate(names: Collection[str]) -> dict[str, set[str]]:
            return {name: self._activities.get(name, Activity()).nodes for name in names}

        staying = locate(unaffected)
        _require(not capacity.find_full_nodes(root, staying | locate(self._moving)))
        return frozenset(capacity.find_full_nodes(root, staying))

    def is_unaffected(self, name: str) -> bool:
        """Whether the resource does the same, whatever moves, and influences no other. If not, it
        stays in the excerpt, but its node must be certain."""
        primitive = self._configured.primitive(self.primitives[name])
        meta, activity = primitive.meta(), self._activities.get(name, Activity())
        _require(not meta.unsure)
        if _is_disabled(meta) and not activity.nodes:
            free = self._is_free(name, primitive, meta) and activity.is_clean
            return free and name not in self._moving
        _require(len(activity.nodes) == 1)
        (here,) = activity.nodes
        best = self._best(name, meta, here)
        if name in self._moving:
            _require(max(self._links.scores[name].values(), default=0) < INFINITY)
            _require(activity.is_clean and self._is_calm(here))
            return False
        return (
            best == here
            and activity.is_clean
            and self._is_calm(here)
            and self._is_free(name, primitive, meta)
        )

    def _is_free(self, name: str, primitive: Primitive, meta: Values) -> bool:
        return (
            name not in self._links.tied
            and primitive.agent.startswith("ocf:")
            and truth(meta.get("is-managed")) is not False
            and not truth(meta.get("maintenance"))
        )

    def leaves(self, vm: str, node: str) -> bool:
        """Whether the VM, once it runs on this node, prefers another one."""
        return self._best(vm, self._configured.primitive(self.primitives[vm]).meta(), node) != node

    def _best(self, name: str, meta: Values, here: str) -> str:
        """The node with the highest score of a resource that runs `here`. No other node of the same
        score may come into question, also if the best ones do not take it."""
        stickiness = _stickiness(meta)
        scores = {node: self._links.scores[name].get(node, 0) for node in self._nodes}
        _require(stickiness > 0 and here in scores)
        own = _sum(scores.pop(here), stickiness)
        _require(own > 0)
        better = {node: score for node, score in scores.items() if score >= own}
        _require(len({own, *better.values()}) == 1 + len(better))
        return max(better, key=better.__getitem__, default=here)

    def _is_calm(self, name: str) -> bool:
        """Whether nothing makes resources leave the node."""
        node = self._configured.nodes[name]
        state = self._configured.root.find(f"status/node_state[@uname='{name}']")
        return (
            node.complete
            and state is not None
            and state.get("join") == state.get("expected") == "member"
            and _is_on(state.get("in_ccm"))
            and _is_on(state.get("crmd"))
            and not any(truth(node.attributes.get(name)) for name in ("standby", "maintenance"))
            and not any(_is_on(node.attributes.get(name)) for name in ("shutdown", "terminate"))
        )


def _require(certain: bool) -> None:
    if not certain:
        raise _Uncertain


def _is_disabled(meta: Values) -> bool:
    return meta.get("target-role", "").lower() == "stopped"


def _stickiness(meta: Values) -> int:
    return score_of(meta.get("resource-stickiness")) or 0


def _is_on(value: str | None) -> bool:
    """A flag, or the time since when it is set."""
    return truth(value) is True or value == "online" or (number(value) or 0) > 0


def _sum(one: int, other: int) -> int:
    """-INFINITY wins over everything, and INFINITY over the rest."""
    if -INFINITY in (one, other):
        return -INFINITY
    return max(-INFINITY, min(INFINITY, one + other))


def _remove(root: etree._Element, resources: Collection[str]) -> None:
    for element in list(mentions(root, resources)):
        parent = element.getparent()
        assert parent is not None
        parent.remove(element)
    # The schema allows neither a tag without members, nor a permission for what is gone.
    for tags in root.iterfind("configuration/tags"):
        tags[:] = tags.findall("tag[obj_ref]")
    etree.strip_elements(root, "acls")


def mentions(root: etree._Element, resources: Collection[str]) -> Iterator[etree._Element]:
    """The elements that belong to these primitives and to no other."""
    for path, names in _MENTIONS.items():
        for element in root.iterfind(path):
            if any(element.get(name) in resources for name in names):
                yield element


_MENTIONS: Mapping[str, tuple[str, ...]] = {
    "configuration/resources/primitive": ("id",),
    "configuration/constraints/*": ("rsc", "then"),
    "configuration/tags/tag/obj_ref": ("id",),
    "status/node_state/lrm/lrm_resources/lrm_resource": ("id",),
}
