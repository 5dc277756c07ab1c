"""What `cibadmin --modify`, `--patch` and the like do to the CIB of the simulated cluster."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import datetime
from xml.etree.ElementTree import Element, SubElement, fromstring, tostring

from lxml import etree

from backends.clusters.simulated import cib, domains, temporary
from backends.clusters.simulated.state import Guest, Location, State
from backends.model.cluster import ConstraintKind
from backends.pacemaker.cib import end_dates
from backends.pacemaker.config.nvpairs import score_of
from backends.pacemaker.dates import parse_duration

_LOCATION = "rsc_location"
_RESOURCE = re.compile(r".*/(?:primitive|group|clone)\[@id='([^']*)'\](.*)")
_CLI_CONSTRAINT = re.compile(r".*/rsc_location\[@id='(cli-[^']*)'\](.*)")
_OPERATIONS = ("migrate_to", "migrate_from", "stop")
_PICTURES = {code: 0x2400 + code for code in range(32) if chr(code) not in "\t\n\r"}
_CONTROLS = {picture: code for code, picture in _PICTURES.items()}


def parse(text: str) -> Element:
    """Parse the XML of a command. The ids of the scenario `names` may have control characters,
    which XML forbids. Raises `ParseError`."""
    root = fromstring(text.translate(_PICTURES))
    for element in root.iter():
        element.attrib = {name: value.translate(_CONTROLS) for name, value in element.items()}
    return root


def modify(state: State, element: Element) -> list[Guest] | None:
    """Return the changed VMs; `None` if the element does not exist or is not supported here."""
    match element.tag:
        case "op":
            return _operation(state, element)
        case "primitive":
            return _operation_of(state, element)
        case "constraints" if element.find("rsc_order") is not None:
            return [guest for rule in element for guest in _set_rule(state, rule)]
        case "constraints":
            return _preferences(state, element)
        case "tag":
            return _add_tag(state, element)
        case _:
            return None


def _add_tag(state: State, tag: Element) -> list[Guest]:
    named = {each.get("id") for each in tag.iterfind("obj_ref")}
    guests = [guest for guest in state.guests.values() if guest.id in named]
    for guest in guests:
        guest.tags = tuple(sorted({*guest.tags, tag.get("id", "")}))
    return guests


def _remove_tag(state: State, tag: str, vm: str | None = None) -> list[Guest]:
    """Remove a tag from one VM, or from all."""
    guests = [each for each in state.guests.values() if tag in each.tags and vm in (None, each.id)]
    for guest in guests:
        guest.tags = tuple(each for each in guest.tags if each != tag)
    return guests


def _change_tag(state: State, change: Element) -> list[Guest]:
    if change.get("operation") == "create":
        return _add_tag(state, change[0])
    return _remove_tag(state, *re.findall(r"@id='([^']*)'", change.get("path", "")))


def patch(state: State, diff: Element) -> dict[str, dict[str, str | None]]:
    """Apply changes of constraints, operations and sets of meta attributes. Returns the resources
    that they concern, each with the meta attributes that the caller has to set or remove."""
    opened: dict[str, etree._Element] = {}
    found: dict[str, dict[str, str | None]] = {}
    locations: dict[str, etree._Element] = {}
    for change in diff.iterfind("change"):
        path = change.get("path", "")
        is_deletion = change.get("operation") == "delete"
        if path.endswith("/resources"):
            primitive = etree.fromstring(tostring(change[0]))
            opened[domains.add_resource(state, primitive).id] = primitive
        elif match := _RESOURCE.fullmatch(path):
            name = match[1]
            if not match[2] and is_deletion:
                delete(state, Element("primitive", id=name))
                continue
            if name not in opened:
                opened[name] = cib.resource_element(state, name)
            _change_element(opened[name].find(f".{match[2]}"), change)
        elif (match := _CLI_CONSTRAINT.fullmatch(path)) and (match[2] or not is_deletion):
            old = next(each for each in state.constraints if each.id == match[1])
            location = locations.setdefault(old.id, etree.fromstring(cib.write_location(old)))
            _change_element(location.find(f".{match[2]}"), change)
        elif path.startswith("/cib/configuration/tags"):
            found |= {guest.id: {} for guest in _change_tag(state, change)}
        else:
            found |= {guest.id: {} for guest in _change_constraint(state, change)}
    changed = Element("constraints")
    changed.extend(fromstring(etree.tostring(each)) for each in locations.values())
    found |= {guest.id: {} for guest in _preferences(state, changed) or ()}
    for name, element in opened.items():
        before, after = (
            _read_in_force(each, state.now) for each in (cib.resource_element(state, name), element)
        )
        found[name] = {k: after.get(k) for k in cib.ACTED_ON if after.get(k) != before.get(k)}
        further = temporary.read_sets(element, state.now)
        state.records = {k: v for k, v in {**state.records, name: further}.items() if v}
        if (guest := state.guests.get(name)) is not None:
            _set_parameters(guest, cib.resource_element(state, name), element)
            _replace_operations(guest, element, state.now)
    return found


def as_patch(scope: str, element: Element) -> Element:
    """The patch that does what `--create` does."""
    diff = Element("diff")
    SubElement(diff, "change", operation="create", path=f"/cib/configuration/{scope}").append(
        element
    )
    return diff


def _read_pairs(sets: Iterable[etree._Element]) -> dict[str, str]:
    pairs = (pair for each in sets for pair in each.iterfind("nvpair"))
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs}


def _read_in_force(parent: etree._Element, now: float) -> dict[str, str]:
    """Return the meta attributes of a resource or an operation."""
    sets = (s for s in parent.iterfind("meta_attributes") if not temporary.has_ended(s, now))
    by_score = sorted(sets, key=lambda each: score_of(each.get("score")) or 0)
    return {name: value for s in by_score for name, value in end_dates.read_pairs(s).items()}


def _change_element(element: etree._Element | None, change: Element) -> None:
    if element is None:
        raise KeyError(change.get("path"))
    if change.get("operation") == "create":
        element.append(etree.fromstring(tostring(change[0])))
    elif change.get("operation") == "modify":
        element.attrib.clear()
        element.attrib.update([*change[0][0].attrib.items()])
    elif (parent := element.getparent()) is not None:
        parent.remove(element)


def _change_constraint(state: State, change: Element) -> list[Guest]:
    name = change.get("path", "").rpartition("@id='")[2].removesuffix("']")
    if change.get("operation") == "delete":
        return delete(state, Element(_LOCATION, id=name))
    wanted = change if change.get("operation") == "create" else change[0]
    if wanted[0].get("id", "").startswith("cli-"):
        return _preferences(state, wanted) or []
    return _set_rule(state, wanted[0])


def _set_rule(state: State, rule: Element) -> list[Guest]:
    if (old := state.rules.get(rule.get("id", ""))) is not None:
        _follow_rule(state, fromstring(old), holds=False)
    state.rules = {**state.rules, rule.get("id", ""): tostring(rule)}
    return _follow_rule(state, rule, holds=True)


def _follow_rule(state: State, rule: Element, *, holds: bool) -> list[Guest]:
    if (guest := state.guests.get(rule.get("then") or rule.get("rsc", ""))) is None:
        return []
    if rule.get("resource-discovery") == "never":
        guest.is_probed = not holds
    elif rule.get("kind") == "Serialize":
        guest.waits_for = rule.get("first") if holds else None
    elif node := rule.get("node"):
        score = (score_of(rule.get("score")) or 0) * (1 if holds else -1)
        guest.preferences = {**guest.preferences, node: guest.preferences.get(node, 0) + score}
    return [guest]


def _delete_rule(state: State, name: str) -> Iterator[Guest]:
    """Of any constraint that is no move's."""
    if (rule := state.rules.get(name)) is not None:
        state.rules = {key: each for key, each in state.rules.items() if key != name}
        yield from _follow_rule(state, fromstring(rule), holds=False)
    for guest in state.guests.values():
        first = name.removeprefix("order-").removesuffix(f"-{guest.id}")
        if name == f"with-{guest.id}":
            guest.colocated_with = guest.apart_from = None
            yield guest
        elif name == f"order-{first}-{guest.id}":
            guest.after = tuple(each for each in guest.after if each != first)
            guest.needs = tuple(each for each in guest.needs if each != first)
            yield guest


