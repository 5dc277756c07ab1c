"""Eight guests leave a node over one link, beside `crm_standby` with Pacemaker's defaults."""

from __future__ import annotations

import json
from collections.abc import Iterator

import click

from bench.fleet import NODE, a_fleet, list_residents, measure, time_standby, wait_idle
from bench.live import a_home
from bench.result_row import Row
from lab import Lab
from lab.cib import VM
from lab.pace import limited_links

PARTS = {"quiet-link": (0.1, "ratio 0.95", ""), "busy-link": (1.0, "ratio 0.55", "ratio 1.2")}
"""The MiB that each guest writes in a second, and the aims beside the standby and the link."""
GUESTS = 8
BUFFER_MIB = 96
MBIT_PER_S = 100
PAYLOAD = 1448 / 1514
"""The share of an Ethernet frame that is left by its headers and those of TCP and IP."""
ACTIONS_AT_ONCE = 32
"""Pacemaker's default on a server with 16 cores. On two, it would migrate only four guests."""
TIMEOUT_S = 600
"""Of `migrate_to`. It is so long that the standby can finish, and be timed."""
MIGRATION_LIMIT = 2
"""For a second reference, with busy guests."""


def rows(part: str) -> Iterator[Row]:
    """Measure one round on a new lab. vmferry comes first, so it finds no earlier migration."""
    dirty_mib_per_s, aim, link_aim = PARTS[part]
    with a_fleet(make_guests(dirty_mib_per_s)) as lab, a_home() as home:
        configure(lab, TIMEOUT_S)
        boots = count_boots(lab)
        with limited_links(lab, MBIT_PER_S):
            cost = measure(lab, home, "evacuate", NODE)
            sending_s = read_sending_s(lab)
        reboots = count_boots(lab) - boots
        if reboots or len(cost.moved) < GUESTS:
            raise click.ClickException(f"{len(cost.moved)} VMs moved, with {reboots} reboots")

        name = f"{part}, evacuate"
        once_s = GUESTS * BUFFER_MIB * 2**20 * 8 / (MBIT_PER_S * 1e6 * PAYLOAD)
        yield Row(name, cost.took_s, "s", "the link, for the memory once", once_s, link_aim)
        yield Row(f"{name}, before the first copy", cost.before_copies_s, "s")
        yield Row(f"{name}, after the last copy", cost.after_copies_s, "s")
        yield Row(f"{name}, the link in use", sending_s, "s")

        yield from _compare(lab, name, cost.took_s, "crm_standby", aim)
        if part == "busy-link":
            _set_property(lab, "migration-limit", MIGRATION_LIMIT)
            beside = f"crm_standby with migration-limit={MIGRATION_LIMIT}"
            yield from _compare(lab, f"{name}, beside a tuned cluster", cost.took_s, beside)


def _compare(lab: Lab, name: str, ours_s: float, beside: str, aim: str = "") -> Iterator[Row]:
    """Yield the time and the reboots of a standby, beside those of the evacuation."""
    bring_back(lab)
    boots = count_boots(lab)
    with limited_links(lab, MBIT_PER_S):
        standby_s = time_standby(lab)
    yield Row(name, ours_s, "s", beside, standby_s, aim)
    yield Row(name, 0, "reboots", beside, count_boots(lab) - boots)


def make_guests(dirty_mib_per_s: float) -> list[VM]:
    names = (f"vm{number}" for number in range(1, GUESTS + 1))
    return [
        VM(name, NODE, buffer_mib=BUFFER_MIB, dirty_mib_per_s=dirty_mib_per_s) for name in names
    ]


def configure(lab: Lab, timeout_s: int) -> None:
    """Replace the lab's settings by those of a real server that nobody has tuned."""
    lab.cluster.ask("crm_attribute", "--name=migration-limit", "--delete")
    _set_property(lab, "node-action-limit", ACTIONS_AT_ONCE)
    for vm in lab.vms:
        operation = f'<op id="{vm.name}-migrate_to" timeout="{timeout_s}s"/>'
        lab.cluster.ask("cibadmin", "--modify", "--xml-text", operation)


def _set_property(lab: Lab, name: str, value: int) -> None:
    lab.cluster.ask("crm_attribute", f"--name={name}", f"--update={value}")


def bring_back(lab: Lab) -> None:
    """End the standby, and let the VMs follow their preference for the node."""
    stickiness = ("crm_attribute", "--type=rsc_defaults", "--name=resource-stickiness")
    lab.cluster.ask("crm_standby", "-N", NODE, "-D")
    lab.cluster.ask(*stickiness, "--update=0")
    lab.wait(lambda: len(list_residents(lab)) == GUESTS, TIMEOUT_S, f"all VMs on {NODE}")
    wait_idle(lab)
    lab.cluster.ask(*stickiness, "--update=100")


def count_boots(lab: Lab) -> int:
    return sum(guest.boots for guest in lab.wait_guests().values())


def read_sending_s(lab: Lab) -> float:
    """Return the time that the link has needed for all that the node has sent over it."""
    [queue] = json.loads(lab.run(NODE, "tc", "-s", "-json", "qdisc", "show", "dev", "eth0"))
    return queue["bytes"] * 8 / (MBIT_PER_S * 1e6)
