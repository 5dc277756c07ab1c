"""Writes the CIB of a simulated cluster, which the doctor reads like any other.

Its status section has the nodes and their operation history.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from lxml import etree

from backends.clusters.simulated.op_history import MONITOR
from backends.clusters.simulated.probes import config_file, is_valid_in_xml
from backends.clusters.simulated.resources import FENCING, instance_of
from backends.clusters.simulated.state import Guest, Host, Location, MiB, State
from backends.model.cluster import ConstraintKind, Operation
from backends.model.shutdown import SHUTDOWN

_MONITORED_EVERY_MS = 10_000


def status(root: etree._Element, state: State) -> None:
    """Add the status section to the CIB."""
    section = etree.SubElement(root, "status")
    sections = {}
    for host in state.hosts.values():
        node = etree.SubElement(section, "node_state", _node(host))
        lrm = etree.SubElement(node, "lrm", {"id": host.id})
        sections[host.name] = etree.SubElement(lrm, "lrm_resources")
    for guest in tuple(state.guests.values()):
        if is_valid_in_xml(guest.id):
            for name in {where for where, _ in tuple(guest.history)} & sections.keys():
                _done(sections[name], guest, name)


def _node(host: Host) -> dict[str, str]:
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


def _done(resources: etree._Element, guest: Guest, node: str) -> None:
    done = [(slot, op) for (where, slot), op in tuple(guest.history.items()) if where == node]
    if not done:
        return
    words = {"id": guest.id, "class": "ocf", "provider": "heartbeat", "type": "VirtualDomain"}
    resource = etree.SubElement(resources, "lrm_resource", words)
    for slot, operation in done:
        etree.SubElement(resource, "lrm_rsc_op", _entry(guest, slot, operation))


def _entry(guest: Guest, slot: str, operation: Operation) -> dict[str, str]:
    interval = _MONITORED_EVERY_MS if slot == MONITOR else 0
    key = f"{operation.call_id}:1:0:simulated"
    entry = {
        "id": f"{guest.id}_{slot}_{interval}",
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
    return entry | {name: node for name, node in ends.items() if node is not None}


FENCE_PASSWORD = "S1mulated-not-to-be-seen"
"""Every real CIB contains such a password, and no screen may show it."""


def cib(state: State) -> bytes:
    """The CIB of this cluster, as `cibadmin --query` would print it."""
    root = etree.Element("cib", _head(state))
    root.append(configuration_element(state))
    status(root, state)
    return etree.tostring(root)


def configuration_element(state: State) -> etree._Element:
    configuration = etree.Element("configuration")
    options = etree.SubElement(configuration, "crm_config")
    limit = {} if state.migration_limit is None else {"migration-limit": str(state.migration_limit)}
    resting = {"maintenance-mode": "true"} if state.maintenance else {}
    policy = {"no-quorum-policy": state.no_quorum_policy}
    probes = {} if state.startup_probes else {"enable-startup-probes": "false"}
    set_ = {"cluster-name": state.name, "stonith-enabled": "true"}
    set_ |= policy | limit | resting | probes
    _pairs(options, "cluster_property_set", "options", set_)
    nodes = etree.SubElement(configuration, "nodes")
    for host in state.hosts.values():
        node = etree.SubElement(nodes, "node", {"id": host.id, "uname": host.name})
        said = {"standby": host.standby, "maintenance": host.maintenance}
        words = {word: "on" for word, true in said.items() if true} | host.attributes
        _pairs(node, "instance_attributes", f"node-{host.id}", words)
    resources = etree.SubElement(configuration, "resources")
    constraints = etree.SubElement(configuration, "constraints")
    fencing = {"id": FENCING, "class": "stonith", "type": "fence_ipmilan"}
    device = etree.SubElement(resources, "primitive", fencing)
    parameters = {"passwd": FENCE_PASSWORD, "pcmk_host_list": " ".join(state.hosts)}
    _pairs(device, "instance_attributes", "fencing-params", parameters)
    _meta(state, device)
    for name in state.clones:
        clone = etree.SubElement(resources, "clone", {"id": name})
        words = {"id": instance_of(name), "class": "systemd", "type": "remote-fs.target"}
        _meta(state, etree.SubElement(clone, "primitive", words))
        _meta(state, clone)
    for guest in tuple(state.guests.values()):
        if is_valid_in_xml(guest.id):
            _vm(resources, guest, state)
            _dependencies(constraints, guest)
    for location in tuple(state.constraints):
        if is_valid_in_xml(location.vm):
            _location(constraints, location)
    constraints.extend(map(etree.fromstring, state.rules.values()))
    _add_tags(configuration, state)
    return configuration


def _add_tags(configuration: etree._Element, state: State) -> None:
    section = etree.SubElement(configuration, "tags")
    guests = [guest for guest in tuple(state.guests.values()) if is_valid_in_xml(guest.id)]
    for name in sorted({name for guest in guests for name in guest.tags}):
        tag = etree.SubElement(section, "tag", id=name)
        for guest in guests:
            if name in guest.tags:
                etree.SubElement(tag, "obj_ref", id=guest.id)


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


def _meta(state: State, element: etree._Element) -> None:
    ordinary, *further = list_meta_sets(state, element.get("id", "")).items()
    _pairs(element, "meta_attributes", *ordinary)
    for set_id, pairs in further:
        nvset = etree.SubElement(element, "meta_attributes", id=set_id, score="INFINITY")
        for key, value in pairs.items():
            pair_id = f"{set_id}-{key.removeprefix('vmferry-')}"
            etree.SubElement(nvset, "nvpair", id=pair_id, name=key, value=value)


def list_meta_sets(state: State, name: str) -> dict[str, Mapping[str, str]]:
    """Return a resource's sets by id. An attribute stands in the set in which it was created."""
    guest, further = state.guests.get(name), state.records.get(name, {})
    meta = state.meta.get(name, {}) if guest is None else _list_meta(guest)
    if not further:
        return {f"{name}-meta": dict(meta)}
    elsewhere = {key for pairs in further.values() for key in pairs}
    sets: dict[str, Mapping[str, str]] = {f"{name}-meta": _without(meta, elsewhere)}
    for set_id, pairs in further.items():
        sets[set_id] = {
            k: meta.get(k, v) for k, v in pairs.items() if k in meta or k not in ACTED_ON
        }
    return sets


