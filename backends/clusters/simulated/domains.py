"""Domains without a resource: how they come about, get a resource, and lose it."""

from __future__ import annotations

from lxml import etree

from backends.clusters.simulated.state import GiB, Guest, MiB, State
from backends.model.replace import replace


def start_by_hand(state: State, name: str, node: str) -> Guest:
    """As after `virsh define`, `autostart` and `start`."""
    host = state.hosts[node]
    host.defined, host.autostart = host.defined | {name}, host.autostart | {name}
    state.unmanaged[name] = Guest(name, name, 2, 4 * GiB, 10, 20 * MiB, GiB, host=node)
    return state.unmanaged[name]


def add_resource(state: State, primitive: etree._Element) -> Guest:
    """It counts as stopped until it is probed. Its domain is the one that its file names."""
    name, pairs = primitive.get("id", ""), primitive.iterfind("instance_attributes/nvpair")
    parameters = {pair.get("name", ""): pair.get("value", "") for pair in pairs}
    path = parameters.get("config", "")
    written = (host.files[path] for host in state.hosts.values() if path in host.files)
    domain = next((etree.fromstring(xml).findtext("name", "") for xml in written), name)
    known = state.unmanaged.pop(domain, None) or Guest(name, domain, 1, GiB, 0, 0, 0)
    guest = replace(_bare(known), id=name, host=None, found_on=known.runs_on, is_new=True)
    guest.parameters = guest.started_with = parameters
    guest.allow_migrate = False
    state.guests = {**state.guests, name: guest}
    return guest


def remove_resource(state: State, name: str) -> None:
    """Pacemaker stops a guest that it has not forgotten."""
    guest = state.guests[name]
    state.engage(guest, None)
    state.guests = {key: each for key, each in state.guests.items() if key != name}
    state.records = {key: each for key, each in state.records.items() if key != name}
    state.unmanaged[guest.domain] = replace(_bare(guest), host=next(iter(guest.found_on), None))


def _bare(guest: Guest) -> Guest:
    """Without all that its resource has."""
    return Guest(
        guest.domain,
        guest.domain,
        guest.vcpus,
        guest.memory_bytes,
        guest.load_percent,
        guest.dirty_rate_bytes_per_s,
        guest.working_set_bytes,
        paused=guest.paused,
        shutdown_s=guest.shutdown_s,
        boots=guest.boots,
    )
