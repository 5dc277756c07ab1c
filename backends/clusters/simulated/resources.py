"""The resources of the simulated cluster that run no VM: a fence device, connections to remote
nodes, clones, and the groups of some VMs with their services."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

from backends.clusters.simulated.state import Guest, Stage, State
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.model.resources import Resource, ResourceKind

FENCING = "fencing"
_SERVICE = "ocf:heartbeat:IPaddr2"
_FALSE = frozenset({"false", "off", "no", "n", "0"})


def resources(state: State) -> tuple[Resource, ...]:
    """All of them, with their state, in the order of the CIB."""
    up = [host.name for host in state.hosts.values() if host.online and not host.pending]
    device = _primitive(state, FENCING, "stonith:fence_ipmilan", None, up[:1])
    return (device, *_connections(state), *_clones(state, up), *_groups(state))


def _connections(state: State) -> Iterator[Resource]:
    for host in state.hosts.values():
        if host.is_remote:
            able = [member.name for member in state.members if member.can_host]
            there = able[:1] if host.online else []
            connection = _primitive(state, host.name, "ocf:pacemaker:remote", None, [])
            yield replace(connection, roles=tuple((node, "Started") for node in there))


def _clones(state: State, up: list[str]) -> Iterator[Resource]:
    for name, nodes in state.clones.items():
        there = [node for node in up if node in nodes and not state.hosts[node].stands_by]
        yield _collective(state, name, ResourceKind.CLONE)
        yield _primitive(state, instance_of(name), "systemd:remote-fs.target", name, there)


def _groups(state: State) -> Iterator[Resource]:
    for guest in state.guests.values():
        if guest.group is not None:
            yield _collective(state, guest.group, ResourceKind.GROUP)
            there = [guest.host] if guest.host is not None else []
            for name in guest.companions:
                yield _primitive(state, name, _SERVICE, guest.group, there)


def instance_of(clone: str) -> str:
    """The id of the resource within a clone."""
    return f"{clone}-mount"


def _collective(state: State, name: str, kind: ResourceKind) -> Resource:
    meta = state.meta.get(name, {})
    maintenance, managed = meta.get("maintenance"), meta.get("is-managed")
    return Resource(
        name,
        kind,
        maintenance=_is_on(maintenance),
        own_maintenance=maintenance,
        own_managed=managed,
        own_target_role=meta.get("target-role"),
    )


def _primitive(
    state: State, name: str, agent: str, parent: str | None, nodes: list[str]
) -> Resource:
    meta, above = state.meta.get(name, {}), state.meta.get(parent or "", {})
    maintenance = _is_on(meta.get("maintenance", above.get("maintenance")))
    unmanaged = (meta.get("is-managed", above.get("is-managed")) or "").casefold() in _FALSE
    if state.meta and is_disabled(state, name, parent):  # it stops after the VMs that need it
        users = (g for g in state.guests.values() if parent and parent in (g.group, *g.needs))
        used = {guest.host for guest in users if not guest.is_left_alone}
        nodes = [node for node in nodes if node in used]
    return Resource(
        name,
        agent=agent,
        parent=parent,
        roles=tuple((node, "Started") for node in nodes),
        managed=not (unmanaged or maintenance or state.maintenance),
        maintenance=maintenance,
        own_maintenance=meta.get("maintenance"),
        own_managed=meta.get("is-managed"),
        own_target_role=meta.get("target-role"),
    )


def is_disabled(state: State, *names: str | None) -> bool:
    return any(
        state.meta.get(name or "", {}).get("target-role", "").lower() == "stopped" for name in names
    )


def has_to_stop(state: State, guest: Guest) -> bool:
    """Whether the target role of the VM, or of something that it needs, keeps it stopped."""
    if (guest.target_role or "").casefold() == "stopped":
        return True
    return bool(state.meta) and is_disabled(state, guest.group, *guest.companions, *guest.needs)


def _list_unwanted(state: State, guest: Guest) -> Iterator[tuple[str, str]]:
    """The clones that Pacemaker stops under this guest, each with the node. It waits only for the
    VMs that it can stop or move."""
    if not guest.needs or not guest.is_left_alone or state.maintenance:
        return
    for node, clone in product(guest.runs_on, guest.needs):
        host, instance = state.hosts[node], instance_of(clone)
        is_unwanted = host.stands_by or host.shutting_down or is_disabled(state, instance, clone)
        is_managed = _primitive(state, instance, "", clone, []).managed and not host.maintenance
        if is_unwanted and is_managed and host.online:
            yield clone, node


def list_without_storage(state: State) -> Iterator[tuple[Guest, str]]:
    """The guests under which a clone has stopped by now, each with its node."""
    activities = filter(None, (state.guests[vm].activity for vm in state.busy))
    if any(each.stage is Stage.MIGRATE_TO for each in activities):
        return  # Pacemaker begins no transition before that has ended.
    for guest in state.guests.values():
        if guest.activity is not None and guest.activity.stage is Stage.STOP:
            continue  # Nor before this.
        for clone, node in _list_unwanted(state, guest):
            if all(each.is_left_alone for each in state.on(node) if clone in each.needs):
                yield guest, node


def list_due_stops(state: State) -> Iterator[Action]:
    """The stops of clones that are still to come under a guest that Pacemaker leaves alone."""
    for guest in state.guests.values():
        for clone, node in _list_unwanted(state, guest):
            yield Action(ActionKind.STOP, instance_of(clone), node)


def starts_and_stops(before: State, after: State) -> Iterator[Action]:
    """What new target roles do to the fence device and the clones. Groups follow their VMs. Of the
    clones that a standby stops, only those under a guest that stays or arrives are listed."""
    yield from _list_stops_on_targets(after)
    due = {*list_due_stops(before)}
    yield from (each for each in list_due_stops(after) if each not in due)
    if before.meta == after.meta or after.maintenance:
        return
    for old, new in zip(resources(before), resources(after), strict=True):
        if new.agent == _SERVICE:
            continue
        if is_disabled(after, new.id, new.parent):
            yield from (Action(ActionKind.STOP, new.id, node) for node, _ in old.roles)
        elif not old.roles:
            yield from (Action(ActionKind.START, new.id, None, node) for node, _ in new.roles)


def _list_stops_on_targets(state: State) -> Iterator[Action]:
    """The stops of the clones that a guest needs on a node in standby, to which it migrates."""
    for guest in map(state.guests.__getitem__, state.busy):
        activity = guest.activity
        if activity is None or activity.stage is not Stage.MIGRATE_TO or activity.target is None:
            continue
        for clone in guest.needs if state.hosts[activity.target].stands_by else ():
            if _primitive(state, instance_of(clone), "", clone, []).managed:
                yield Action(ActionKind.STOP, instance_of(clone), activity.target)


def _is_on(value: str | None) -> bool:
    return value is not None and value.casefold() not in _FALSE


def set_meta(state: State, name: str, attribute: str, value: str | None) -> None:
    """Set or remove (`None`) a meta attribute."""
    meta = {**state.meta.get(name, {}), attribute: value}
    state.meta[name] = {key: said for key, said in meta.items() if said is not None}
    for guest in state.guests.values():
        if guest.group == name:
            inherit(state, guest, attribute)
            state.touch(guest)


def inherit(state: State, guest: Guest, attribute: str) -> None:
    """What a group has applies to its VM, too, unless that has a value of its own."""
    value = state.meta.get(guest.group or "", {}).get(attribute)
    if attribute == "maintenance" and (attribute in guest.inherited or not guest.maintenance):
        guest.maintenance = _is_on(value)
    elif attribute == "is-managed" and (attribute in guest.inherited or guest.managed):
        guest.managed = value is None or _is_on(value)
    else:
        return
    guest.inherited = guest.inherited - {attribute} | ({attribute} if value is not None else set())