def _set_parameters(guest: Guest, before: etree._Element, after: etree._Element) -> None:
    old, new = (_read_pairs(each.iterfind("instance_attributes")) for each in (before, after))
    guest.parameters = {k: v for k, v in new.items() if k in guest.parameters or old.get(k) != v}


def _replace_operations(guest: Guest, primitive: etree._Element, now: float) -> None:
    for name in _OPERATIONS:
        _remove(guest, name)
    for operation in primitive.iterfind("operations/op"):
        if (name := operation.get("name", "")) in _OPERATIONS:
            guest.operation_ids = {**guest.operation_ids, name: operation.get("id", "")}
            options = fromstring(etree.tostring(operation))
            inherited = _read_in_force(operation, now).get("on-fail")
            if is_by_set := inherited is not None and "on-fail" not in options.attrib:
                options.set("on-fail", inherited or "")
            _set(guest, name, options)
            guest.blocks_by_set |= {name} if is_by_set else set()


def end_block(guest: Guest, name: str) -> None:
    """Let the `on-fail` of this operation's temporary set expire."""
    if name in guest.blocks_by_set:
        guest.blocks_by_set -= {name}
        if name == "migrate_to":
            guest.on_fail = None
        else:
            guest.migrate_from_on_fail = None
        guest.blocked = guest.stays_failed


