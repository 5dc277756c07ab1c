"""Applies commands to a copy of the CIB, without sending them. Pure.

This covers only those commands of `backends.model.commands` that write to the CIB. They
produce the same elements as the real ones (compared with Pacemaker 2.1.5 in the tests).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NoReturn

from lxml import etree

from backends.model.commands.constraint_commands import (
    SET_CONSTRAINTS,
    ban_id,
    preference_id,
    unprobed_id,
)
from backends.model.commands.op_commands import SET_OPERATION
from backends.model.errors import BadAnswer
from backends.model.plan import Command
from backends.pacemaker.cib import records
from backends.pacemaker.cib.group_moves import list_group_moves
from backends.pacemaker.cib.locations import is_of_site, node_of
from backends.pacemaker.cib.move_bans import list_unbanned, update_move_bans
from backends.pacemaker.cib.patches import apply_patch
from backends.pacemaker.cib.stickiness import lower_stickiness, restore_stickiness
from backends.pacemaker.config.node_attributes import names_of_nodes
from backends.pacemaker.xml import number, parse

_ACTIVE = ("0", "8")
"""The exit codes of an agent for success, and for a resource that runs promoted."""


def apply_commands(cib: etree._Element, commands: Iterable[Command]) -> None:
    """Apply the commands to this copy of a CIB. Raises `ValueError` for an unknown command."""
    for command in commands:
        restore_stickiness(cib, list_unbanned(command))
        lower_stickiness(cib, command.edit.moves if command.edit else ())
        apply_commands(cib, list_group_moves(cib, command))
        update_move_bans(cib, command)
        match command.argv:
            case ("crm_resource", *_):
                _apply_crm_resource(cib, command)
            case ("cibadmin", *_):
                _apply_cibadmin(cib, command)
            case ("crm_attribute" | "crm_standby", *_):
                _apply_attribute_command(cib, command)
            case ("stonith_admin", "--confirm", node):
                _confirm_fencing(cib, node)
            case ("virsh", *_, "domjobabort" | "destroy", _):
                pass  # The next probes correct what Pacemaker records of it.
            case _:
                _reject_unknown(command)


def _apply_crm_resource(cib: etree._Element, command: Command) -> None:
    """Apply a change to a resource's constraints, attributes or history."""
    match command.argv:
        case ("crm_resource", "--move", "--resource", vm, "--node", node, *_lifetime):
            _add_preference(cib, vm, node)
        case ("crm_resource", "--ban", "--resource", vm, "--node", node, *_lifetime):
            _add_ban(cib, vm, node)  # as long as it lasts, it has the same effect
        case ("crm_resource", "--clear", "--resource", vm):
            _clear(cib, vm)
        case ("crm_resource", "--clear", "--resource", vm, "--node", node):
            _clear_node(cib, vm, node)
        case ("crm_resource", "--resource", vm, "--meta", "--set-parameter", name, _, value):
            _set_meta(cib, vm, name, value)
        case ("crm_resource", "--resource", vm, "--meta", "--delete-parameter", name):
            _delete_meta(cib, vm, name)
        case ("crm_resource", "--resource", vm, "--set-parameter", name, _, value):
            _set_attribute(_primitive(cib, vm), "instance_attributes", vm, name, value)
        case ("crm_resource", "--cleanup", "--resource", name, "--node", node):
            _clean_up_resource(cib, name, node)
        case ("crm_resource", "--refresh", "--resource", vm, "--node", node, "--force"):
            _clean_up_resource(cib, vm, node)
        case ("crm_resource", "--refresh", "--resource", vm, "--force"):
            _probe_again(cib, vm)
        case _:
            _reject_unknown(command)


def _apply_cibadmin(cib: etree._Element, command: Command) -> None:
    """Apply a change that is given as XML."""
    match command.argv:
        case ("cibadmin", "--patch", "--xml-text", text):
            apply_patch(cib, text)
        case ("cibadmin", "--modify", "--xml-text", element):
            _modify(cib, element)
        case ("cibadmin", "--create", "--scope", scope, "--xml-text", element):
            _create(cib, scope, element)
        case ("cibadmin", "--replace", "--xml-text", element):
            _replace(cib, element)
        case ("cibadmin", "--delete", "--xml-text", element):
            _delete(cib, element)
        case (*words, text) if tuple(words) == SET_OPERATION:
            _set_operation(cib, text)
        case (*words, text) if tuple(words) == SET_CONSTRAINTS:
            _set_constraints(cib, text)
        case _:
            _reject_unknown(command)


