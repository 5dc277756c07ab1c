"""What a CIB says of its resources beyond their state: what they depend on, what the fence devices
fence, and the cluster options that are not at their default. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from lxml import etree

from backends.model.resources import Dependency, ResourceSettings
from backends.pacemaker.cib.dependencies import colocation_pairs, order_pairs
from backends.pacemaker.cib.fencing import targets_of
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.config.defaults import changed_options
from backends.pacemaker.config.nvpairs import INFINITY, score_of

_RESOURCES = ("primitive", "group", "clone", "master", "bundle")
_ONLY_IF_BOTH = frozenset({"optional", "serialize"})


def parse_resource_settings(cib: bytes) -> ResourceSettings:
    """Parse the output of `cibadmin --query`. Raises `BadAnswer`."""
    shared = read_shared(cib)
    root, configured = shared.root, shared.resolve()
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
        for then, first in order_pairs(rule):
            yield then.id, Dependency(rule.get("id", ""), "order", first.id, text)


def _colocations(root: etree._Element) -> Iterator[tuple[str, Dependency]]:
    for rule in root.iterfind("configuration/constraints/rsc_colocation"):
        score = score_of(rule.get("score")) or 0
        text = "not with" if score < 0 else "with"
        if abs(score) < INFINITY:
            text = f"if possible, {text}"
        for dependent, other in colocation_pairs(rule):
            yield dependent.id, Dependency(rule.get("id", ""), "colocation", other.id, text)
