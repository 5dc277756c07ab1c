"""What Pacemaker's own command would have done. The scheduler simulates it on a copy of the CIB."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import replace
from xml.etree.ElementTree import fromstring

from lab import Lab
from search.calls import Command
from search.goals import find_unmet
from search.oracle import Observation, read_active
from search.settings import read_configuration

_SCRIPT = """
copy=$(mktemp) && cibadmin --query >"$copy" && export CIB_file="$copy" &&
{{ {commands}; }} >/dev/null 2>&1 &&
echo '<answers>' && cibadmin --query --scope configuration &&
crm_simulate --simulate --xml-file "$copy" --output-as=xml | sed '/^<?xml/d' && echo '</answers>'
rm -f "$copy"
"""
_GUEST_STOPS = ("stop", "restart", "recover", "move")
_SET_ATTRIBUTES = ("ping", "promotable")
"""What these agents do once they run is more than one simulation shows."""


def find_bare_way(lab: Lab, command: Command, state: Observation) -> str | None:
    """Return the bare commands that would reach the same goal without harm, if there are any."""
    if state.misplaced or not state.configuration.vms.issuperset(_list_resources(command, lab)):
        return None  # The scheduler does not know all that matters.
    if not (commands := _translate(command)) or not (simulated := _simulate(lab, commands, state)):
        return None
    after, actions = simulated
    asked = command.names if command.verb == "stop" else ()
    for action, resource, node in actions:
        if resource in state.processes and action in _GUEST_STOPS and resource not in asked:
            return None
        if resource in _SET_ATTRIBUTES and action == "start":
            return None
        if resource not in state.configuration.vms and action == "stop" and after.guests_on(node):
            return None  # That may be the guest's storage.
    return None if any(find_unmet(command, state, after)) else "; ".join(commands)


def is_needed(lab: Lab, vms: Sequence[str], state: Observation) -> bool:
    """Return whether Pacemaker would move a guest without the preferences of these resources."""
    ids = (f'<rsc_location id="cli-prefer-{name}"/>' for name in vms)
    commands = [shlex.join(("cibadmin", "--delete", "--xml-text", each)) for each in ids]
    after, _ = _simulate(lab, commands, state)
    return after.processes != state.processes


def _list_resources(command: Command, lab: Lab) -> list[str]:
    return [name for name in command.names if name not in (*lab.nodes, "cluster")]


def _translate(command: Command) -> list[str]:
    node = command.node
    match command.verb:
        case "evacuate" | "unstandby":
            value = "on" if command.verb == "evacuate" else "off"
            return [f"crm_standby --node {node} --update {value}"]
        case "maintenance":
            return [_set_maintenance(name, not command.has("--end")) for name in command.names]
        case "ban" | "prefer" if command.has("--lift"):
            action = f"--clear --node {node}"
        case "move" | "prefer":
            action = f"--move --node {node}"
        case "ban":
            action = f"--ban --node {node}"
        case "clear":
            action = "--clear"
        case "start" | "stop":
            action = _set_meta("target-role", "Started" if command.verb == "start" else "Stopped")
        case "manage" | "unmanage":
            action = _set_meta("is-managed", "true" if command.verb == "manage" else "false")
        case _:
            return []
    return [f"crm_resource --resource {name} {action}" for name in command.names]


def _set_maintenance(name: str, is_on: bool) -> str:
    value = "true" if is_on else "false"
    if name == "cluster":
        return f"crm_attribute --name maintenance-mode --update {value}"
    of_resource = f"crm_resource --resource {name} {_set_meta('maintenance', value)}"
    return f"{{ {of_resource} || crm_attribute --node {name} --name maintenance -v {value}; }}"


def _set_meta(name: str, value: str) -> str:
    return f"--meta --set-parameter {name} --parameter-value {value}"


def _simulate(
    lab: Lab, commands: Sequence[str], state: Observation
) -> tuple[Observation, list[tuple[str, str, str]]] | None:
    """Return the state afterwards and the actions on the way, or None if a command fails."""
    script = _SCRIPT.format(commands=" && ".join(commands))
    if not (text := lab.run(lab.nodes[0], "sh", "-c", script)):
        return None
    answers = fromstring(text)
    active = read_active(answers.find(".//revised_cluster_status"))
    after = replace(
        state,
        processes={vm: nodes for vm, nodes in active.items() if vm in state.configuration.vms},
        configuration=read_configuration(answers.find("configuration")),
        active=active,
    )
    actions = [
        (each.get("action"), each.get("resource").partition(":")[0], each.get("node", ""))
        for each in answers.iterfind(".//actions/rsc_action")
    ]
    return after, actions