def _apply_attribute_command(cib: etree._Element, command: Command) -> None:
    """Apply a change to a node attribute or a cluster option."""
    match command.argv:
        case ("crm_standby", "--node", node, "--update", value):
            _set_node_attribute(cib, node, "standby", value)
        case ("crm_standby", "--node", _, "--lifetime", "reboot", "--update", "on"):
            pass  # It only repeats what the CIB has.
        case ("crm_standby", "--node", node, "--delete"):
            _delete_standby(cib, node)
        case ("crm_attribute", "--node", node, "--name", name, "--update", value):
            _set_node_attribute(cib, node, name, value)
        case ("crm_attribute", "--node", node, "--name", name, "--delete"):
            _remove_pairs(_node(cib, node).iterfind("instance_attributes"), name)
        case ("crm_attribute", "--type", "crm_config", "--name", name, "--update", value):
            _set_option(cib, name, value)
        case ("crm_attribute", "--type", "crm_config", "--name", name, "--delete"):
            _remove_pairs(cib.iterfind("configuration/crm_config/cluster_property_set"), name)
        case _:
            _reject_unknown(command)


def _reject_unknown(command: Command) -> NoReturn:
    """Raise the `ValueError` for a command whose effect cannot be predicted."""
    raise ValueError(f"what `{command}` does to a CIB is not known")


def edited(cib: bytes, commands: Iterable[Command]) -> bytes:
    """Return the CIB after these commands. Raises `BadAnswer`."""
    root = parse(cib, "cibadmin")
    try:
        apply_commands(root, commands)
    except ValueError as error:
        raise BadAnswer(str(error)) from error
    return etree.tostring(root)


def effective_commands(cib: bytes, commands: Iterable[Command]) -> tuple[Command, ...]:
    """Return the commands that would change this CIB, if they are applied one after the other.
    Raises `BadAnswer`."""
    root = parse(cib, "cibadmin")
    before = etree.tostring(root)
    changed: list[Command] = []
    for command in commands:
        try:
            apply_commands(root, [command])
        except ValueError as error:
            raise BadAnswer(str(error)) from error
        after = etree.tostring(root)
        if after != before:
            changed.append(command)
        before = after
    return tuple(changed)


def _find_constraints(cib: etree._Element) -> etree._Element:
    """Return the constraints section. Raises `ValueError` if there is none."""
    found = cib.find("configuration/constraints")
    if found is None:
        raise ValueError("the CIB has no constraints section")
    return found


def _clear(cib: etree._Element, vm: str) -> None:
    """Remove the VM's bans and preference. Like crm_resource, this goes through the existing nodes
    (`cli_resource_clear` of 2.1.5 and 3.0.1). Constraints that name other nodes stay."""
    constraints, there = _find_constraints(cib), names_of_nodes(cib)
    for location in constraints.findall("rsc_location"):
        node = node_of(location)
        if node in there and location.get("id") in (preference_id(vm), ban_id(vm, node or "")):
            constraints.remove(location)


def _clear_node(cib: etree._Element, vm: str, node: str) -> None:
    """Remove the VM's preference if it is for this node, and its ban from this node."""
    constraints = _find_constraints(cib)
    for location in constraints.findall("rsc_location"):
        name = location.get("id")
        prefers = name == preference_id(vm) and node_of(location) == node
        if prefers or _is_ban(location, vm, node):
            constraints.remove(location)


def _is_ban(location: etree._Element, vm: str, node: str) -> bool:
    """Return whether a move to this node lifts the constraint. `crm_resource` goes by the id alone,
    but a move is sent as a patch, and spares what the site has written under that id."""
    if location.get("id") != ban_id(vm, node):
        return False
    return node_of(location) == node and not is_of_site(location)


def _add_preference(cib: etree._Element, vm: str, node: str) -> None:
    """Make the VM prefer a node. The new preference replaces the old one and lifts the ban on its
    node. Other bans stay."""
    constraints = _find_constraints(cib)
    prefer = preference_id(vm)
    for location in constraints.findall("rsc_location"):
        if location.get("id") == prefer or _is_ban(location, vm, node):
            constraints.remove(location)
    attributes = {"id": prefer, "rsc": vm, "role": "Started", "node": node, "score": "INFINITY"}
    etree.SubElement(constraints, "rsc_location", attributes)


