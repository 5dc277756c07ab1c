"""A guest's libvirt networks: each node needs them, with their bridges and port groups.

A migration sends only the names of network and port group, so the bridge may differ between nodes.
libvirt ignores a port group that a network does not have, and connects the guest without its VLAN.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping

from lxml import etree
from msgspec import Struct

from backends.doctor import proof
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.inventory import NETWORKS, VIRSH, Lack
from backends.doctor.probes import domains, unanswered
from backends.doctor.resources import Resource
from backends.domain.model import Domain
from backends.model.findings import Code, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import (
    CANNOT_RUN,
    HARMLESS,
    MIGRATION_RISKY,
    RUN_UNKNOWN,
    Effect,
    Impact,
    Start,
)
from backends.model.loss import Loss, LossKind
from backends.model.replace import replace

LINKS = Probe(
    "device links",
    "ls /sys/class/net || exit\nip link 2>/dev/null | sed -n 's/^ *altname //p'",
    is_quick=True,
)
"""The kernel also finds a link by its alternative names, which /sys does not list."""
_CHECK = "devices"


class Network(Struct, frozen=True):
    """The definition of a network on one node."""

    links: tuple[str, ...]
    """Its bridge, or the devices of which it gives one to each guest."""
    creates_link: bool
    """Whether libvirt creates the bridge when it starts the network."""
    vlans: Mapping[str | None, str]
    """The VLAN tags of each port group. `None` is for a guest that names no group."""
    is_nat: bool = False


def probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    if names := _list_used(context):
        yield from (NETWORKS.probe(names), LINKS)


@cached_per_context
def _list_used(context: CheckContext) -> set[str]:
    return {name for domain in domains(context).values() for name in domain.networks}


def judge(
    context: CheckContext, resource: Resource, domain: Domain, home: str
) -> Iterator[Finding]:
    """Find what is wrong with the networks of one guest, on each node that may run it."""
    for name in domain.networks:
        network = _read_network(context, home, name)
        if network is not None and network.is_nat and len(context.hosts(resource.id)) > 1:
            yield _report_nat(resource.id, name)
        groups = [*dict.fromkeys(e.portgroup for e in domain.interfaces if e.network == name)]
        for node in filter(context.answered, context.hosts(resource.id)):
            for finding in _judge_node(context, resource, name, groups, home, node):
                if node != home or finding.state is not State.UNKNOWN:
                    paths = (MigrationPath(target=node),)
                    yield replace(finding, node=node, vm=resource.id, paths=paths)


def _report_nat(vm: str, name: str) -> Finding:
    trait = f"uses the NAT network {name}, which does not follow it to another node"
    why = (
        "each node has its own. The guest keeps running after a migration, but its connections "
        "break, and it can no longer be reached through its former node"
    )
    fix = Fix(("# connect the guest to a bridge that all nodes share",))
    return Finding(
        Topic.DEVICES,
        _CHECK,
        State.WARNING,
        f"it {trait}",
        why,
        vm=vm,
        fixes=(fix,),
        impact=HARMLESS,
        trait=trait,
    )


def _judge_node(
    context: CheckContext,
    resource: Resource,
    name: str,
    groups: list[str | None],
    home: str,
    node: str,
) -> Iterator[Finding]:
    def doubt(probe: str) -> Finding:
        output = context.output(node, probe)
        return unanswered(Topic.DEVICES, _CHECK, node, f"the network {name}", output, RUN_UNKNOWN)

    inventory, links = NETWORKS.read(context, node), context.output(node, LINKS.name)
    here, there = (_read_network(context, each, name) for each in (home, node))
    if inventory is None:
        yield doubt(NETWORKS.probe_name)
    elif lack := NETWORKS.find_lack(inventory, name, resource, home if home != node else None):
        yield report_lack(lack)
    elif there is None:
        if here is not None or any(groups):
            yield doubt(NETWORKS.probe_name)
    elif not links.ok:
        yield doubt(LINKS.name)
    elif link := _find_missing_link(context, name, node):
        lack = describe_missing_link(link)
        lack = replace(lack, seen=f"{lack.seen}, which the network {name} uses")
        if node == home:
            yield proof.report_removal(Topic.DEVICES, _CHECK, lack.seen, resource.id, home)
        elif proof.is_lacking(
            home, node, lambda each: _find_missing_link(context, name, each) == link
        ):
            yield report_lack(lack)
    elif here is not None:
        for group in groups:
            yield from _compare_groups(name, group, here, there, home)


def _find_missing_link(context: CheckContext, name: str, node: str) -> str | None:
    """Return the link that a node's network needs, if the node is seen to lack it."""
    inventory, links = NETWORKS.read(context, node), context.output(node, LINKS.name)
    network = _read_network(context, node, name)
    if inventory is None or network is None or not network.links or not links.ok:
        return None
    is_needed = name in inventory.active or not network.creates_link
    return network.links[0] if is_needed and {*network.links}.isdisjoint(links.lines) else None


