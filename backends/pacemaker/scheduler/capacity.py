"""On which nodes the utilization of resources may exceed the capacity. Pure.

Source: `pcmk_sched_utilization.c` of 2.1.5. Whatever the `placement-strategy`, utilization only
rules out nodes that are full, and chooses among equal scores.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

from lxml import etree

from backends.pacemaker.xml import number


def is_plain(root: etree._Element) -> bool:
    """Whether each node and primitive states its own numbers: once, and without rules."""
    return not root.xpath(
        "configuration//utilization"
        "[rule or preceding-sibling::utilization or not(parent::node or parent::primitive)]"
    ) and all(
        pair.get("value", "").isdecimal()
        for pair in root.iterfind("configuration//utilization/nvpair")
    )


def find_full_nodes(root: etree._Element, homes: Mapping[str, Collection[str]]) -> set[str]:
    """The nodes that may lack capacity. `homes`: the nodes on which resources are certain to stay.
    Every other resource counts on all nodes."""
    free = {
        node.get("uname", ""): _sum_utilization(node)
        for node in root.iterfind("configuration/nodes/node")
    }
    for resource in root.iterfind("configuration/resources/*"):
        need = _sum_utilization(resource)
        for node in homes.get(resource.get("id", ""), free):
            free.setdefault(node, Counter()).subtract(need)
    return {node for node, rest in free.items() if min(rest.values(), default=0) < 0}


def _sum_utilization(element: etree._Element) -> Counter[str]:
    total: Counter[str] = Counter()
    for pair in element.iterfind(".//utilization/nvpair"):
        total[pair.get("name", "")] += number(pair.get("value")) or 0
    return total