def _add_ban(cib: etree._Element, vm: str, node: str) -> None:
    """Ban the VM from a node. The new ban replaces an older one on the node. A preference for the
    node stays."""
    constraints, name = _find_constraints(cib), ban_id(vm, node)
    for location in constraints.findall("rsc_location"):
        if location.get("id") == name:
            constraints.remove(location)
    attributes = {"id": name, "rsc": vm, "role": "Started", "node": node, "score": "-INFINITY"}
    etree.SubElement(constraints, "rsc_location", attributes)


def _set_constraints(cib: etree._Element, text: str) -> None:
    """Add the constraints in `text`. Each replaces an older one with the same id."""
    constraints = _find_constraints(cib)
    for wanted in parse(text.encode(), "set_constraints"):
        for known in constraints.findall(wanted.tag):
            if known.get("id") == wanted.get("id"):
                constraints.remove(known)
        constraints.append(wanted)


def erase_history(cib: etree._Element, resource: str, node: str | None) -> bool:
    """Erase a resource's history on a node (`None`: on all), as it is just before the probe. Return
    whether there was any."""
    histories = _find_histories(cib, resource, node)
    for history in histories:
        _remove(history)
    return bool(histories)


def _find_histories(cib: etree._Element, resource: str, node: str | None) -> list[etree._Element]:
    """Return the `lrm_resource` elements of a resource on a node (`None`: on all)."""
    return [
        history
        for state in _find_node_states(cib, node)
        for history in state.iterfind("lrm/lrm_resources/lrm_resource")
        if history.get("id", "").partition(":")[0] == resource
    ]


def _find_node_states(cib: etree._Element, node: str | None) -> list[etree._Element]:
    """Return the `node_state` element of a node (`None`: of all)."""
    return [each for each in cib.iterfind("status/node_state") if node in (None, each.get("uname"))]


def _remove(element: etree._Element) -> None:
    if (parent := element.getparent()) is not None:
        parent.remove(element)


def _clean_up_resource(cib: etree._Element, resource: str, node: str) -> None:
    """Rewrite the history and the fail counts of the resource on the node, as the next probe there
    would leave them."""
    is_probed = all(each.get("id") != unprobed_id(resource) for each in _find_constraints(cib))
    for history in _find_histories(cib, resource, node):
        if is_probed and _runs_there(history):
            history[:] = [each for each in history if each.get("rc-code") in _ACTIVE]
            _forget_migrations(history)
        else:
            _remove(history)
    _clear_fail_counts(cib, resource, node)


def _forget_migrations(history: etree._Element) -> None:
    """A probe shows that a VM runs, but not how it came there."""
    if history.find("lrm_rsc_op[@operation='migrate_from']") is None:
        return
    once = [each for each in history if each.get("interval", "0") == "0"]
    probe = max(once, key=lambda each: number(each.get("call-id")) or 0)
    probe.set("operation", "monitor")
    probe.set("operation_key", f"{history.get('id')}_monitor_0")
    history[:] = [probe]


def _clear_fail_counts(cib: etree._Element, resource: str, node: str | None) -> None:
    names = (f"fail-count-{resource}", f"last-failure-{resource}")
    for state in _find_node_states(cib, node):
        for pair in state.findall("transient_attributes/instance_attributes/nvpair"):
            if pair.get("name", "").partition("#")[0] in names:
                _remove(pair)


def _runs_there(history: etree._Element) -> bool:
    """Return whether the last operation that was no recurring monitor started the resource on this
    node, or found it running."""
    once = [each for each in history.findall("lrm_rsc_op") if each.get("interval", "0") == "0"]
    last = max(once, key=lambda each: number(each.get("call-id")) or 0, default=None)
    return last is not None and _shows_it_running(last)


def _probe_again(cib: etree._Element, vm: str) -> None:
    """Rewrite the history as probes would leave it after the copy has ended: the VM runs where it
    was before, and nowhere else.

    Only the latest entries of a migration are removed. The entry that started the VM stays. But a
    new DC rebuilds the history without the cancelled monitor; then only `migrate_to` tells.
    """
    histories, unfinished = _find_histories(cib, vm, None), []
    for history in histories:
        for operation in history.findall("lrm_rsc_op"):
            is_copy = operation.get("operation") == "migrate_to"
            if is_copy and operation.get("rc-code") != "0":
                unfinished.append((history, operation))
            if is_copy or operation.get("op-status") == "-1":
                history.remove(operation)
    if unfinished and not any(_shows_it_running(op) for each in histories for op in each):
        history, operation = unfinished[-1]
        history[:] = [_turn_into_probe(operation, vm)]
    for history in histories:
        if not any(map(_shows_it_running, history)):
            _remove(history)
    _clear_fail_counts(cib, vm, None)


