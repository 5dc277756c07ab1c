"""What libvirt tells of a running guest on request: its addresses, its traffic and its XML.

Each answer takes up QEMU's time, so none is part of the cluster's state.
"""

from __future__ import annotations

import ipaddress
import re
import shlex
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from msgspec import Struct

from backends.backend import Backend
from backends.model.cluster import VM
from backends.model.errors import CommandFailed, Refused, Unknown, Unreachable
from backends.model.failures import cite
from backends.model.findings import NO_ANSWER, Probe
from backends.model.guest import Traffic
from backends.model.names import find_vm, is_vm_name
from backends.model.text import any_of, some_of
from backends.model.virsh_errors import find_virsh_error
from backends.pacemaker.secrets import redact_xml

_VIRSH = ("virsh", "-q", "-c", "qemu:///system")
_SOURCES = ("agent", "lease", "arp")
_MARK = "vmferry-guest"
_ADDRESS = re.compile(r"\sipv[46]\s+([0-9a-fA-F:.]+)")
_DOMAIN = re.compile(r"^Domain: '(.*)'$", re.MULTILINE)
_DEVICE = re.compile(r"^\s*(?:block|net)\.\d+\.name=(.*)$", re.MULTILINE)
_COUNTER = re.compile(r"^\s*(?:block|net)\.\d+\.(rd|wr|rx|tx)\.bytes=(\d+)$", re.MULTILINE)


class Counters(Struct, frozen=True):
    """The bytes of all disks and interfaces of a domain, since it came to its node."""

    at: float
    """By the monotonic clock."""
    node: str | None
    totals: Mapping[str, int]
    devices: tuple[str, ...] = ()
    """Their names. libvirt gives an interface a new one at each start or arrival."""


def group_by_node(vms: Iterable[VM]) -> dict[str, list[VM]]:
    guests: dict[str, list[VM]] = {}
    for vm in vms:
        if vm.node is not None:
            guests.setdefault(vm.node, []).append(vm)
    return guests


async def read_addresses(backend: Backend, vms: Iterable[VM]) -> dict[str, tuple[str, ...]]:
    """The IP addresses by VM, with one virsh on each node. VMs without an answer are left out."""
    guests = group_by_node(vm for vm in vms if backend.cluster.migration(vm.id) is None)
    probes = {node: [_build_address_probe(some)] for node, some in guests.items()}
    addresses = {}
    for node, facts in (await backend.examine(probes)).items():
        *sections, _ = facts.outputs.get("guest addresses", NO_ANSWER).stdout.split(_MARK)
        for vm, section in zip(guests[node], sections, strict=False):
            addresses[vm.id] = tuple(dict.fromkeys(parse_addresses(section)))
    return addresses


async def identify_vm(backend: Backend, typed: str) -> str:
    """The VM that has this name or this IP address. Raises `Unknown`."""
    name = await name_at(backend, typed)
    return find_vm(backend.cluster, name).id


async def identify_vms(backend: Backend, typed: Iterable[str]) -> tuple[str, ...]:
    """The VMs that these words mean, each once, however it is spelt. Raises `Unknown`."""
    return tuple(dict.fromkeys([await identify_vm(backend, each) for each in typed]))


async def name_at(backend: Backend, typed: str) -> str:
    """For an IP address, the one VM that has it; any other word as it is. A name that looks like
    an address stays a name. Raises `Unknown`."""
    cluster = backend.cluster
    try:
        address = str(ipaddress.ip_address(typed))
    except ValueError:
        return typed
    if is_vm_name(cluster, typed) or cluster.node(typed) or cluster.resource(typed):
        return typed
    running = [vm for vm in cluster.vms if vm.node is not None]
    known = await read_addresses(backend, running)
    owners = [vm for vm, addresses in known.items() if address in addresses]
    if owners[1:]:
        raise Unknown(
            f"more than one VM has the address {address}", fix=f"specify {any_of(owners)}"
        )
    if owners:
        return owners[0]
    silent = [vm.id for vm in running if not known.get(vm.id)]
    doubt = f"; the addresses of {some_of(silent)} are currently unknown" if silent else ""
    raise Unknown(
        f"no running VM is known to have the address {address}{doubt}", fix="specify the VM by name"
    )


