"""A site's preference of INFINITY weighs as much as the constraint of a move, so the VM would not
go to its target. A move therefore bans the VM from the preferred nodes. Pure.

The bans end with the move, since they would keep the guest down if its target failed. The move's
constraint then holds the VM alone: of nodes with equal scores, Pacemaker chooses the one where a
resource runs (`assign_best_node` of 2.1.5 and 3.0).

So that they also end without vmferry, the bans get an end date. That must lie beyond the copy:
while a migration is unfinished, the VM counts as running on its source.

The bans have the ids that `crm_resource --clear` removes. They differ from those of `crm_resource
--ban` in two attributes, both of which mean the same as Pacemaker's defaults.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime

from lxml import etree

from backends.analysis.moves.ties import merge_ties
from backends.model.cluster import Constraint, SitePreference
from backends.model.commands.constraint_commands import ban_id
from backends.model.meaning import Verb
from backends.model.plan import Command
from backends.model.record import Record, format_date
from backends.model.replace import replace
from backends.model.text import all_of
from backends.pacemaker.cib.dependencies import colocation_pairs, read_ties
from backends.pacemaker.cib.locations import (
    expiry_of,
    is_of_site,
    members_of,
    node_of,
    permanent_bans,
    read_restrictions,
)
from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.config.options import allows_migration
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.xml import truth

_LOCATIONS = "configuration/constraints/rsc_location"
_CHANGE_PREFERENCE = (Verb.MOVE, Verb.CLEAR, Verb.SET_CONSTRAINT)


def read_site_preferences(configured: ResolvedConfig) -> dict[str, tuple[SitePreference, ...]]:
    """Return the site's preferences of INFINITY, by primitive. That of one member of a group counts
    for all of them, and so does one whose rule may apply."""
    root = configured.root
    if not _may_have_site_preferences(root):
        return {}
    members = members_of(root)
    groups: dict[str, tuple[str, ...]] = {}
    for group in root.iterfind("configuration/resources/group"):
        names = members.get(group.get("id", ""), ())
        groups |= dict.fromkeys(names, names)
    found: dict[str, dict[SitePreference, None]] = {}
    for each in read_restrictions(configured, members, members, with_doubtful=True):
        if each.promoted or not each.is_of_site:
            continue
        nodes = [node for node in each.preferred if node in configured.nodes]
        preferences = dict.fromkeys(SitePreference(each.id, node) for node in nodes)
        for primitive in each.primitives:
            for name in groups.get(primitive, (primitive,)):
                found.setdefault(name, {}).update(preferences)
    return {name: tuple(preferences) for name, preferences in found.items() if preferences}


def _may_have_site_preferences(root: etree._Element) -> bool:
    """Spares most moves the time that it takes to resolve a large configuration."""
    for location in root.iterfind(_LOCATIONS):
        if not is_of_site(location):
            continue
        for each in (location, *location.iterfind("rule")):
            is_indirect = "id-ref" in each.attrib or "score-attribute" in each.attrib
            if is_indirect or (score_of(each.get("score")) or 0) >= INFINITY:
                return True
    return False


def find_rivals(root: etree._Element, vms: Collection[str]) -> dict[str, tuple[str, ...]]:
    """Return the nodes from which a move has to ban each of these VMs, unless one is its target."""
    if not vms or not _may_have_site_preferences(root):
        return {}
    configured = ResolvedConfig(root)
    preferences = read_site_preferences(configured)
    restrictions = read_restrictions(configured, members_of(root), vms)
    in_force = {each.id for each in restrictions if each.banned}
    in_force -= {each.get("id", "") for each in list_move_bans(root)}  # The move replaces them.
    rivals = {}
    for vm in vms:
        nodes = dict.fromkeys(each.node for each in preferences.get(vm, ()))
        rivals[vm] = tuple(node for node in nodes if ban_id(vm, node) not in in_force)
    return rivals


def make_ban(name: str, vm: str, node: str, until: datetime | None = None) -> etree._Element:
    """Return the ban of a move, with this id. With an end date, it has the elements and ids of
    `crm_resource --ban --lifetime`."""
    ban = etree.Element("rsc_location", {"id": name, "rsc": vm, "resource-discovery": "always"})
    if until is None:
        ban.attrib.update({"node": node, "score": "-INFINITY"})
        return ban
    rule = etree.SubElement(ban, "rule", id=f"{name}-rule", score="-INFINITY")
    is_there = {"attribute": "#uname", "operation": "eq", "value": node}
    etree.SubElement(rule, "expression", {"id": f"{name}-expr", **is_there})
    end = format_date(until.timestamp())
    etree.SubElement(rule, "date_expression", id=f"{name}-lifetime", operation="lt", end=end)
    return ban


def list_move_bans(root: etree._Element) -> list[etree._Element]:
    """Return the bans that moves have set. If a colleague sets the same ban, it gets a role, and is
    then the colleague's."""
    return [
        each
        for each in root.iterfind(f"{_LOCATIONS}[@resource-discovery='always']")
        if each.get("role") is None
        and each.get("rsc") is not None
        and each.get("id") == ban_id(each.get("rsc", ""), node_of(each) or "")
        and not is_of_site(each)
    ]


