"""Each node needs a guest's libvirt network, with a bridge and the guest's port group."""

import os
import subprocess

import pytest

from backends.doctor.checks.guest import devices, networks
from backends.doctor.inventory import NETWORKS
from backends.model.impact import CANNOT_RUN, MIGRATION_RISKY, RUN_UNKNOWN, Effect
from support.storage.cases import bad, context

INTERFACE = (
    "<interface type='bridge'><source network='lan' portgroup='dmz' bridge='br0'/></interface>"
)


def node(*, active="lan", bridge="br0", links="br0", group="dmz", tag=100, mode="bridge"):
    xml = (
        f"<network><name>lan</name><forward mode='{mode}'/><bridge name='{bridge}'/>"
        f"<portgroup name='{group}'><vlan><tag id='{tag}'/></vlan></portgroup></network>"
    )
    return {NETWORKS.probe_name: f"{active}\n\0lan\n\0{xml}", networks.LINKS.name: links}


def faults(bravo, alpha=None, **parameters):
    answers = {"alpha": alpha or node(), "bravo": bravo}
    return bad(devices.judge(context(answers, INTERFACE, parameters=parameters)))


def test_the_bridge_of_a_network_may_differ_between_nodes():
    assert not faults(node(bridge="br1", links="br1"))


@pytest.mark.parametrize(
    ("bravo", "seen", "impact"),
    [
        (node() | {NETWORKS.probe_name: "\0\0"}, "lan is not defined", CANNOT_RUN),
        (node(active=""), "lan is not active", CANNOT_RUN),
        (node(bridge="br1"), "no bridge or link br1", CANNOT_RUN),
        (node(tag=200), "has VLAN 200, but VLAN 100 on alpha", MIGRATION_RISKY),
        (node() | {NETWORKS.probe_name: "lan\0lan\0"}, "the network lan", RUN_UNKNOWN),
    ],
)
def test_a_fault_of_a_network_counts_for_moves_to_that_node(bravo, seen, impact):
    (fault,) = faults(bravo)
    assert seen in fault.seen and (fault.node, fault.impact) == ("bravo", impact)


def test_a_missing_port_group_costs_the_guest_its_vlan():
    (fault,) = faults(node(group="other"))
    assert fault.effect is Effect.HARMS and "VLAN 100" in str(fault.impact.lost)


def test_a_nat_network_is_a_warning_that_hinders_no_move():
    (fault,) = faults(node(mode="nat"), node(mode="nat"))
    assert "NAT network lan" in fault.seen and not fault.hinders


def test_the_agent_starts_a_network_but_creates_no_bridge_of_the_host():
    assert not faults(node(active="", mode="nat", links="lo"), start_resources="true")
    assert faults(node(active="", links="lo"), start_resources="true")
    assert faults(node(active=""), start_resources="false")


def test_an_inactive_network_on_the_own_node_prevents_a_restart_but_no_migration():
    (fault,) = faults(node(), node(active=""))
    assert fault.affects_start("web", "alpha", "alpha")
    assert not fault.affects("web", "alpha", "bravo")


def test_a_link_is_found_by_its_alternative_name(tmp_path):
    shown = "2: eno1np0: <UP> mtu 9000\n    link/ether 52:54:00:00:00:01\n    altname enp3s0f0"
    (tmp_path / "ip").write_text(f"#!/bin/sh\necho '{shown}'\n")
    (tmp_path / "ip").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    links = subprocess.check_output(["sh", "-c", networks.LINKS.script], env=environment, text=True)
    assert not faults(node(bridge="enp3s0f0", links=links))
