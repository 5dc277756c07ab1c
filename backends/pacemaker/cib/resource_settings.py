"""What a CIB says of its resources beyond their state: what they depend on, what the fence devices
fence, and the cluster options that are not at their default. Pure.

Sources: "Pacemaker Explained" 2.1, "Specifying the Order in which Resources Should Start/Stop",
"Placing Resources Relative to other Resources" and "Resource Sets".
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise

from lxml import etree

from backends.model.resources import Dependency, ResourceSettings
from backends.pacemaker.cib.fencing import targets_of
from backends.pacemaker.config.defaults import changed_options
from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.xml import parse, truth

_RESOURCES = ("primitive", "group", "clone", "master", "bundle")
_ONLY_IF_BOTH = frozenset({"optional", "serialize"})


def parse_resource_settings(cib: bytes) -> ResourceSettings:
    """Parse the output of `cibadmin --query`. Raises `BadAnswer`."""
    root = parse(cib, "cibadmin")
    configured = ResolvedConfig(root)
    needs: dict[str, list[Dependency]] = defaultdict(list)
    for name, dependency in (*_orders(root), *_colocations(root)):
        needs[name].append(dependency)
    section = root.find("configuration/resources")
    resources = section.iter(*_RESOURCES) if section is not None else ()
    return ResourceSettings(
        order={each.get("id", ""): place for place, each in enumerate(resources)},
        needs={name: tuple(each) for name, each in needs.items()},
        fences={
            primitive.id: targets_of(primitive.parameters())
            for primitive in configured.primitives()
            if primitive.agent.startswith("stonith:")
        },
        options=tuple(changed_options(configured.options, configured.release)),
    )


def _orders(root: etree._Element) -> Iterator[tuple[str, Dependency]]:
    for rule in root.iterfind("configuration/constraints/rsc_order"):
        optional = rule.get("kind", "").lower() in _ONLY_IF_BOTH or rule.get("score") == "0"
        text = "if both start, after" if optional else "after"
        pairs = [(rule.get("then", ""), rule.get("first", ""))] if rule.get("then") else []
        for earlier, later in pairwise(_sets(rule)):
            pairs += [(then, first) for then in later for first in earlier]
        for then, first in (*pairs, *_within_sets(rule)):
            yield then, Dependency(rule.get("id", ""), "order", first, text)


def _colocations(root: etree._Element) -> Iterator[tuple[str, Dependency]]:
    for rule in root.iterfind("configuration/constraints/rsc_colocation"):
        score = score_of(rule.get("score")) or 0
        text = "not with" if score < 0 else "with"
        if abs(score) < INFINITY:
            text = f"if possible, {text}"
        pairs = [(rule.get("rsc", ""), rule.get("with-rsc", ""))] if rule.get("rsc") else []
        for dependent, other in pairwise(_sets(rule)):
            pairs += [(one, another) for one in dependent for another in other]
        for name, other_name in (*pairs, *_within_sets(rule)):
            yield name, Dependency(rule.get("id", ""), "colocation", other_name, text)


def _sets(rule: etree._Element) -> list[list[str]]:
    sets = rule.iterfind("resource_set")
    return [[each.get("id", "") for each in one.iterfind("resource_ref")] for one in sets]


def _within_sets(rule: etree._Element) -> Iterator[tuple[str, str]]:
    """In a sequential set, each resource depends on the one before it."""
    for one, names in zip(rule.iterfind("resource_set"), _sets(rule), strict=True):
        if truth(one.get("sequential")) is not False:
            yield from ((later, earlier) for earlier, later in pairwise(names))
