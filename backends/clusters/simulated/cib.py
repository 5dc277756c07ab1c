"""Writes the CIB of a simulated cluster, which the doctor reads like any other.

Its status section has the nodes and their operation history.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache

from lxml import etree

from backends.clusters.simulated import temporary
from backends.clusters.simulated.op_history import MONITOR
from backends.clusters.simulated.probes import config_file, is_valid_in_xml
from backends.clusters.simulated.resources import FENCING, instance_of
from backends.clusters.simulated.state import Guest, Host, Location, MiB, State
from backends.clusters.simulated.xml_text import write_element
from backends.model.cluster import ConstraintKind, Operation
from backends.model.shutdown import SHUTDOWN
from backends.pacemaker.cib import end_dates

_MONITORED_EVERY_MS = 10_000
_PARAMETERS = "instance_attributes"
_VM_AGENT = {"class": "ocf", "provider": "heartbeat", "type": "VirtualDomain"}


def _list_guests(state: State) -> list[Guest]:
    """Return the guests whose names a CIB can hold."""
    return [guest for guest in tuple(state.guests.values()) if is_valid_in_xml(guest.id)]


def _write_status(state: State) -> str:
    histories: dict[str, list[str]] = {}
    for guest in _list_guests(state):
        for node, history in _write_histories(guest):
            histories.setdefault(node, []).append(history)
    nodes = []
    for host in state.hosts.values():
        resources = write_element("lrm_resources", {}, histories.get(host.name, ()))
        lrm = write_element("lrm", {"id": host.id}, [resources])
        nodes.append(write_element("node_state", _node(host), [lrm]))
    return write_element("status", {}, nodes)


def _node(host: Host) -> dict[str, str]:
    if host.is_remote:
        is_connected = "true" if host.online else "false"
        return {"id": host.id, "uname": host.name, "remote_node": "true", "in_ccm": is_connected}
    member = host.online or host.pending
    joined = host.online and not host.pending
    return {
        "id": host.id,
        "uname": host.name,
        "in_ccm": "true" if member else "false",
        "crmd": "online" if member else "offline",
        "join": "member" if joined else "down",
        "expected": "member" if joined or host.unclean else "down",
    }


def _write_histories(guest: Guest) -> Iterator[tuple[str, str]]:
    """Yield each node that has an operation history of this VM, with that history."""
    by_node: dict[str, list[str]] = {}
    for (node, slot), operation in tuple(guest.history.items()):
        by_node.setdefault(node, []).append(_write_history_entry(guest.id, slot, operation))
    for node, entries in by_node.items():
        yield node, write_element("lrm_resource", {"id": guest.id, **_VM_AGENT}, entries)


@lru_cache(maxsize=1024)
def _write_history_entry(vm: str, slot: str, operation: Operation) -> str:
    interval = _MONITORED_EVERY_MS if slot == MONITOR else 0
    key = f"{operation.call_id}:1:0:simulated"
    entry = {
        "id": f"{vm}_{slot}_{interval}",
        "operation": operation.task,
        "call-id": str(operation.call_id),
        "rc-code": str(operation.rc),
        "op-status": str(operation.status),
        "interval": str(interval),
        "transition-key": key,
        "transition-magic": f"{operation.status}:{operation.rc};{key}",
        "last-rc-change": str(int(operation.at or 0)),
        "exec-time": str(operation.exec_ms),
        "exit-reason": operation.exit_reason,
    }
    ends = {"migrate_source": operation.source, "migrate_target": operation.target}
    entry |= {name: node for name, node in ends.items() if node is not None}
    return write_element("lrm_rsc_op", entry)


FENCE_PASSWORD = "S1mulated-not-to-be-seen"
"""Every real CIB contains such a password, and no screen may show it."""


def cib(state: State) -> bytes:
    """Return the CIB of this cluster, as `cibadmin --query` would print it."""
    head = _head(state)
    sections = [_write_configuration(state), _write_status(state)]
    return write_element("cib", head, sections).encode()


def configuration_element(state: State) -> etree._Element:
    """Return the configuration section of the CIB as a tree."""
    return etree.fromstring(_write_configuration(state))


def _write_configuration(state: State) -> str:
    guests = _list_guests(state)
    sections = [
        write_element("crm_config", {}, [_write_options(state)]),
        write_element("nodes", {}, map(_write_node, state.hosts.values())),
        write_element("resources", {}, _write_resources(state, guests)),
        write_element("constraints", {}, _write_constraints(state, guests)),
        write_element("tags", {}, _write_tags(guests)),
    ]
    return write_element("configuration", {}, sections)


def _write_options(state: State) -> str:
    options = {
        "cluster-name": state.name,
        "stonith-enabled": "true",
        "no-quorum-policy": state.no_quorum_policy,
    }
    if state.migration_limit is not None:
        options["migration-limit"] = str(state.migration_limit)
    if state.maintenance:
        options["maintenance-mode"] = "true"
    if not state.startup_probes:
        options["enable-startup-probes"] = "false"
    return _write_set("cluster_property_set", "options", options)


def _write_node(host: Host) -> str:
    modes = {"standby": host.standby, "maintenance": host.maintenance}
    pairs = {mode: "on" for mode, is_on in modes.items() if is_on} | host.attributes
    attributes = _write_set("instance_attributes", f"node-{host.id}", pairs)
    kind = {"type": "remote"} if host.is_remote else {}
    return write_element("node", {"id": host.id, "uname": host.name, **kind}, [attributes])


def _write_resources(state: State, guests: list[Guest]) -> Iterator[str]:
    fencing = {"id": FENCING, "class": "stonith", "type": "fence_ipmilan"}
    pairs = {"passwd": FENCE_PASSWORD, "pcmk_host_list": " ".join(state.hosts)}
    parameters = _write_set("instance_attributes", "fencing-params", pairs)
    yield write_element("primitive", fencing, [parameters, *_write_meta(state, FENCING)])
    for host in state.hosts.values():
        if host.is_remote:
            words = {"id": host.name, "class": "ocf", "provider": "pacemaker", "type": "remote"}
            yield write_element("primitive", words, _write_meta(state, host.name))
    for name in state.clones:
        words = {"id": instance_of(name), "class": "systemd", "type": "remote-fs.target"}
        instance = write_element("primitive", words, _write_meta(state, instance_of(name)))
        yield write_element("clone", {"id": name}, [instance, *_write_meta(state, name)])
    for guest in guests:
        if guest.group is None:
            yield _write_vm(state, guest)
        else:
            yield _write_group(state, guest.group, guest)


def _write_constraints(state: State, guests: list[Guest]) -> Iterator[str]:
    for guest in guests:
        yield from _write_dependencies(guest)
    for location in tuple(state.constraints):
        if is_valid_in_xml(location.vm):
            yield write_location(location)
    for rule in tuple(state.rules.values()):
        yield etree.tostring(etree.fromstring(rule)).decode()


def _write_tags(guests: list[Guest]) -> Iterator[str]:
    for name in sorted({name for guest in guests for name in guest.tags}):
        tagged = [guest.id for guest in guests if name in guest.tags]
        references = [write_element("obj_ref", {"id": vm}) for vm in tagged]
        yield write_element("tag", {"id": name}, references)


def _head(state: State) -> dict[str, str]:
    version, author = state.version, state.author
    dc = state.hosts[state.dc].id if state.dc is not None else ""
    return {
        "admin_epoch": str(version.admin_epoch),
        "epoch": str(version.epoch),
        "num_updates": str(version.num_updates),
        "update-user": author.user,
        "update-client": author.client,
        "update-origin": author.origin,
        "have-quorum": "1" if state.quorum else "0",
        "dc-uuid": dc,
        "execution-date": str(int(state.now)),
    }


def _write_meta(state: State, resource: str) -> Iterator[str]:
    """Yield a resource's ordinary set of meta attributes, and then those of vmferry's records."""
    ordinary, *further = list_meta_sets(state, resource).items()
    yield _write_set("meta_attributes", *ordinary)
    for set_id, pairs in further:
        if temporary.OPERATION not in pairs:
            yield _write_own_set(set_id, pairs)
    held = [pairs for _, pairs in further if temporary.HOLDER in pairs]
    yield from _write_holders(resource, held)


def _write_holders(resource: str, sets: list[Mapping[str, str]]) -> Iterator[str]:
    """Yield the holders of these sets' values, after the set into which pcs would write."""
    marker = {end_dates.MARKER: "0"}
    for number, pairs in enumerate(sets):
        holder = pairs[temporary.HOLDER]
        tag = "utilization" if "-utilization-" in holder else _PARAMETERS
        if number == 0 and tag == "utilization":
            yield _write_set(tag, f"{resource}-{tag}", marker)
        rule = etree.tostring(end_dates.make_rule(holder, end_dates.NEVER), encoding="unicode")
        values = temporary.list_values(pairs) | marker
        written = [_write_pair(f"{holder}-{key}", key, value) for key, value in values.items()]
        yield write_element(tag, {"id": holder, "score": end_dates.YIELDING}, [rule, *written])


