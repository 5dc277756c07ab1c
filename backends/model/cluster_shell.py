"""Words advice for the cluster shell that a node has: pcs or crmsh.

Advice is written with Pacemaker's own tools, which are also all that vmferry runs. A command keeps
that form unless the shell has one with the same effect. For example, `pcs resource update` drops
an operation's other options, and `crm resource clear` also lifts the bans on other nodes.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence
from enum import StrEnum
from xml.etree import ElementTree

FIND_SHELLS = "command -v pcs; command -v crm; true"
"""For a POSIX shell. It starts no process."""

_TOOLS = ("crm_", "cibadmin ", "stonith_admin ")
_Words = tuple[str, ...]


class ClusterShell(StrEnum):
    PCS = "pcs"
    CRM = "crm"


def parse_shell(output: str) -> ClusterShell | None:
    """Return the shell that `FIND_SHELLS` found. If there are both, the site's is not known."""
    programs = {line.rpartition("/")[2] for line in output.splitlines()}
    found = [shell for shell in ClusterShell if shell.value in programs]
    return found[0] if len(found) == 1 else None


def in_shell(line: str, shell: ClusterShell | None, fence_devices: Collection[str] = ()) -> str:
    """Return a line of advice as a command of this shell, or unchanged if it has none for it."""
    if shell is None or not line.startswith(_TOOLS):
        return line
    try:
        words = shlex.split(line)
    except ValueError:
        return line
    if shlex.join(words) != line:
        return line  # It is more than one plain command.
    own = _for_pcs(words, fence_devices) if shell is ClusterShell.PCS else _for_crm(words)
    return shlex.join((shell.value, *own)) if own else line


def _for_pcs(words: Sequence[str], fence_devices: Collection[str]) -> _Words | None:
    if "" in words:
        return None  # pcs takes an empty value for a deletion.
    match words:
        case ["crm_resource", "--resource", name, "--meta", "--delete-parameter", "target-role"]:
            return "stonith" if name in fence_devices else "resource", "enable", name
        case ["crm_resource", "--resource", name, *change] if name not in fence_devices:
            return _change_with_pcs(name, change)
        case ["crm_resource", "--cleanup", "--resource", name]:
            return "stonith" if name in fence_devices else "resource", "cleanup", name
        case [
            "crm_resource",
            "--cleanup" | "--refresh" as verb,
            "--resource",
            name,
            "--node",
            node,
        ]:
            return "resource", verb.removeprefix("--"), name, f"node={node}"
        case ["crm_resource", "--clear", "--resource", name]:
            return "resource", "clear", name
        case ["crm_resource", "--clear", "--resource", name, "--node", node]:
            return "resource", "clear", name, node
        case ["crm_attribute", "--type", "crm_config", "--name", key, "--update", value]:
            return "property", "set", f"{key}={value}"
        case ["crm_attribute", "--type", "crm_config", "--name", key, "--delete"]:
            return "property", "unset", key
        case ["crm_attribute", "--name", key, "--delete"]:
            return "property", "unset", key
        case ["crm_attribute", "--node", node, "--name", key, "--delete"]:
            return "node", "attribute", node, f"{key}="
        case ["crm_standby", "--node", node, "--update", "off"]:
            return "node", "unstandby", node
        case ["stonith_admin", "--history", "*"]:
            return "stonith", "history", "show"
        case ["stonith_admin", "--history", node] | [
            "stonith_admin",
            "--history",
            node,
            "--verbose",
        ]:
            return "stonith", "history", "show", node
        case ["stonith_admin", "--confirm", node]:
            return "stonith", "confirm", node
    match _read_constraint(words):
        case ["delete", name]:
            return "constraint", "delete", name
        case ["order", name, action, first, then]:
            return "constraint", "order", action, first, "then", "start", then, f"id={name}"
        case ["colocation", name, one, other]:
            return "constraint", "colocation", "add", one, "with", other, f"id={name}"
    return None


def _change_with_pcs(resource: str, change: Sequence[str]) -> _Words | None:
    match change:
        case ["--meta", _, "maintenance", *_]:
            # Guests depend on this one, and pcs writes into the first set even if another wins.
            return None
        case ["--meta", "--set-parameter", key, "--parameter-value", value]:
            return "resource", "meta", resource, f"{key}={value}"
        case ["--set-parameter", key, *_] if key.startswith("CRM_"):
            return None  # pcs refuses a parameter that the agent's metadata lacks.
        case ["--set-parameter", key, "--parameter-value", value]:
            return "resource", "update", resource, f"{key}={value}"
        case ["--delete-parameter", key]:
            return "resource", "update", resource, f"{key}="
    return None


def _for_crm(words: Sequence[str]) -> _Words | None:
    if any("'" in word or word in ("", "force") for word in words):
        return None  # crmsh does not escape quotes, and takes the name `force` for an option.
    match words:
        case ["crm_resource", "--resource", name, "--meta", *change]:
            return _change_with_crm("meta", name, change)
        case ["crm_resource", "--resource", name, *change]:
            return _change_with_crm("param", name, change)
        case ["crm_resource", "--cleanup" | "--clear" as verb, "--resource", name]:
            return "resource", verb.removeprefix("--"), name
        case [
            "crm_resource",
            "--cleanup" | "--refresh" as verb,
            "--resource",
            name,
            "--node",
            node,
        ]:
            return "resource", verb.removeprefix("--"), name, node
        case ["crm_attribute", "--type", "crm_config", "--name", key, "--update", value]:
            return "configure", "property", f"{key}={value}"
        case ["crm_attribute", "--node", node, "--name", key, "--delete"]:
            return "node", "attribute", node, "delete", key
        case ["crm_standby", "--node", node, "--update", "off"]:
            # `node online` silently does nothing if it cannot look up the id of the node.
            return "node", "attribute", node, "set", "standby", "off"
    match _read_constraint(words):
        case ["delete", name]:
            return "configure", "delete", name
        case ["order", name, action, first, then]:
            return "configure", "order", name, "Mandatory:", f"{first}:{action}", f"{then}:start"
        case ["colocation", name, one, other]:
            return "configure", "colocation", name, "inf:", one, other
    return None


def _change_with_crm(kind: str, resource: str, change: Sequence[str]) -> _Words | None:
    match change:
        case ["--set-parameter", key, "--parameter-value", value]:
            return "resource", kind, resource, "set", key, value
        case ["--delete-parameter", key]:
            return "resource", kind, resource, "delete", key
    return None


def _read_constraint(words: Sequence[str]) -> _Words | None:
    """Return what a call of cibadmin does to a plain constraint.

    A colocation with a role is not plain: the shells' releases disagree on the names of roles.
    """
    if words[0] != "cibadmin":
        return None
    try:
        element = ElementTree.fromstring(words[-1])
    except ElementTree.ParseError:
        return None
    match words[1], element.tag, element.attrib:
        case "--delete", "rsc_location", {"id": name}:
            return "delete", name
        case "--create", "rsc_order", {"id": name, "first": first, "then": then, **rest}:
            if not rest:
                return "order", name, "start", first, then
            if rest == {"first-action": "promote", "then-action": "start"}:
                return "order", name, "promote", first, then
        case "--create", "rsc_colocation", {"id": name, "rsc": one, "with-rsc": other, **rest}:
            if rest == {"score": "INFINITY"}:
                return "colocation", name, one, other
    return None