def _turn_into_probe(operation: etree._Element, vm: str) -> etree._Element:
    """Rewrite an operation as a probe that has found the VM running."""
    call = str(max(1, number(operation.get("call-id")) or 0))
    operation.attrib.update({"id": f"{vm}_last_0", "operation_key": f"{vm}_monitor_0"})
    operation.attrib.update({"operation": "monitor", "rc-code": "0", "op-status": "0"})
    operation.set("call-id", call)
    operation.set("transition-magic", f"0:0;{operation.get('transition-key', '')}")
    return operation


def _shows_it_running(operation: etree._Element) -> bool:
    """Return whether the resource ran on the node after this operation."""
    leaves = operation.get("operation") in ("stop", "migrate_to")
    return not leaves and operation.get("rc-code") in _ACTIVE


def _primitive(cib: etree._Element, vm: str) -> etree._Element:
    for primitive in cib.iterfind("configuration/resources//primitive"):
        if primitive.get("id") == vm:
            return primitive
    raise ValueError(f"the CIB has no resource {vm}")


def _resource(cib: etree._Element, name: str) -> etree._Element:
    """A primitive, a group, a clone or a bundle."""
    for section in cib.iterfind("configuration/resources"):
        for resource in section.iter("primitive", "group", "clone", "master", "bundle"):
            if resource.get("id") == name:
                return resource
    raise ValueError(f"the CIB has no resource {name}")


def _set_meta(cib: etree._Element, vm: str, name: str, value: str) -> None:
    records.tidy(resource := _resource(cib, vm), [name])  # as `Editor` does before this is sent
    _set_attribute(resource, "meta_attributes", vm, name, value)


def _set_attribute(primitive: etree._Element, tag: str, vm: str, name: str, value: str) -> None:
    """Set an attribute in the resource's sets of the kind `tag`; create a set if needed."""
    for nvset in primitive.iterfind(tag):
        for pair in nvset.iterfind("nvpair"):
            if pair.get("name") == name:
                pair.set("value", value)
                return
    group = f"{vm}-{tag}"
    plain = (each for each in primitive.iterfind(f"{tag}[@id]") if each.find("rule") is None)
    found = next(plain, None)
    if found is None:
        found = etree.SubElement(primitive, tag, {"id": group})
    etree.SubElement(found, "nvpair", {"id": f"{group}-{name}", "name": name, "value": value})


def _set_operation(cib: etree._Element, text: str) -> None:
    wanted = parse(text.encode(), "set_operation")
    primitive, changed = _primitive(cib, wanted.get("id", "")), wanted.findall("operations/op")
    if not changed:
        raise ValueError(f"no operation in {text}")
    operations = primitive.find("operations")
    if operations is None:
        operations = etree.SubElement(primitive, "operations")
    for op in changed:
        known = next((each for each in operations if each.get("id") == op.get("id")), None)
        if known is not None:
            merge_into(operations, op)
        elif cib.find(f"configuration//*[@id={_quoted(op.get('id', ''))}]") is not None:
            raise ValueError(f"something else in the CIB has the id {op.get('id')}")
        else:
            operations.append(op)


def merge_into(parent: etree._Element, wanted: etree._Element) -> None:
    """As `cibadmin --modify --allow-create` does: what has the same tag and id is updated."""
    for known in parent.iterchildren(wanted.tag):
        if known.get("id") == wanted.get("id"):
            known.attrib.update(wanted.attrib)
            for child in [*wanted]:
                merge_into(known, child)
            return
    parent.append(wanted)


def _create(cib: etree._Element, scope: str, text: str) -> None:
    """An element that exists stays as it is."""
    wanted = parse(text.encode(), "create_element")
    for section in cib.iterfind(f"configuration/{scope}"):
        if all(each.get("id") != wanted.get("id") for each in section.iter(wanted.tag)):
            section.append(wanted)