def _write_own_set(set_id: str, pairs: Mapping[str, str], tag: str = "meta_attributes") -> str:
    """Return a record, a tuning, or a set with a temporary value."""
    written = []
    if (end := pairs.get(end_dates.END)) is not None:
        written.append(etree.tostring(end_dates.make_rule(set_id, end), encoding="unicode"))
    holder = pairs.get(temporary.HOLDER)
    for key, value in temporary.list_values(pairs).items():
        if holder is not None and key != end_dates.MARKER:
            written.append(write_element("nvpair", {"id-ref": f"{holder}-{key}"}))
        else:
            written.append(_write_pair(f"{set_id}-{key.removeprefix('vmferry-')}", key, value))
    score = "INFINITY" if holder is None else end_dates.YIELDING
    return write_element(tag, {"id": set_id, "score": score}, written)


def list_meta_sets(state: State, name: str) -> dict[str, Mapping[str, str]]:
    """Return a resource's sets by id. An attribute stands in the set in which it was created."""
    guest, further = state.guests.get(name), state.records.get(name, {})
    meta = state.meta.get(name, {}) if guest is None else _list_meta(guest)
    if not further:
        return {f"{name}-meta": dict(meta)}
    ordinary = dict(meta)
    sets: dict[str, Mapping[str, str]] = {f"{name}-meta": ordinary}
    for set_id, pairs in further.items():
        if temporary.EXPIRED in pairs:
            sets[set_id] = pairs
        elif temporary.HOLDER in pairs:  # No tool overwrites its value, but each can override it.
            sets[set_id] = pairs
            for key in pairs.keys() & _OPPOSITES.keys():
                if ordinary.setdefault(key, _OPPOSITES[key]) == pairs[key]:
                    del ordinary[key]
        else:
            kept = (key for key in pairs if key in meta or key not in ACTED_ON)
            sets[set_id] = {key: ordinary.pop(key, pairs[key]) for key in kept}
    return sets