def _remove(guest: Guest, name: str) -> None:
    guest.blocks_by_set -= {name}
    if name == "migrate_from":
        guest.migrate_from_timeout_s = guest.migrate_from_on_fail = None
    elif name == "stop":
        guest.stop_timeout_s = guest.stop_on_fail = None
    else:
        guest.migrate_to_timeout_s, guest.on_fail, guest.tuning = None, None, {}
        guest.migration_parameters = {}
    guest.blocked = guest.stays_failed


def _find_operation(state: State, element: Element) -> Iterator[tuple[Guest, str]]:
    for guest in state.guests.values():
        for name in _OPERATIONS:
            if (element.tag, element.get("id")) == ("op", guest.operation_id(name)):
                yield guest, name


def delete(state: State, element: Element) -> list[Guest]:
    """Delete a constraint, an operation, a tag or a VM, and return the VMs that this changes."""
    if element.tag == "primitive" and element.get("id") in state.guests:
        domains.remove_resource(state, element.get("id", ""))
        state.configured()
        return []
    if element.tag == "tag":
        return _remove_tag(state, element.get("id", ""))
    if ruled := [*_delete_rule(state, element.get("id", ""))]:
        return ruled
    for guest, name in _find_operation(state, element):
        _remove(guest, name)
        return [guest]
    gone = [c for c in state.constraints if (element.tag, c.id) == (_LOCATION, element.get("id"))]
    state.constraints = [each for each in state.constraints if each not in gone]
    return [guest for each in gone for guest in _list_guests(state, each.vm)]


def _operation(state: State, operation: Element) -> list[Guest] | None:
    """Change one operation, found by its id alone."""
    for guest, name in _find_operation(state, operation):
        return _set(guest, name, operation)
    return None


def _operation_of(state: State, primitive: Element) -> list[Guest] | None:
    """Change or add several operations of a VM. An existing one needs only its id."""
    guest = state.guests.get(primitive.get("id", ""))
    operations = primitive.findall("operations/op")
    if guest is None or not operations:
        return None
    for operation in operations:
        known = (each for each in _OPERATIONS if guest.operation_id(each) == operation.get("id"))
        name = operation.get("name") or next(known, None)
        if name not in _OPERATIONS:
            return None
        guest.operation_ids = {**guest.operation_ids, name: operation.get("id", "")}
        _set(guest, name, operation)
    return [guest]


def _set(guest: Guest, name: str, options: Element) -> list[Guest]:
    timeout_s = parse_duration(options.get("timeout"))
    if "on-fail" in options.attrib:
        guest.blocks_by_set -= {name}
    if name == "migrate_from":
        guest.migrate_from_timeout_s = timeout_s or guest.migrate_from_timeout_s
        guest.migrate_from_on_fail = options.get("on-fail", guest.migrate_from_on_fail)
    elif name == "stop":
        guest.stop_timeout_s = timeout_s or guest.stop_timeout_s
        guest.stop_on_fail = options.get("on-fail", guest.stop_on_fail)
    else:
        guest.migrate_to_timeout_s = timeout_s or guest.migrate_to_timeout_s
        guest.on_fail = options.get("on-fail", guest.on_fail)
        for parameters in options.iterfind("instance_attributes"):
            pairs = {e.get("name", ""): e.get("value", "") for e in parameters.iterfind("nvpair")}
            if parameters.get("id", "").startswith("vmferry-"):
                end = parameters.find("rule/date_expression")
                until = {} if end is None else {end_dates.END: end.get("end", "")}
                guest.tuning = guest.tuning | pairs | until
            else:
                guest.migration_parameters = guest.migration_parameters | pairs
    # Pacemaker reads on-fail when it decides, so that it also applies to an earlier failure.
    guest.blocked |= guest.stays_failed
    return [guest]


def _preferences(state: State, constraints: Element) -> list[Guest] | None:
    """Add constraints. One with the id of an existing one replaces it."""
    wanted = list(map(_location, constraints))
    if not all(_list_guests(state, each.vm) for each in wanted):
        return None
    ids = {each.id for each in wanted}
    state.constraints = [each for each in state.constraints if each.id not in ids] + wanted
    return [guest for each in wanted for guest in _list_guests(state, each.vm)]


def _list_guests(state: State, name: str) -> list[Guest]:
    """Return the VM of this name, or that of this group."""
    if name in state.guests:
        return [state.guests[name]]
    return [guest for guest in state.guests.values() if guest.group == name]


def _location(element: Element) -> Location:
    """With a lifetime, its score, node and end are in a rule."""
    said = {key: value for each in element.iter() for key, value in each.items()}
    kind = ConstraintKind.BAN if said.get("score") == "-INFINITY" else ConstraintKind.PREFER
    node, end = said.get("node") or said.get("value", ""), said.get("end")
    at = None if end is None else datetime.fromisoformat(end).timestamp()
    is_move_ban = said.get("resource-discovery") == "always" and "role" not in said
    return Location(element.get("id", ""), said.get("rsc", ""), node, kind, at, end, is_move_ban)
