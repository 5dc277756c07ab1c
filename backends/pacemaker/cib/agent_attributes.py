"""The node attributes that agents set when they start, and delete when they stop. Pure.

`crm_simulate` runs no agents, but location rules and promotions depend on these attributes.
Sources: `ping`, `ifspeed`, `attribute` and `Stateful` of Pacemaker 2.1.5; `ethmonitor` of
resource-agents 4.12; LINBIT's `drbd`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from lxml import etree
from msgspec import Struct

from backends.model.plan import Action, ActionKind
from backends.pacemaker.config.resolver import Primitive, ResolvedConfig
from backends.pacemaker.xml import number, primitives, truth

_TRANSIENT = "transient_attributes/instance_attributes"
_STARTS_OR_STOPS = frozenset(
    {ActionKind.START, ActionKind.STOP, ActionKind.MOVE, ActionKind.RECOVER}
)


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
    expressions = original.iterfind("configuration/constraints//expression")
    in_rules = {each.get("attribute", "") for each in expressions}
    for action in actions:
        if action.kind not in _STARTS_OR_STOPS or action.primitive not in elements:
            continue
        for attribute in _attributes(config.primitive(elements[action.primitive]), in_rules):
            if action.source != action.target and action.source in states:
                _write(states[action.source], attribute.name, attribute.stopped)
            if action.source != action.target and action.target in states:
                _write(states[action.target], attribute.name, attribute.started)


def _attributes(primitive: Primitive, in_rules: Iterable[str]) -> Iterator[_Attribute]:
    cib, parameters = primitive.configured.root, primitive.parameters()
    multiplier = number(parameters.get("multiplier")) or 1
    if _is_promotable(primitive):
        name = f"master-{primitive.id}"
        scores = [score for score in map(number, _values(cib, name)) if score and score > 0]
        yield _Attribute(name, str(min(scores, default=1)))
    match primitive.agent.rpartition(":")[2]:
        case "ping" | "pingd":
            hosts = len(parameters.get("host_list", "").split()) or 1
            yield _Attribute(parameters.get("name", "pingd"), str(hosts * multiplier))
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
        case _ if primitive.clone is not None:
            for name in in_rules:
                if _is_named_by(primitive, name) and (value := next(_values(cib, name), None)):
                    yield _Attribute(name, value)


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
