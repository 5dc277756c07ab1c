"""The `cli-prefer` constraint of a group weighs as much as the move of one of its VMs, so the VM
would stay. A move therefore points it to its target too. Pure.
"""

from __future__ import annotations

from collections.abc import Collection

from lxml import etree

from backends.model.commands import constraint_commands
from backends.model.plan import Command
from backends.pacemaker.cib.locations import is_of_site, node_of


def find_group_preferences(root: etree._Element, vms: Collection[str]) -> dict[str, etree._Element]:
    """Return the `cli-prefer` constraint of each VM's group, by VM, where it has one."""
    members = root.iterfind("configuration/resources/group/primitive") if vms else ()
    groups = {}
    for member in members:
        if member.get("id") in vms:
            groups[member.get("id", "")] = next(member.iterancestors()).get("id")
    if not groups:
        return {}
    locations = root.iterfind("configuration/constraints/rsc_location")
    by_id = {each.get("id"): each for each in locations if not is_of_site(each)}
    names = {vm: f"cli-prefer-{group}" for vm, group in groups.items()}
    return {vm: by_id[name] for vm, name in names.items() if name in by_id}


def list_group_moves(root: etree._Element, command: Command) -> list[Command]:
    """Return the moves of groups that belong to this edit, if it moves VMs."""
    if command.edit is None:
        return []
    targets = dict(zip(command.edit.moves, command.edit.targets, strict=False))
    places = {}
    for vm, preference in find_group_preferences(root, targets).items():
        if node_of(preference) != targets[vm]:
            places[preference.get("rsc", "")] = targets[vm]
    return [constraint_commands.moves(places, keep=command.edit.lasts)] if places else []
