"""The node attributes that agents set when they start, and delete when they stop. Pure.

`crm_simulate` runs no agents, but location rules and promotions depend on these attributes.
Sources: `ping`, `ifspeed`, `attribute` and `Stateful` of Pacemaker 2.1.5; `ethmonitor` of
resource-agents 4.12; `drbd` and `drbd-attr` of drbd-utils 9.22.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping

from lxml import etree
from msgspec import Struct

from backends.model.plan import Action, ActionKind
from backends.pacemaker.config.resolver import Primitive, ResolvedConfig
from backends.pacemaker.dates import parse_duration, parse_interval
from backends.pacemaker.xml import number, primitives, truth

_TRANSIENT = "transient_attributes/instance_attributes"
_STARTS_OR_STOPS = frozenset(
    {ActionKind.START, ActionKind.STOP, ActionKind.MOVE, ActionKind.RECOVER}
)
_DRBD_ATTR = "drbd-attr"
_KNOWN_AGENTS = frozenset({"ping", "pingd", "ethmonitor", "ifspeed", "attribute", _DRBD_ATTR})
_DAMPEN_S = 5.0
"""The default of `ping`, `ifspeed` and `drbd-attr`."""
_LONGEST_INTERVAL_S = 120.0
_UP_TO_DATE = 10000
"""The promotion score that is assumed for a DRBD resource if no node has one."""


class _Attribute(Struct, frozen=True):
    name: str
    started: str
    stopped: str | None = None


def set_agent_attributes(
    cib: etree._Element, actions: Iterable[Action], original: etree._Element
) -> None:
    """Change `cib` as the agents do in these actions, if their nodes are healthy.

    `original`: the cluster's real CIB, which shows the values that the agents choose.
    """
    config = ResolvedConfig(original)
    elements = {each.get("id"): each for each in primitives(config.root)}
    states = {state.get("uname"): state for state in cib.iterfind("status/node_state")}
    in_rules = _list_used_in_rules(original)
    for action in actions:
        if action.kind not in _STARTS_OR_STOPS or action.primitive not in elements:
            continue
        if action.source == action.target:
            continue
        primitive = config.primitive(elements[action.primitive])
        source, target = (states.get(node or "") for node in (action.source, action.target))
        for attribute in _attributes(primitive, in_rules, action.target or action.source):
            # `drbd-attr` leaves its scores behind when it stops.
            if source is not None and not _is_drbd_attr(primitive):
                _write(source, attribute.name, attribute.stopped)
            if target is not None and not _keeps_score(primitive, attribute, _read(target)):
                _write(target, attribute.name, attribute.started)


def sets_attribute(agent: str) -> bool:
    """Return whether this agent is known to set a node attribute wherever it runs."""
    return agent.rpartition(":")[2] in _KNOWN_AGENTS


def read_delay_s(cib: etree._Element, resources: Collection[str]) -> float | None:
    """Return how long the attributes of these resources may take to reach the CIB: until the
    agent's next monitor, and its `dampen` after that. `None` if none of them has any."""
    in_rules = _list_used_in_rules(cib)
    delays = []
    for primitive in _resolve(cib, resources).values():
        if any(_attributes(primitive, in_rules)):
            interval_s = parse_interval(primitive.operation("monitor").get("interval")) or 0.0
            dampen = "dampening_delay" if _is_drbd_attr(primitive) else "dampen"
            dampen_s = parse_duration(primitive.parameters().get(dampen)) or _DAMPEN_S
            delays.append(min(interval_s, _LONGEST_INTERVAL_S) + dampen_s)
    return max(delays, default=None)


def list_missing_attributes(
    cib: etree._Element,
    places: Collection[tuple[str, str]],
    running_before: Collection[tuple[str, str]] = (),
) -> dict[tuple[str, str], str]:
    """Return, by resource and node, the attribute that a rule needs and the agent has not set.

    `running_before`: those of the places where the agent has not just been started.
    """
    in_rules = _list_used_in_rules(cib)
    resolved = _resolve(cib, {resource for resource, _ in places})
    states = {state.get("uname"): state for state in cib.iterfind("status/node_state")}
    missing = {}
    for resource, node in places:
        if resource not in resolved or node not in states:
            continue
        primitive, values = resolved[resource], _read(states[node])
        if _is_following_drbd(primitive, values):
            # A node gets no score for a DRBD resource that it lacks. The others come together.
            scores = (values[name] for name in _list_score_names(primitive, values))
            if (resource, node) in running_before or any(map(_is_positive, scores)):
                continue
        for attribute in _attributes(primitive, in_rules, node):
            is_set = values.get(attribute.name) not in (None, attribute.stopped)
            if attribute.name in in_rules and not is_set:
                missing[resource, node] = attribute.name
    return missing


def _resolve(cib: etree._Element, resources: Collection[str]) -> dict[str, Primitive]:
    config = ResolvedConfig(cib)
    elements = (each for each in primitives(config.root) if each.get("id") in resources)
    return {each.get("id", ""): config.primitive(each) for each in elements}


