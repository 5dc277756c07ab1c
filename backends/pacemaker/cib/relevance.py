"""Decides whether a change of the CIB can affect what Pacemaker does. Pure.

Every difference counts, unless it is one of these:

- the CIB's version and author, comments, and descriptions;
- `last-lrm-refresh`, which tools set only to make the scheduler run;
- utilization under the default placement strategy;
- a node attribute that neither Pacemaker nor vmferry reads, and that nothing else mentions.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from lxml import etree

from backends.model.errors import BadAnswer
from backends.pacemaker.xml import parse

_BOOKKEEPING = frozenset(
    {"epoch", "num_updates", "cib-last-written", "execution-date", "crm-debug-origin"}
    | {"update-origin", "update-client", "update-user", "description"}
)
_BUILT_IN = re.compile(
    "standby|maintenance|shutdown|terminate|probe_complete|resource-discovery-enabled"
    "|site-name|cluster-name|(#|fail-count-|last-failure-|master-|promot|pcmk|vmferry).*"
)
_WORD = re.compile(r"[\w.-]+")
_SUBMATCH = re.compile(r"%\d")
"""With `rsc-pattern`, a rule can build the name of an attribute from that of a resource."""
_NODE_ATTRIBUTES = (
    "configuration/nodes/node/instance_attributes/nvpair",
    "status/node_state/transient_attributes/instance_attributes/nvpair",
)
_SETS = ("instance_attributes", "utilization", "cluster_property_set", "transient_attributes")
_STRATEGY = "placement-strategy"


def is_relevant_change(before: bytes, after: bytes, planned: str = "") -> bool:
    """Return whether a verdict about the CIB `before` may be wrong for the CIB `after`.

    `planned`: the text of commands that are about to be sent. Whatever they mention is relevant.
    """
    try:
        return before != after and _extract(before, planned) != _extract(after, planned)
    except BadAnswer:
        return True


def _extract(cib: bytes, planned: str) -> list[object]:
    """Return the relevant elements in order: tag, number of children, and XML attributes."""
    root = parse(cib, "cibadmin")
    etree.strip_elements(root, etree.Comment)
    etree.strip_attributes(root, *_BOOKKEEPING)
    shared = {each.get("id-ref") for each in root.iterfind("configuration//*[@id-ref]")}
    for pair in [*_find_unread_pairs(root, planned)]:
        if shared.isdisjoint(each.get("id") for each in (pair, *pair.iterancestors(*_SETS))):
            _remove(pair)
    for each in reversed([*root.iter(*_SETS)]):
        if len(each) == 0 and each.get("id-ref") is None:
            _remove(each)
    return [(each.tag, len(each), dict(each.items())) for each in root.iter("*")]


def _find_unread_pairs(root: etree._Element, planned: str) -> Iterator[etree._Element]:
    options = root.findall("configuration/crm_config//nvpair")
    yield from (each for each in options if each.get("name") == "last-lrm-refresh")
    strategies = root.iterfind(f"configuration//nvpair[@name='{_STRATEGY}']")
    if _STRATEGY not in planned and all(each.get("value") == "default" for each in strategies):
        yield from root.iterfind("configuration//utilization/nvpair")
    yield from _find_unread_node_attributes(root, planned)


def _find_unread_node_attributes(root: etree._Element, planned: str) -> Iterator[etree._Element]:
    """Any mention counts as a use: in a rule, a colocation, a fencing level, or a parameter."""
    pairs = {pair for path in _NODE_ATTRIBUTES for pair in root.iterfind(path)}
    others = (each for each in root.iterfind("configuration//*") if each not in pairs)
    values = {str(value) for each in others for key, value in each.items() if key != "id"}
    text = " ".join((planned, *values)).lower()
    if _SUBMATCH.search(text) and root.find("configuration//*[@rsc-pattern]") is not None:
        return
    mentioned = {*_WORD.findall(text)}
    for pair in pairs:
        name = pair.get("name", "").lower()
        if not _BUILT_IN.fullmatch(name) and not mentioned.issuperset(_WORD.findall(name)):
            yield pair


def _remove(element: etree._Element) -> None:
    if (parent := element.getparent()) is not None:
        parent.remove(element)
