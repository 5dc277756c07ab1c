"""The bans by which a move overcomes a site's preference of INFINITY, on the simulated cluster."""

from __future__ import annotations

from collections.abc import Sequence
from xml.etree.ElementTree import fromstring

from backends.clusters.simulated.scheduler import INFINITY
from backends.clusters.simulated.state import Guest, Location, State
from backends.model.cluster import ConstraintKind, SitePreference
from backends.model.commands.constraint_commands import ban_id


def list_site_preferences(state: State, guest: Guest) -> tuple[SitePreference, ...]:
    """List the VM's preferences of INFINITY. Only those in `State.rules` are in the CIB."""
    if all(score < INFINITY for score in guest.preferences.values()):
        return ()
    found = []
    for name, text in state.rules.items():
        rule = fromstring(text)
        if (rule.get("rsc"), rule.get("score")) == (guest.id, "INFINITY") and rule.get("node"):
            found.append(SitePreference(name, rule.get("node", "")))
    return tuple(found)


def list_new_bans(
    state: State, constraints: Sequence[Location], vm: str, target: str
) -> list[Location]:
    """List the bans that a move to `target` sets, once it has lifted those of earlier moves."""
    if vm not in state.guests:
        return []
    others = {each.id for each in constraints if each.holds(state.now) and not each.is_move_ban}
    nodes = dict.fromkeys(each.node for each in list_site_preferences(state, state.guests[vm]))
    return [
        Location(ban_id(vm, node), vm, node, ConstraintKind.BAN, is_move_ban=True)
        for node in nodes
        if node != target and ban_id(vm, node) not in others
    ]
