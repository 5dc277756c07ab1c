"""What an operation did to the guests, by witnesses that know nothing of vmferry's code."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from xml.etree.ElementTree import Element

from lab import Lab

Setting = tuple[str, str, str]
"""Something in the configuration: whose it is, its name and its value."""

_ORDER = re.compile(r"Actions: ((?:Stop|Start|Restart|Recover|Move) +(\S+) .*)")
_OWNERS = ("primitive", "group", "clone", "node")
_PURPOSES = {
    "start": {"target-role"},
    "stop": {"target-role"},
    "restart": {"target-role"},
    "maintenance": {"maintenance", "maintenance-mode"},
    "manage": {"is-managed"},
    "unmanage": {"is-managed"},
    "ban": {"constraint"},
    "prefer": {"constraint"},
    "evacuate": {"standby"},
    "unstandby": {"standby"},
}
"""The settings that each command is there to change. It has to leave all others as they were."""
_PURPOSES["undo"] = set().union(*_PURPOSES.values())


@dataclass(frozen=True)
class Observation:
    """The lab at one moment."""

    processes: Mapping[str, tuple[str, ...]]
    """The nodes on which each VM has a QEMU process."""
    boot_ids: Mapping[str, str]
    settings: frozenset[Setting]
    orders: Mapping[str, list[tuple[str, str]]]
    """By node: all that its scheduler has ordered but live migrations, and for which resource."""
    failed: frozenset[str]

    def owners(self, name: str, *values: str) -> list[str]:
        return sorted(
            own
            for own, key, value in self.settings
            if key == name and value.lower() in map(str.lower, values)
        )


def observe(lab: Lab) -> Observation:
    listed = {node: lab.run(node, "pgrep", "-af", "guest=", check=False) for node in lab.nodes}
    processes = {
        vm.name: nodes
        for vm in lab.vms
        if (nodes := tuple(n for n in lab.nodes if f"guest={vm.domain_name}," in listed[n]))
    }
    guests = lab.consoles.wait_all({vm: lab.consoles.last(vm) for vm in processes})
    return Observation(
        processes,
        {vm: guest.boot_id for vm, guest in guests.items()},
        frozenset(_read_settings(lab.cib().find("configuration"), "cluster")),
        {node: _ORDER.findall(read_log(lab, node)) for node in lab.nodes},
        frozenset(each.get("op_key").split("_")[0] for each in lab.crm_mon().iter("failure")),
    )


def read_log(lab: Lab, node: str) -> str:
    path = lab.members[node].root / "var/log/pacemaker/pacemaker.log"
    return path.read_text(errors="replace")


def find_faults(
    before: Observation,
    after: Observation,
    command: str,
    consent: Collection[str],
    *,
    failed: bool = False,
) -> Iterator[str]:
    """`consent`: the guests that the operator has allowed to be stopped. `failed`: a copy has
    failed, after which a constraint may have to keep its VM where it is."""
    purposes = {*_PURPOSES.get(command, ()), *["constraint"] * failed}
    spared = before.boot_ids.keys() - set(consent)
    for vm in sorted(spared):
        if after.boot_ids.get(vm) != before.boot_ids[vm]:
            yield f"{vm} was {'rebooted' if vm in after.boot_ids else 'stopped'} without consent"
    for node, orders in after.orders.items():
        for order, vm in dict.fromkeys(orders[len(before.orders[node]) :]):
            if vm in spared and "blocked" not in order:
                yield f"the scheduler ordered, without consent: {' '.join(order.split())}"
    for vm, nodes in after.processes.items():
        if len(nodes) > 1:
            yield f"{vm} runs on {' and '.join(nodes)}"
    for setting in sorted(before.settings ^ after.settings):
        _, name, value = setting
        is_new = setting in after.settings
        if name not in purposes and (is_new or not value.startswith("cli-")):
            yield f"{'left behind' if is_new else 'removed'}: {' '.join(setting)}"


def _read_settings(element: Element, owner: str) -> Iterator[Setting]:
    if element.tag in _OWNERS:
        owner = element.get("uname") or element.get("id")
    elif element.tag == "nvpair" and element.get("name") != "last-lrm-refresh":
        yield owner, element.get("name"), element.get("value")
    elif element.tag == "op":
        yield from (
            (owner, f"{element.get('name')} {key}", value) for key, value in element.items()
        )
    elif element.tag in ("rsc_location", "rsc_colocation", "rsc_order"):
        yield element.get("rsc", owner), "constraint", element.get("id")
    for child in element:
        yield from _read_settings(child, owner)