def assign_move_bans(records: Sequence[Record], bans: Sequence[Constraint]) -> tuple[Record, ...]:
    """Return the records, each with the bans of its move. A move that keeps its constraint does not
    record that, so its bans belong to the record of its safeguards, if it has one."""
    moved = {each.resource for each in records if each.prefers}
    assigned = []
    for record in records:
        is_for_itself = record.cause == record.resource and record.resource not in moved
        own = [ban for ban in bans if ban.vm == record.resource]
        is_of_move = bool(record.prefers) or is_for_itself
        if own and is_of_move:
            until = min(filter(None, (ban.expires for ban in own)), default=None)
            record = replace(record, bans=tuple(ban.id for ban in own), bans_until=until)
        assigned.append(record)
    return tuple(assigned)


def update_move_bans(
    root: etree._Element, command: Command, until: datetime | None = None
) -> list[str]:
    """Make the changes to the bans of moves that belong to this edit, and return them in words. A
    move sets its bans, with `until` as their end date unless that could restart a guest."""
    if command.edit is None:
        return []
    targets = dict(zip(command.edit.moves, command.edit.targets, strict=False))
    lifted = lift_move_bans(root, list_unbanned(command), but=command.meaning.name)
    return [*lifted, *_set_move_bans(root, targets, until)]


def list_unbanned(command: Command) -> list[str]:
    """List the VMs whose bans end with this edit, because it changes their `cli-prefer`."""
    if command.edit is None:
        return []
    meaning = command.meaning
    changed = [*meaning.resources] if meaning.verb in _CHANGE_PREFERENCE else []
    if meaning.name.startswith("cli-prefer-"):
        changed.append(meaning.name.removeprefix("cli-prefer-"))
    return changed


def renew_move_bans(root: etree._Element, vms: Collection[str], until: datetime) -> list[str]:
    """Postpone the end of these VMs' dated bans, and return that in words. Each is replaced by a
    new element, since `Editor` compares only those."""
    end, renewed = format_date(until.timestamp()), []
    for ban in list_move_bans(root):
        name, vm, old_end = ban.get("id", ""), ban.get("rsc", ""), expiry_of(ban)
        if vm in vms and old_end is not None and old_end < end:
            next(ban.iterancestors()).replace(ban, make_ban(name, vm, node_of(ban) or "", until))
            renewed.append(f"extend the constraint {name}")
    return renewed


def lift_move_bans(root: etree._Element, vms: Collection[str], but: str = "") -> list[str]:
    """Remove the bans that moves have set on these VMs, and return that in words. `but`: the id of
    a constraint that the caller replaces or removes."""
    lifted = []
    for ban in list_move_bans(root) if vms else ():
        if ban.get("rsc") in vms and ban.get("id") != but:
            next(ban.iterancestors()).remove(ban)
            lifted.append(f"remove the constraint {ban.get('id')}")
    return lifted


def _set_move_bans(
    root: etree._Element, targets: Mapping[str, str], until: datetime | None
) -> list[str]:
    purposes = []
    for vm, rivals in find_rivals(root, targets).items():
        nodes = [node for node in rivals if node != targets[vm]]
        constraints = root.findall("configuration/constraints")[0]
        is_dated = until and nodes and not _could_restart_guest(root, vm, {*nodes, targets[vm]})
        for node in nodes:
            name = ban_id(vm, node)
            for expired in [each for each in constraints if each.get("id") == name]:
                constraints.remove(expired)
            constraints.append(make_ban(name, vm, node, until if is_dated else None))
        if nodes:
            purposes.append(f"ban {vm} from {all_of(nodes)} for this move")
    return purposes


def _could_restart_guest(root: etree._Element, vm: str, ends: Collection[str]) -> bool:
    """Whether the end of the VM's bans could restart a guest. `ends`: the target and the preferred
    nodes, whose scores are then equal. From any other node, Pacemaker would move the VM away.

    Such a VM can fail over to that other node, so its bans need no date.
    """
    configured, members = ResolvedConfig(root), members_of(root)
    ties = merge_ties(read_ties(root, members), members)
    moved = next((tie for tie in ties if vm in tie), (vm,))
    primitives = (each for each in configured.primitives() if each.id in moved)
    if all(allows_migration(each.meta()) for each in primitives):
        return False

    needed = {*moved}
    for rule in root.iterfind("configuration/constraints/rsc_colocation"):
        is_mandatory = (score_of(rule.get("score")) or 0) >= INFINITY
        for dependent, other in colocation_pairs(rule) if is_mandatory else ():
            if vm in members.get(dependent.id, ()):
                needed.update(members.get(other.id, ()))
    closed = {*ends}
    permanent = permanent_bans(configured, members)
    for name in needed:
        closed.update(permanent.get(name, ()))
    for restriction in read_restrictions(configured, members, needed):
        closed.update(restriction.banned)
    return any(node not in closed for node in _list_available_nodes(configured))


def _list_available_nodes(configured: ResolvedConfig) -> Iterator[str]:
    """Yield the nodes that are members of the cluster, and not in standby."""
    for state in configured.root.iterfind("status/node_state"):
        name = state.get("uname", "")
        node = configured.nodes.get(name)
        if node is None or node.attributes.get("#kind") == "container":
            continue
        is_member = state.get("in_ccm", "0") not in ("0", "false")
        if is_member and truth(node.attributes.get("standby")) is not True:
            yield name
