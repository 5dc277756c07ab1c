"""Commands that set a node's attributes: standby, maintenance mode, and vmferry's marks."""

from __future__ import annotations

from backends.model.commands.resource_commands import MAINTENANCE
from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command
from backends.model.shutdown import SHUTDOWN, NodeMark

ROLLING_REBOOT = "vmferry-rolling-reboot"
"""The node attribute that tells everybody that a rolling reboot is under way, and whose it is."""
MARK_TIME = "%Y-%m-%d %H:%M:%S %z"


def set_node_attribute(node: str, name: str, value: str | None, purpose: str) -> Command:
    """Set a permanent attribute of a node; `None` deletes the attribute."""
    change = ("--delete",) if value is None else ("--update", value)
    return Command(
        ("crm_attribute", "--node", node, "--name", name, *change),
        purpose,
        meaning=Meaning(Verb.SET_NODE_ATTRIBUTE, node=node, settings=((name, value),)),
    )


def set_node_maintenance(node: str) -> Command:
    """Put a node into maintenance mode: Pacemaker no longer manages or monitors anything there."""
    return set_node_attribute(node, MAINTENANCE, "true", f"put {node} into maintenance mode")


def end_node_maintenance(node: str) -> Command:
    return set_node_attribute(node, MAINTENANCE, None, f"take {node} out of maintenance mode")


def mark_for_reboot(node: str, mark: str) -> Command:
    """Tell everybody that a rolling reboot is going to reboot the node."""
    return set_node_attribute(
        node, ROLLING_REBOOT, mark, f"mark {node} as part of a rolling reboot"
    )


def unmark_for_reboot(node: str) -> Command:
    return set_node_attribute(
        node, ROLLING_REBOOT, None, f"remove the rolling reboot mark from {node}"
    )


def mark_for_shutdown(mark: NodeMark) -> Command:
    """Store in a node attribute what the next start must know of the node's cluster services."""
    purpose = f"record the cluster services of {mark.node}"
    return set_node_attribute(mark.node, SHUTDOWN, mark.text, purpose)


def unmark_for_shutdown(node: str) -> Command:
    return set_node_attribute(node, SHUTDOWN, None, f"remove the shutdown mark from {node}")


def standby(node: str, *, on: bool) -> Command:
    """Put a node into standby, or take it out."""
    word = "on" if on else "off"
    purpose = f"put {node} into standby" if on else f"take {node} out of standby"
    return Command(
        ("crm_standby", "--node", node, "--update", word),
        purpose,
        meaning=Meaning(Verb.SET_NODE_ATTRIBUTE, node=node, settings=(("standby", word),)),
    )


def repeat_standby_until_reboot(node: str, *, on: bool) -> Command:
    """Tell the attribute daemon of a standby, since it deletes only what it knows. crmsh writes
    such a standby straight into the CIB."""
    return Command(
        ("crm_standby", "--node", node, "--lifetime", "reboot", "--update", "on" if on else "off"),
        f"tell the attribute daemon of the standby of {node}",
    )


def delete_standby(node: str) -> Command:
    """End a standby of either kind. One that lasts until a reboot overrides what `standby` sets."""
    return Command(
        ("crm_standby", "--node", node, "--delete"),
        f"take {node} out of standby",
        meaning=Meaning(Verb.SET_NODE_ATTRIBUTE, node=node, settings=(("standby", None),)),
    )
