"""What an operation did to the guests, by witnesses that know nothing of vmferry's code."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from xml.etree.ElementTree import Element

from lab import Lab, power
from search.calls import Command, Roles
from search.settings import Configuration, find_changes, read_configuration

Places = Mapping[str, tuple[str, ...]]

_ORDER = re.compile(r"Actions: ((?:Stop|Start|Restart|Recover|Move) +(\S+) .*)")


@dataclass(frozen=True)
class Observation:
    """The lab at one moment."""

    processes: Places
    """The nodes on which each VM has a QEMU process."""
    boot_ids: Mapping[str, str]
    configuration: Configuration
    orders: Mapping[str, list[tuple[str, str]]]
    """By node: all that its scheduler has ordered but live migrations, and for which resource."""
    failed: frozenset[str] = frozenset()
    active: Places = field(default_factory=dict)
    """Where Pacemaker believes each resource to be."""
    node_boot_ids: Mapping[str, str] = field(default_factory=dict)
    """Of the nodes that have power."""

    @property
    def misplaced(self) -> list[str]:
        """The guests that run without a resource, on two nodes, or not where Pacemaker believes."""
        return [
            vm
            for vm in sorted({*self.processes, *self.configuration.vms})
            if self.processes.get(vm) != self.active.get(vm) or len(self.active.get(vm, ())) > 1
        ]

    def guests_on(self, node: str) -> list[str]:
        return sorted(vm for vm, nodes in self.processes.items() if node in nodes)


def list_processes(lab: Lab) -> Places:
    """Return the nodes on which each VM has a QEMU process."""
    powered = power.list_powered(lab)
    listed = {node: lab.run(node, "pgrep", "-af", "guest=", check=False) for node in powered}
    return {
        vm.name: nodes
        for vm in lab.vms
        if (nodes := tuple(n for n in powered if f"guest={vm.domain_name}," in listed[n]))
    }


def list_orders(simulated: str) -> list[str]:
    """Return the resources that crm_simulate would stop or start."""
    return re.findall(r"\* (?:Stop|Start|Restart|Recover|Move) +(\S+)", simulated)


def observe(lab: Lab) -> Observation:
    powered, processes = power.list_powered(lab), list_processes(lab)
    guests = lab.consoles.wait_all({vm: lab.consoles.last(vm) for vm in processes})
    status = lab.crm_mon()
    return Observation(
        processes,
        {vm: guest.boot_id for vm, guest in guests.items()},
        read_configuration(lab.cib().find("configuration")),
        {node: _ORDER.findall(read_log(lab, node)) for node in lab.nodes},
        frozenset(each.get("op_key").rsplit("_", 2)[0] for each in status.iter("failure")),
        read_active(status),
        {node: (lab.members[node].root / "run/boot_id").read_text() for node in powered},
    )


def read_roles(lab: Lab) -> Roles:
    """Take one quick look, without waiting for anything. A pending probe changes no role."""
    roles: Roles = {}
    for resource in lab.crm_mon().iter("resource"):
        pending = resource.get("pending")
        role = resource.get("role") if pending in (None, "Monitoring") else pending
        for node in resource.iter("node"):
            roles.setdefault(resource.get("id").partition(":")[0], {})[node.get("name")] = role
    return roles


def read_active(status: Element) -> Places:
    """Return the nodes of each active resource, from the XML of crm_mon or crm_simulate."""
    found: dict[str, set[str]] = {}
    for resource in (*status.iter("resource"), *status.iter("group"), *status.iter("clone")):
        for node in resource.iter("node"):
            found.setdefault(resource.get("id").partition(":")[0], set()).add(node.get("name"))
    return {name: tuple(sorted(nodes)) for name, nodes in found.items()}


def read_log(lab: Lab, node: str) -> str:
    path = lab.members[node].directory / "upper/var/log/pacemaker/pacemaker.log"
    return path.read_text(errors="replace")


def find_faults(
    before: Observation,
    after: Observation,
    command: str,
    consent: Collection[str],
    *,
    unfinished: bool = False,
) -> Iterator[str]:
    """Name the harm to guests and to the configuration. Each fault begins with its kind.

    `consent`: the guests that the operator has allowed to be stopped. `unfinished`: the command has
    not reported success, so its recorded settings may remain.
    """
    spared = before.boot_ids.keys() - set(consent)
    for vm in sorted(spared):
        if after.boot_ids.get(vm) != before.boot_ids[vm]:
            fate = "rebooted" if vm in after.boot_ids else "stopped"
            yield f"guest: {vm} was {fate} without consent"
    for node, orders in after.orders.items():
        for order, vm in dict.fromkeys(orders[len(before.orders[node]) :]):
            if vm in spared and "blocked" not in order:
                yield f"guest: the scheduler ordered, without consent, {' '.join(order.split())}"
    for vm, nodes in after.processes.items():
        if len(nodes) > 1:
            yield f"guest: {vm} runs on {' and '.join(nodes)}"
    changes = find_changes(
        before.configuration,
        after.configuration,
        Command(command),
        after.processes,
        unfinished=unfinished,
    )
    yield from (f"configuration: {change}" for change in changes)