def _list_meta(guest: Guest) -> dict[str, str]:
    meta = {"allow-migrate": "true"} if guest.allow_migrate else {}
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


def _without(pairs: Mapping[str, str], names: Collection[str]) -> dict[str, str]:
    return {name: value for name, value in pairs.items() if name not in names}


def resource_element(state: State, name: str) -> etree._Element:
    """A VM as the CIB has it; of any other resource, the meta attributes."""
    parent = etree.Element("resources")
    if name in state.guests:
        _vm(parent, state.guests[name], state)
        return [*parent.iter("primitive")][-1]
    _meta(state, element := etree.SubElement(parent, "primitive", id=name))
    return element


def _vm(resources: etree._Element, guest: Guest, state: State) -> None:
    parent = resources
    if guest.group is not None:
        parent = etree.SubElement(resources, "group", {"id": guest.group})
        _meta(state, parent)
        for name in guest.companions:
            words = {"id": name, "class": "ocf", "provider": "heartbeat", "type": "IPaddr2"}
            _meta(state, etree.SubElement(parent, "primitive", words))
    words = {"id": guest.id, "class": "ocf", "provider": "heartbeat", "type": "VirtualDomain"}
    if guest.description is not None:
        words["description"] = guest.description
    primitive = etree.SubElement(parent, "primitive", words)
    parameters = {
        "config": config_file(guest),
        "hypervisor": "qemu:///system",
        "migration_transport": "ssh",
    }
    if guest.migration_speed_bytes_per_s:
        parameters["migration_speed"] = str(guest.migration_speed_bytes_per_s // MiB)
    parameters |= guest.parameters
    _pairs(primitive, "instance_attributes", f"{guest.id}-params", parameters)
    _meta(state, primitive)
    operations = etree.SubElement(primitive, "operations")
    monitor = {"id": f"{guest.id}-monitor", "name": MONITOR}
    etree.SubElement(operations, "op", monitor, interval=f"{_MONITORED_EVERY_MS // 1000}s")
    for name, timeout_s, on_fail in (
        ("stop", guest.stop_timeout_s, guest.stop_on_fail),
        ("migrate_to", guest.migrate_to_timeout_s, guest.on_fail),
        ("migrate_from", guest.migrate_from_timeout_s, guest.migrate_from_on_fail),
    ):
        tuning = guest.tuning if name == "migrate_to" else {}
        lasting = guest.migration_parameters if name == "migrate_to" else {}
        if timeout_s is not None or on_fail is not None or tuning or lasting:
            words = {"id": guest.operation_id(name), "name": name, "interval": "0s"}
            op = etree.SubElement(operations, "op", words)
            if timeout_s is not None:
                op.set("timeout", f"{timeout_s:g}s")
            if on_fail is not None:
                op.set("on-fail", on_fail)
            _pairs(op, "instance_attributes", f"{words['id']}-parameters", lasting)
            _pairs(op, "instance_attributes", f"vmferry-{guest.id}-tuning", tuning)


def _location(constraints: etree._Element, location: Location) -> None:
    score = "INFINITY" if location.kind is ConstraintKind.PREFER else "-INFINITY"
    words = {"id": location.id, "rsc": location.vm, "role": "Started", "node": location.node}
    etree.SubElement(constraints, "rsc_location", {**words, "score": score})


def _dependencies(constraints: etree._Element, guest: Guest) -> None:
    for first in (*guest.needs, *guest.after):
        words = {"id": f"order-{first}-{guest.id}", "first": first, "then": guest.id}
        etree.SubElement(constraints, "rsc_order", words)
    for other, score in ((guest.colocated_with, "INFINITY"), (guest.apart_from, "-INFINITY")):
        if other is not None:
            words = {"id": f"with-{guest.id}", "rsc": guest.id, "with-rsc": other, "score": score}
            etree.SubElement(constraints, "rsc_colocation", words)


def _pairs(parent: etree._Element, kind: str, name: str, pairs: Mapping[str, str]) -> None:
    if not pairs:
        return
    block = etree.SubElement(parent, kind, {"id": name})
    for key, value in pairs.items():
        etree.SubElement(block, "nvpair", {"id": f"{name}-{key}", "name": key, "value": value})