def _replace(cib: etree._Element, text: str) -> None:
    wanted = parse(text.encode(), "replace_element")
    for each in cib.findall(f"configuration//{wanted.tag}"):
        if each.get("id") == wanted.get("id") and (parent := each.getparent()) is not None:
            wanted.tail = each.tail
            parent.replace(each, wanted)


def _quoted(text: str) -> str:
    return f'"{text}"' if '"' not in text else f"'{text}'"


def _delete_meta(cib: etree._Element, vm: str, name: str) -> None:
    records.tidy(resource := _resource(cib, vm), [name])
    for meta in resource.iterfind("meta_attributes"):
        for pair in meta.findall("nvpair"):
            if pair.get("name") == name:
                meta.remove(pair)


def _modify(cib: etree._Element, text: str) -> None:
    """Sets these attributes on the element with the same tag and id."""
    change = etree.fromstring(text, etree.XMLParser(resolve_entities=False, no_network=True))
    for element in cib.iter(change.tag):
        if element.get("id") == change.get("id"):
            element.attrib.update(change.attrib)
            return
    raise ValueError(f"the CIB has no {change.tag} {change.get('id')}")


def _delete(cib: etree._Element, text: str) -> None:
    """Removes the element with this tag and id. Like `cibadmin`, this succeeds if there is none."""
    gone = etree.fromstring(text, etree.XMLParser(resolve_entities=False, no_network=True))
    for element in list(cib.iterfind(f"configuration//{gone.tag}")):
        parent = element.getparent()
        if element.get("id") == gone.get("id") and parent is not None:
            parent.remove(element)


def _set_option(cib: etree._Element, name: str, value: str) -> None:
    """Sets a cluster option where it is set already, otherwise in the set that all tools use."""
    path = "configuration/crm_config/cluster_property_set"
    for pair in cib.iterfind(f"{path}/nvpair"):
        if pair.get("name") == name:
            pair.set("value", value)
            return
    group = "cib-bootstrap-options"
    options = next((each for each in cib.iterfind(path) if each.get("id") == group), None)
    if options is None:
        config = cib.find("configuration/crm_config")
        if config is None:
            raise ValueError("the CIB has no crm_config section")
        options = etree.SubElement(config, "cluster_property_set", {"id": group})
    etree.SubElement(options, "nvpair", {"id": f"{group}-{name}", "name": name, "value": value})


def _set_node_attribute(cib: etree._Element, host: str, name: str, value: str) -> None:
    """Sets a node attribute that persists across reboots, the default of `crm_standby`."""
    node = _node(cib, host)
    group = f"nodes-{node.get('id')}"
    attributes = node.find("instance_attributes")
    if attributes is None:
        attributes = etree.SubElement(node, "instance_attributes", {"id": group})
    _remove_pairs([attributes], name)
    words = {"id": f"{group}-{name}", "name": name, "value": value}
    etree.SubElement(attributes, "nvpair", words)


def _node(cib: etree._Element, name: str) -> etree._Element:
    """A remote node has no entry of its own until the first attribute is set on it, so it is added
    here."""
    for node in cib.iterfind("configuration/nodes/node"):
        if node.get("uname") == name:
            return node
    nodes = cib.find("configuration/nodes")
    if nodes is None or name not in names_of_nodes(cib):
        raise ValueError(f"the CIB has no node {name}")
    return etree.SubElement(nodes, "node", {"id": name, "type": "remote", "uname": name})


def _confirm_fencing(cib: etree._Element, name: str) -> None:
    """Record that the node is down for certain, and nothing runs there."""
    for state in cib.iterfind("status/node_state"):
        if state.get("uname") == name:
            state.set("in_ccm", "false")
            state.set("crmd", "offline")
            state.set("join", "down")
            state.set("expected", "down")
            for part in (*state.findall("lrm"), *state.findall("transient_attributes")):
                state.remove(part)


def _delete_standby(cib: etree._Element, name: str) -> None:
    """Without a lifetime, `crm_standby` removes both the permanent attribute and the one that lasts
    until a reboot."""
    _remove_pairs(_node(cib, name).iterfind("instance_attributes"), "standby")
    for state in cib.iterfind("status/node_state"):
        if state.get("uname") == name:
            _remove_pairs(state.iterfind("transient_attributes/instance_attributes"), "standby")


def _remove_pairs(sets: Iterable[etree._Element], name: str) -> None:
    for each in sets:
        for pair in each.findall("nvpair"):
            if pair.get("name") == name:
                each.remove(pair)
