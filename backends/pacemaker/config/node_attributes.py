"""The attributes of nodes, as rules see them. Pure.

Source: `unpack_nodes` and `add_node_attrs` of 2.1.5. There are permanent attributes, transient
ones, which override them, and a few that Pacemaker adds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from lxml import etree

from backends.model.commands.node_commands import ROLLING_REBOOT
from backends.pacemaker.config.nvpairs import Values
from backends.pacemaker.config.rules import Node
from backends.pacemaker.xml import primitives, truth

_SETS = "instance_attributes"
_CLUSTER = "cluster-name"

Read = Callable[[etree._Element | None, str], Values]
"""Reads the nvpair sets with this tag below an element."""


def permanent_attributes(root: etree._Element, read: Read) -> dict[str, Node]:
    """The permanent attributes of each node, from the configuration alone. Others may exist, and
    may change."""
    found: dict[str, Node] = {}
    remote = dict(_remote(root))
    for element in root.iterfind("configuration/nodes/node"):
        name = element.get("uname", "")
        kind = "remote" if element.get("type") == "remote" else "cluster"
        kind = remote.pop(name, kind)
        added = {"#uname": name, "#id": element.get("id", ""), "#kind": kind}
        found[name] = Node({**read(element, _SETS), **added}, complete=False)
    for name, kind in remote.items():
        found[name] = Node({"#uname": name, "#id": name, "#kind": kind}, complete=False)
    return found


def names_of_nodes(root: etree._Element) -> frozenset[str]:
    """All nodes in the configuration, including those that resources create."""
    own = (node.get("uname", "") for node in root.iterfind("configuration/nodes/node"))
    return frozenset([*own, *dict(_remote(root))])


def _remote(root: etree._Element) -> Iterator[tuple[str, str]]:
    """Names and kinds of the nodes that resources create. They may be missing from the `nodes`
    section."""
    for primitive in primitives(root):
        if (primitive.get("provider"), primitive.get("type")) == ("pacemaker", "remote"):
            yield primitive.get("id", ""), "remote"
        for values in primitive.iterchildren("meta_attributes"):
            for pair in values.iterchildren("nvpair"):
                if pair.get("name") == "remote-node" and (name := pair.get("value")):
                    yield name, "container"


def standby_until_reboot(root: etree._Element) -> dict[str, bool]:
    """By node: whether it is in standby until its Pacemaker stops (`crm_standby --lifetime
    reboot`). Such a value overrides the permanent one. Most nodes have none."""
    return {
        state.get("uname", ""): truth(pair.get("value")) is True
        for state in root.iterfind("status/node_state")
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair")
        if pair.get("name") == "standby"
    }


def rolling_reboots(root: etree._Element) -> dict[str, str]:
    """By node: the mark of the rolling reboot that is still going to reboot it."""
    return {
        node.get("uname", ""): pair.get("value", "")
        for node in root.iterfind("configuration/nodes/node")
        for pair in node.iterfind(f"{_SETS}/nvpair")
        if pair.get("name") == ROLLING_REBOOT
    }


def standby_in_the_way(root: etree._Element) -> Iterator[tuple[str, tuple[str, ...]]]:
    """The nodes whose permanent standby `crm_standby` cannot change, and the ids of the values that
    prevent it. If several sets contain it, the command exits with 109. A value in a set with a rule
    counts only while that rule holds."""
    for node in root.iterfind("configuration/nodes/node"):
        pairs = [p for p in node.iterfind(f"{_SETS}/nvpair") if p.get("name") == "standby"]
        if len(pairs) > 1 or node.find(f"{_SETS}/rule/../nvpair[@name='standby']") is not None:
            yield node.get("uname", ""), tuple(pair.get("id", "") for pair in pairs)


def current_attributes(root: etree._Element, read: Read, options: Values) -> dict[str, Node]:
    """The current attributes of each node, transient ones included."""
    states = {state.get("uname"): state for state in root.iterfind("status/node_state")}
    every = root.iterfind("configuration/nodes/node")
    permanent = {n.get("uname", ""): read(n, _SETS).unsure for n in every}
    changing = _list_transient(root)
    found: dict[str, Node] = {}
    for name, node in permanent_attributes(root, read).items():
        state = states.get(name)
        transient = state.find("transient_attributes") if state is not None else None
        now = read(transient, _SETS)
        known = {**node.attributes}
        if name in permanent:
            _add_site(known, options)
        known.update(now)
        _add_site(known, options)
        known["#is_dc"] = str(known["#id"] == root.get("dc-uuid")).lower()
        unsure = permanent.get(name, frozenset()) | now.unsure | (options.unsure & {_CLUSTER})
        sure = {k: v for k, v in known.items() if k not in now.unsure}
        found[name] = Node(sure, not unsure, changing)
    return found


def _list_transient(root: etree._Element) -> frozenset[str]:
    """Return the names of the transient attributes of all nodes. One that marks where a single
    `attribute` resource runs is left out: it fails over with that resource."""
    pairs = root.iterfind(f"status/node_state/transient_attributes/{_SETS}/nvpair")
    names = {pair.get("name", "") for pair in pairs}
    for path in ("primitive", "group/primitive") if names else ():
        for marker in root.iterfind(f"configuration/resources/{path}[@type='attribute']"):
            pair = marker.find(f"{_SETS}/nvpair[@name='name']")
            names.discard(f"opa-{marker.get('id')}" if pair is None else pair.get("value", ""))
    return frozenset(names)


def _add_site(known: dict[str, str], options: Values) -> None:
    """Pacemaker derives a node's site once, as soon as it has read the first attributes. So if the
    cluster has a name, a transient `site-name` comes too late."""
    cluster = options.get(_CLUSTER)
    if cluster is not None:
        known["#cluster-name"] = cluster
    site = known.get("site-name", cluster)
    if site is not None:
        known.setdefault("#site-name", site)