def _list_used_in_rules(cib: etree._Element) -> set[str]:
    expressions = cib.iterfind("configuration/constraints//expression")
    rules = cib.iterfind("configuration/constraints//rule[@score-attribute]")
    compared = {each.get("attribute", "") for each in expressions}
    return compared | {each.get("score-attribute", "") for each in rules}


def _attributes(
    primitive: Primitive, in_rules: Iterable[str], node: str | None = None
) -> Iterator[_Attribute]:
    """`node`: where the agent runs, since rules can give it other parameters on each."""
    cib, there = primitive.configured.root, primitive.configured.nodes.get(node or "")
    parameters = primitive.parameters_on(there) if there else primitive.parameters()
    multiplier = number(parameters.get("multiplier")) or 1
    if _is_promotable(primitive):
        name = f"master-{primitive.id}"
        scores = [score for score in map(number, _values(cib, name)) if score and score > 0]
        yield _Attribute(name, str(min(scores, default=1)))
    match primitive.agent.rpartition(":")[2]:
        case "ping" | "pingd":
            hosts = len(parameters.get("host_list", "").split()) or 1
            name, score = parameters.get("name", "pingd"), str(hosts * multiplier)
            if not parameters.unsure.isdisjoint(("host_list", "multiplier")):
                score = next(filter(_is_positive, _values(cib, name)), score)
            yield _Attribute(name, score)
        case "ethmonitor":
            default = f"ethmonitor-{parameters.get('interface')}"
            yield _Attribute(parameters.get("name", default), str(multiplier))
        case "ifspeed":
            name = parameters.get("name", "ifspeed")
            yield _Attribute(name, next(_values(cib, name), "1000"))
        case "attribute":
            yield _Attribute(
                parameters.get("name", f"opa-{primitive.id}"),
                parameters.get("active_value", "1"),
                parameters.get("inactive_value", "0"),
            )
        case "drbd-attr":
            for name in _list_score_names(primitive, in_rules):
                scores = [score for score in map(number, _values(cib, name)) if score and score > 0]
                yield _Attribute(name, str(max(scores, default=_UP_TO_DATE)))
        case _ if primitive.clone is not None:
            for name in in_rules:
                if _is_named_by(primitive, name) and (value := next(_values(cib, name), None)):
                    yield _Attribute(name, value)


def _is_drbd_attr(primitive: Primitive) -> bool:
    return primitive.agent.rpartition(":")[2] == _DRBD_ATTR


def _get_prefix(drbd_attr: Primitive) -> str:
    return drbd_attr.parameters().get("attr_name_prefix") or "drbd-promotion-score"


def _list_score_names(drbd_attr: Primitive, names: Iterable[str]) -> list[str]:
    """Return those of these attributes that are its scores: one for each DRBD resource."""
    start = f"{_get_prefix(drbd_attr)}-"
    return sorted(name for name in names if name.startswith(start))


def _is_following_drbd(primitive: Primitive, values: Mapping[str, str]) -> bool:
    """Return whether this is a `drbd-attr` that has read DRBD's state on the node with these
    attributes. It reports that in the attribute that is named by its prefix alone."""
    if not _is_drbd_attr(primitive):
        return False
    return values.get(_get_prefix(primitive), "").startswith(("(re)init completed", "Last event"))


def _keeps_score(primitive: Primitive, attribute: _Attribute, values: Mapping[str, str]) -> bool:
    """Return whether a start of `drbd-attr` leaves a score as it is on the node with these
    attributes: it is current, or it is that of a healthy node."""
    if _is_following_drbd(primitive, values):
        return True
    return _is_drbd_attr(primitive) and _is_positive(values.get(attribute.name))


def _is_positive(score: str | None) -> bool:
    return (number(score) or 0) > 0


def _is_promotable(primitive: Primitive) -> bool:
    old_syntax = any(parent.tag == "master" for parent in primitive.parents)
    return old_syntax or truth(primitive.meta().get("promotable")) is True


def _is_named_by(primitive: Primitive, attribute: str) -> bool:
    """An unknown agent is taken to own an attribute that has its name, or is in its parameters."""
    names = "|".join(map(re.escape, (primitive.id, primitive.agent.rpartition(":")[2])))
    has_its_name = re.search(rf"(^|[-_.#])({names})($|[-_.])", attribute) is not None
    return has_its_name or attribute in primitive.parameters().values()


def _values(cib: etree._Element, name: str) -> Iterator[str]:
    pairs = cib.iterfind(f"status/node_state/{_TRANSIENT}/nvpair")
    return (pair.get("value", "") for pair in pairs if pair.get("name") == name)


def _read(state: etree._Element) -> dict[str, str]:
    pairs = state.iterfind(f"{_TRANSIENT}/nvpair")
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs}


def _write(state: etree._Element, name: str, value: str | None) -> None:
    node_id = state.get("id", "")
    section = state.find("transient_attributes")
    if section is None:
        section = etree.SubElement(state, "transient_attributes", id=node_id)
    pairs = section.find("instance_attributes")
    if pairs is None:
        pairs = etree.SubElement(section, "instance_attributes", id=f"status-{node_id}")
    pairs[:] = [pair for pair in pairs if pair.get("name") != name]
    if value is not None:
        etree.SubElement(pairs, "nvpair", id=f"status-{node_id}-{name}", name=name, value=value)