def describe_missing_link(name: str) -> Lack:
    fix = Fix((f"# add {shlex.quote(name)} to the node's network configuration, as on the others",))
    return Lack(f"there is no bridge or link {name}", (fix,))


def report_lack(lack: Lack) -> Finding:
    """Return the finding for something that a guest needs and a node does not have."""
    return Finding(
        Topic.DEVICES,
        _CHECK,
        State.WRONG,
        lack.seen,
        "a guest that uses it can neither be migrated there nor started there",
        fixes=lack.fixes,
        impact=CANNOT_RUN,
        code=Code.DEVICE_MISSING,
    )


def _compare_groups(
    name: str, group: str | None, here: Network, there: Network, home: str
) -> Iterator[Finding]:
    """Compare the VLANs. Other tags are only a warning: a node may be on another switch."""
    own, other = here.vlans.get(group), there.vlans.get(group)
    if own is None or own == other:
        return
    state, impact = State.WARNING, MIGRATION_RISKY
    if other is not None:
        what = f"the port group {group} of the network {name}" if group else f"the network {name}"
        seen = f"{what} has {other or 'no VLAN'}, but {own or 'no VLAN'} on {home}"
        why = "the guest may be cut off from its network there"
    else:
        seen = f"the network {name} has no port group {group}"
        why = f"libvirt connects the guest anyway, without {own or 'its settings'}"
        if own:
            lost = Loss(LossKind.VLAN, source=own)
            state, impact = State.WRONG, Impact(Effect.HARMS, Start.LOSES_STATE, lost=lost)
    verb = "add" if other is None else "modify"
    update = f"net-update {shlex.quote(name)} {verb} portgroup XML-FILE --live --config"
    fix = Fix((f"{VIRSH} {update if group else f'net-edit {shlex.quote(name)}'}",))
    if not group:
        why += ". An edit needs a restart of the network, so evacuate that node first"
    yield Finding(Topic.DEVICES, _CHECK, state, seen, why, fixes=(fix,), impact=impact)


def _read_network(context: CheckContext, node: str, name: str) -> Network | None:
    inventory = NETWORKS.read(context, node)
    xml = inventory.definitions.get(name) if inventory else None
    return None if xml is None else context.parse_once(_parse, xml)


def _parse(xml: etree._Element) -> Network:
    forward = xml.find("forward")
    creates_link = forward is None or forward.get("mode", "nat") in ("nat", "route", "open")
    bridges = tuple(each.get("name", "") for each in xml.iterfind("bridge[@name]"))
    devices = tuple(each.get("dev", "") for each in xml.iterfind("forward/*[@dev]"))
    vlans: dict[str | None, str] = {None: _describe_vlan(xml)}
    for group in xml.iterfind("portgroup[@name]"):
        vlans[group.get("name")] = _describe_vlan(group) or _describe_vlan(xml)
        if group.get("default") == "yes":
            vlans[None] = vlans[group.get("name")]
    is_nat = forward is not None and forward.get("mode", "nat") == "nat"
    return Network(bridges or devices, creates_link, vlans, is_nat)


def _describe_vlan(parent: etree._Element) -> str:
    tags = sorted(each.get("id", "") for each in parent.iterfind("vlan/tag"))
    return f"VLAN {', '.join(tags)}" if tags else ""