def _list_meta(guest: Guest) -> dict[str, str]:
    meta = {}
    if guest.allow_migrate or guest.forbids_migration:
        meta["allow-migrate"] = "true" if guest.allow_migrate else "false"
    if guest.target_role is not None:
        meta["target-role"] = guest.target_role
    if guest.shutdown_mark is not None:
        meta[SHUTDOWN] = guest.shutdown_mark
    if guest.maintenance and "maintenance" not in guest.inherited:
        meta["maintenance"] = guest.maintenance_spelling
    if not guest.managed and "is-managed" not in guest.inherited:
        meta["is-managed"] = "false"
    return meta


ACTED_ON = ("maintenance", "target-role", "is-managed", "allow-migrate", SHUTDOWN)
"""The meta attributes that a patch may set, and that the state keeps."""
_OPPOSITES = {"maintenance": "false", "target-role": "Started"}
"""What a colleague has set if a value with an end date has no effect."""


def resource_element(state: State, name: str) -> etree._Element:
    """Return a VM as the CIB has it; of any other resource, the meta attributes."""
    if name in state.guests:
        primitive = _write_vm(state, state.guests[name])
    else:
        primitive = write_element("primitive", {"id": name}, _write_meta(state, name))
    return etree.fromstring(primitive)


def _write_group(state: State, group: str, guest: Guest) -> str:
    children = [*_write_meta(state, group)]
    for name in guest.companions:
        words = {"id": name, "class": "ocf", "provider": "heartbeat", "type": "IPaddr2"}
        children.append(write_element("primitive", words, _write_meta(state, name)))
    children.append(_write_vm(state, guest))
    return write_element("group", {"id": group}, children)


