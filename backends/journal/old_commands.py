"""Recovers the meaning of commands that earlier versions journalled only as words. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from xml.etree import ElementTree

from backends.model.commands import (
    cib_commands,
    constraint_commands,
    definition_commands,
    guest_commands,
    history_commands,
    node_commands,
    op_commands,
    power_commands,
    resource_commands,
)
from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command


def parse_line(line: str, node: str | None) -> Meaning:
    """Return the meaning of a shell command line that was sent to `node`."""
    if line.startswith("cibadmin --patch "):  # splitting a long patch is slow
        return Meaning(Verb.PATCH)
    try:
        return parse_words(shlex.split(line), node)
    except ValueError:
        return Meaning()


def parse_words(argv: Sequence[str], node: str | None) -> Meaning:
    """Return the meaning of a command for `node`; `Verb.OTHER` if the command is not known."""
    match argv:
        case ("cibadmin", action, *_, "--xml-text", xml):
            try:
                return _parse_cibadmin(action, xml)
            except ElementTree.ParseError:
                return Meaning()
        case ("crm_resource", *words):
            command = _rebuild_crm_resource(words)
        case _:
            command = _rebuild_other(argv, node or "")
    return command.meaning if command else Meaning()


def _rebuild_crm_resource(words: Sequence[str]) -> Command | None:
    match words:
        case ("--move", "--resource", vm, "--node", node, *_):
            return constraint_commands.move(vm, node)
        case ("--ban", "--resource", vm, "--node", node, *_):
            return constraint_commands.ban(vm, node)
        case ("--clear", "--resource", vm, "--node", node):
            return constraint_commands.clear_move(vm, node)
        case ("--clear", "--resource", vm):
            return constraint_commands.clear(vm)
        case ("--cleanup", "--resource", vm, "--node", node):
            return history_commands.cleanup(vm, node)
        case ("--refresh", "--resource", vm, "--node", node, *_):
            return history_commands.reprobe(vm, node)
        case ("--refresh", "--resource", vm, *_):
            return history_commands.reprobe(vm)
        case ("--resource", vm, "--meta", "--set-parameter", name, _, value):
            return resource_commands.set_meta(vm, name, value)
        case ("--resource", vm, "--meta", "--delete-parameter", name):
            return resource_commands.delete_meta(vm, name)
        case ("--resource", vm, "--set-parameter", name, _, value):
            return resource_commands.set_parameter(vm, name, value)
    return None


def _rebuild_other(argv: Sequence[str], host: str) -> Command | None:
    match argv:
        case ("crm_attribute", "--type", "crm_config", "--name", name, "--update", value):
            return cib_commands.set_option(name, value)
        case ("crm_attribute", "--type", "crm_config", "--name", name, "--delete"):
            return cib_commands.delete_option(name)
        case ("crm_attribute", "--node", node, "--name", name, _, *values):
            return node_commands.set_node_attribute(node, name, next(iter(values), None), "")
        case ("crm_standby", "--node", node, "--update", value):
            return node_commands.standby(node, on=value == "on")
        case ("crm_standby", "--node", node, "--delete"):
            return node_commands.delete_standby(node)
        case ("stonith_admin", "--confirm", node):
            return power_commands.confirm_fencing(node)
        case ("virsh", *_, "domjobabort", domain):
            return guest_commands.abort_job(domain, host)
        case ("virsh", *_, "destroy", domain):
            return guest_commands.power_off(domain, host)
        case ("virsh", _, _, "autostart", *options, domain):
            return definition_commands.set_autostart(domain, host, on="--disable" not in options)
    return None


def _parse_cibadmin(action: str, xml: str) -> Meaning:
    root = ElementTree.fromstring(xml)
    name = root.get("id", "")
    if action == "--patch":
        return Meaning(Verb.PATCH)
    if action == "--modify" and root.tag == "constraints":
        return _parse_constraints(root)
    if action == "--modify" and root.tag == "primitive":
        if pairs := tuple((e.get("name", ""), e.get("value")) for e in root.iter("nvpair")):
            return Meaning(Verb.SET_MIGRATION_PARAMETER, (name,), settings=pairs)
        return op_commands.operation_meaning(
            name, (e for op in root.iter("op") for e in op.items())
        )
    verb = Verb.DELETE_ELEMENT if action == "--delete" else Verb.WRITE_ELEMENT
    return Meaning(verb, name=name, tag=root.tag)


def _parse_constraints(root: ElementTree.Element) -> Meaning:
    if orders := root.findall("rsc_order"):
        return Meaning(Verb.SERIALIZE, tuple(each.get("then", "") for each in orders))
    vms = tuple(each.get("rsc", "") for each in root)
    if len(vms) != 1:
        return Meaning(Verb.MOVE, vms)
    node = next((each.get("value") for each in root.iter("expression")), root[0].get("node"))
    return Meaning(Verb.SET_CONSTRAINT, vms, node, name=root[0].get("id", ""))
