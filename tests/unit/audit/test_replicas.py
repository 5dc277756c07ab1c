"""A loss is survived only if an up-to-date DRBD replica remains, with its quorum."""

from __future__ import annotations

import json

import pytest

from backends.audit.storage import Disks
from backends.doctor.checks.storage import drbd, suite
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.examine import judge
from backends.model.findings import Code, ProbeResult, State
from backends.model.replace import replace
from support.storage.cases import NODES, context, places, sample
from support.storage.recordings import replay
from support.storage.replicas import BELOW, DISK


def needed(examined, *, in_order=False):
    """The nodes without which `web` has no disk on the other one."""
    disks, [vm] = Disks(judge(examined, [suite.CHECK])), examined.cluster.vms
    pairs = (NODES, NODES[::-1])
    return {lost for lost, node in pairs if disks.shortage(vm, node, [lost], in_order=in_order)}


def codes(examined):
    faults = (each for each in suite.judge(examined) if each.state in (State.WRONG, State.WARNING))
    return {each.code for each in faults}


def detached(node, *, answers=True):
    """What the real machines said after `drbdadm detach` on this node."""
    healthy = replay("drbd")
    facts = {}
    for name, each in healthy.facts.items():
        kind = "diskless-node" if name == node else "node-with-only-disk"
        files = {
            drbd.PROC: "proc-drbd",
            drbd.STATUS: "drbdsetup-status",
            drbd.SHOW: "drbdsetup-show",
        }
        said = {p.name: ProbeResult(0, sample(f"drbd84-{kind}-{f}.txt")) for p, f in files.items()}
        if name == node and not answers:
            said = dict.fromkeys(said, ProbeResult())
        facts[name] = replace(each, outputs={**each.outputs, **said})
    return replace(healthy, facts=facts)


def test_a_healthy_pair_can_lose_either_node():
    assert needed(replay("drbd")) == set()


@pytest.mark.parametrize(("node", "holder"), [NODES, NODES[::-1]])
@pytest.mark.parametrize("answers", [True, False], ids=["it tells", "only its peer tells"])
def test_a_detached_disk_is_no_replica(node, holder, answers):
    examined = detached(node, answers=answers)
    assert needed(examined) == {holder}
    assert codes(examined) == {Code.REPLICA_LOST}
    assert not drbd.is_in_sync(examined, "r0")


def nine(disks, quorum="off", away=()):
    """`disks`: the state by host, or `client`. `away`: the hosts that nobody reaches."""

    def volume(host, prefix=""):
        state = "Diskless" if disks[host] == "client" else disks[host]
        return {
            f"{prefix}disk-state": "DUnknown" if host in away else state,
            f"{prefix}client": disks[host] == "client",
        }

    def answers(node):
        peers = [host for host in disks if host != node]
        connections = [
            {
                "name": host,
                "connection-state": "Connecting" if host in away else "Connected",
                "peer_devices": [{"replication-state": "Established", **volume(host, "peer-")}],
            }
            for host in peers
        ]
        devices = [{"minor": 1, **volume(node)}]
        status = {"name": "r", "role": "Secondary", "devices": devices, "connections": connections}
        net = {"protocol": "C", "allow-two-primaries": True, "fencing": "resource-only"}
        nets = [{"net": {**net, "_name": host}} for host in peers]
        show = {"resource": "r", "options": {"quorum": quorum}, "connections": nets}
        return {
            PLACES: places(node, BELOW),
            drbd.STATUS.name: json.dumps([status]),
            drbd.SHOW.name: json.dumps([show]),
        }

    return context({node: answers(node) for node in NODES}, DISK)


UP = "UpToDate"
PAIR = {"alpha": UP, "bravo": UP}


@pytest.mark.parametrize(
    ("disks", "quorum", "away", "nodes", "code"),
    [
        (PAIR, "off", (), set(), None),
        ({**PAIR, "bravo": "Diskless"}, "off", (), {"alpha"}, Code.REPLICA_LOST),
        ({**PAIR, "bravo": "client"}, "off", (), {"alpha"}, Code.REPLICA_LOST),
        ({**PAIR, "bravo": "Diskless", "far": UP}, "off", (), set(), Code.REPLICA_LOST),
        ({**PAIR, "bravo": "client", "far": UP}, "off", (), set(), None),
        ({**PAIR, "bravo": "client", "far": UP}, "off", ("far",), {"alpha"}, None),
        ({**PAIR, "bravo": "Inconsistent", "far": UP}, "off", (), set(), Code.REPLICA_BEHIND),
        ({"alpha": "client", "bravo": "client", "far": UP}, "off", (), set(), None),
        (PAIR, "majority", (), {*NODES}, Code.REPLICA_QUORUM),
        (PAIR, "1", (), set(), None),
        ({**PAIR, "far": "client"}, "majority", (), set(), None),
        ({**PAIR, "far": "client"}, "majority", ("far",), {*NODES}, Code.REPLICA_QUORUM),
        ({**PAIR, "far": UP}, "majority", (), set(), None),
        ({**PAIR, "far": UP}, "majority", ("far",), {*NODES}, Code.REPLICA_QUORUM),
        ({**PAIR, "far": UP}, "all", (), {*NODES}, Code.REPLICA_QUORUM),
    ],
)
def test_replicas_and_votes_of_9_are_counted(disks, quorum, away, nodes, code):
    examined = nine(disks, quorum, away)
    assert needed(examined) == nodes
    assert code in codes(examined) if code else not codes(examined)


def test_a_replica_that_pacemaker_stops_needs_no_outvoting():
    _, bravo = suite.replica_sets(nine(PAIR, "majority"))
    assert bravo.shortage(["alpha"], in_order=True)
    assert not replace(bravo, is_managed=True).shortage(["alpha"], in_order=True)
    assert replace(bravo, is_managed=True).shortage(["alpha"])