def _write_vm(state: State, guest: Guest) -> str:
    words = {"id": guest.id, **_VM_AGENT}
    if guest.description is not None:
        words["description"] = guest.description
    parameters = {
        "config": config_file(guest),
        "hypervisor": "qemu:///system",
        "migration_transport": "ssh",
    }
    if guest.migration_speed_bytes_per_s:
        parameters["migration_speed"] = str(guest.migration_speed_bytes_per_s // MiB)
    parameters |= guest.parameters
    ordinary, *temporary_sets = _write_meta(state, guest.id)
    children = [
        _write_set("instance_attributes", f"{guest.id}-params", parameters),
        ordinary,
        write_element("operations", {}, _write_operations(state, guest)),
        *temporary_sets,
    ]
    return write_element("primitive", words, children)


def _write_operations(state: State, guest: Guest) -> Iterator[str]:
    interval = f"{_MONITORED_EVERY_MS // 1000}s"
    yield write_element("op", {"interval": interval, "id": f"{guest.id}-monitor", "name": MONITOR})
    for name, timeout_s, on_fail in (
        ("stop", guest.stop_timeout_s, guest.stop_on_fail),
        ("migrate_to", guest.migrate_to_timeout_s, guest.on_fail),
        ("migrate_from", guest.migrate_from_timeout_s, guest.migrate_from_on_fail),
    ):
        tuning = guest.tuning if name == "migrate_to" else {}
        lasting = guest.migration_parameters if name == "migrate_to" else {}
        own = state.records.get(guest.id, {}).items()
        blocks = [_write_own_set(*each) for each in own if each[1].get(temporary.OPERATION) == name]
        if timeout_s is None and on_fail is None and not (tuning or lasting or blocks):
            continue  # The defaults need no element.
        words = {"id": guest.operation_id(name), "name": name, "interval": "0s"}
        if timeout_s is not None:
            words["timeout"] = f"{timeout_s:g}s"
        if on_fail is not None and name not in guest.blocks_by_set:
            words["on-fail"] = on_fail
        sets = [
            _write_set(_PARAMETERS, f"{words['id']}-parameters", lasting),
            _write_own_set(f"vmferry-{guest.id}-tuning", tuning, _PARAMETERS) if tuning else "",
        ]
        yield write_element("op", words, [*blocks, *sets])


def write_location(location: Location) -> str:
    """Return a ban or a preference as XML. One with a lifetime has a rule."""
    score = "INFINITY" if location.kind is ConstraintKind.PREFER else "-INFINITY"
    mark = {"resource-discovery": "always"} if location.is_move_ban else {"role": "Started"}
    words = {"id": location.id, "rsc": location.vm, **mark}
    if location.expires is None:
        return write_element("rsc_location", {**words, "node": location.node, "score": score})
    node = {"attribute": "#uname", "operation": "eq", "value": location.node}
    end = {"operation": "lt", "end": location.expires}
    conditions = [
        write_element("expression", {"id": f"{location.id}-expr", **node}),
        write_element("date_expression", {"id": f"{location.id}-lifetime", **end}),
    ]
    rule = write_element("rule", {"id": f"{location.id}-rule", "score": score}, conditions)
    return write_element("rsc_location", words, [rule])


def _write_dependencies(guest: Guest) -> Iterator[str]:
    for first in (*guest.needs, *guest.after):
        words = {"id": f"order-{first}-{guest.id}", "first": first, "then": guest.id}
        yield write_element("rsc_order", words)
    for other, score in ((guest.colocated_with, "INFINITY"), (guest.apart_from, "-INFINITY")):
        if other is not None:
            words = {"id": f"with-{guest.id}", "rsc": guest.id, "with-rsc": other, "score": score}
            yield write_element("rsc_colocation", words)


def _write_set(kind: str, set_id: str, pairs: Mapping[str, str], **attributes: str) -> str:
    """Return a set of attributes, or nothing if it would be empty."""
    if not pairs:
        return ""
    written = [_write_pair(f"{set_id}-{key}", key, value) for key, value in pairs.items()]
    return write_element(kind, {"id": set_id, **attributes}, written)


@lru_cache(maxsize=1024)
def _write_pair(pair_id: str, name: str, value: str) -> str:
    return write_element("nvpair", {"id": pair_id, "name": name, "value": value})