def _build_address_probe(vms: Iterable[VM]) -> Probe:
    """virsh quotes as a shell does, and goes on after a source that the guest does not have."""
    lines = []
    for vm in vms:
        domain = shlex.quote(vm.domain or vm.id)
        lines += [f"domifaddr --domain {domain} --source {source}" for source in _SOURCES]
        lines.append(f"echo {_MARK}")
    return Probe.of("guest addresses", *_VIRSH, " ; ".join(lines))


def parse_addresses(text: str) -> Iterator[str]:
    """Those of `virsh domifaddr` at which others can reach the guest."""
    for word in _ADDRESS.findall(text):
        with suppress(ValueError):
            address = ipaddress.ip_address(word)
            if not (address.is_loopback or address.is_link_local):
                yield str(address)


async def read_counters(backend: Backend, node: str, vms: Sequence[VM]) -> dict[str, Counters]:
    """Return the counters of these VMs of one node, from a single call to libvirt.

    Raises `Unreachable` or `CommandFailed`.
    """
    domains = {vm.id: vm.domain or vm.id for vm in vms}
    which = ("--domain", *domains.values()) if len(vms) == 1 else ("--list-active",)
    options = ("--block", "--interface", "--nowait", *which)
    text = await _ask(backend, node, "guest traffic", "domstats", *options)
    found = parse_counters(text, node, time.monotonic())
    absent = Counters(time.monotonic(), node, {})
    return {vm: found.get(domain, absent) for vm, domain in domains.items()}


def parse_counters(text: str, node: str, at: float) -> dict[str, Counters]:
    """Return the counters by domain, from the output of `virsh domstats`."""
    _, *sections = _DOMAIN.split(text)
    found = {}
    for domain, section in zip(sections[::2], sections[1::2], strict=True):
        totals: dict[str, int] = {}
        for direction, count in _COUNTER.findall(section):
            totals[direction] = totals.get(direction, 0) + int(count)
        found[domain] = Counters(at, node, totals, tuple(_DEVICE.findall(section)))
    return found


def measure_traffic(first: Counters, second: Counters) -> Traffic:
    """A rate is not known across a migration or a restart, after which libvirt counts anew."""
    if first.node != second.node or first.devices != second.devices or second.at <= first.at:
        return Traffic()
    both = first.totals.keys() & second.totals.keys()
    rates = {key: (second.totals[key] - first.totals[key]) / (second.at - first.at) for key in both}
    if any(rate < 0 for rate in rates.values()):
        return Traffic()  # The other counters have started again too, even if they are higher.
    return Traffic(*map(rates.get, ("rd", "wr", "rx", "tx")))


async def read_xml(backend: Backend, vm: VM) -> str:
    """The running domain's XML without secrets.

    Raises `Refused`, `Unreachable` or `CommandFailed`.
    """
    if vm.node is None:
        raise Refused(f"{vm.id} is not running, so libvirt has no domain for it")
    text = await _ask(backend, vm.node, "guest xml", "dumpxml", "--domain", vm.domain or vm.id)
    return redact_xml(text)


async def _ask(backend: Backend, node: str, name: str, *words: str) -> str:
    """Return what virsh prints on this node."""
    facts = await backend.collect(node, [Probe.of(name, *_VIRSH, *words)])
    result = facts.outputs.get(name, NO_ANSWER)
    if not result.answered:
        raise Unreachable(facts.error or "libvirt did not respond in time", where=node)
    if not result.ok:
        said = cite(find_virsh_error(result.stderr))
        raise CommandFailed(f"virsh {words[0]} failed: {said}", where=node)
    return result.stdout
