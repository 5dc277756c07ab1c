"""Incidents of nodes: vmferry names the cause that the test made."""

from __future__ import annotations

import pytest

from lab.pace import hurried
from support.incidents.scene import Scene
from support.incidents.truth import NEAR_S, Link, Truth

pytestmark = [pytest.mark.lab, pytest.mark.incident]
AT_HOME = {"alpha": "web1", "bravo": "db1", "charlie": "app1"}
COROSYNC_PORT = "5405"


def taken_over(node: str) -> tuple[Link, ...]:
    """The VM of a node that was lost is started elsewhere."""
    ends = (Link("node-lost", node=node), Link("node-fenced", node=node))
    return (*ends, Link("started", AT_HOME[node]))


def test_the_dc_was_killed(scene: Scene) -> None:
    scene.begin()
    dc = scene.dc()
    vm = AT_HOME[dc]
    boots = scene.lab.guest(vm).boots
    scene.lab.kill(dc)
    scene.rebooted(vm, boots)
    scene.rest()
    scene.judge(Truth(vm, taken_over(dc)))


def test_the_token_was_lost(scene: Scene) -> None:
    scene.begin()
    boots = scene.lab.guest("app1").boots
    with scene.rule("charlie", "INPUT", "-p", "udp", "--dport", COROSYNC_PORT, "-j", "DROP"):
        scene.rebooted("app1", boots)
    scene.rest()
    (down,), told = scene.guests.outages(), scene.why("app1")["outage"]
    assert told["began"] - NEAR_S <= down.began <= told["began_by"] + NEAR_S
    scene.back("charlie")  # only its own logs say that it lived until it was fenced
    scene.judge(Truth("app1", taken_over("charlie")))


def test_fencing_fails(scene: Scene) -> None:
    scene.begin()
    scene.lab.break_fencing()
    scene.lab.kill("charlie")
    failed = "./fence_history/fence_event[@status='failed']"
    scene.until(lambda: scene.lab.crm_mon().find(failed) is not None, "fencing has failed")
    lost, failing = Link("node-lost", node="charlie"), Link("fencing-failed", node="charlie")
    scene.judge(Truth("app1", (lost, failing, Link("vm-down", "app1", "charlie"))))


def test_a_ban_was_left_behind_and_then_the_home_node_lost(scene: Scene) -> None:
    scene.begin()
    for node in ("alpha", "bravo"):
        banning = ("crm_resource", "--ban", "--resource", "app1", "--node", node)
        scene.lab.run("bravo", *banning)
        scene.rest()
    scene.lab.kill("charlie")
    scene.until(lambda: scene.is_lost("charlie"), "charlie is fenced")
    scene.rest()
    bans = (Link("ban", "app1", "alpha"), Link("ban", "app1", "bravo"))
    lost = (Link("node-lost", node="charlie"), Link("vm-down", "app1", "charlie"))
    scene.judge(Truth("app1", (*bans, *lost), "root", "bravo"))


def test_an_operators_own_standby(scene: Scene) -> None:
    scene.begin()
    scene.lab.run("bravo", "crm_standby", "--node", "charlie", "--update", "on")
    scene.until(lambda: scene.lab.where("app1") in ("alpha", "bravo"), "app1 has left")
    scene.rest()
    standby, moved = Link("standby", node="charlie"), Link("migrated", "app1", "charlie")
    scene.judge(Truth("app1", (standby, moved), "root", "bravo"))


def test_a_standby_was_forgotten(scene: Scene) -> None:
    """app1 has two nodes. One is still in standby when the other one dies."""
    never = '<rsc_location id="never" rsc="app1" node="bravo" score="-INFINITY"/>'
    scene.configure("constraints", never)
    scene.begin()
    dc = scene.dc()
    with hurried(scene.lab):
        scene.lab.run("bravo", "crm_standby", "--node", "alpha", "--update", "on")
        scene.rest()
    scene.lab.kill("charlie")
    scene.until(lambda: scene.is_lost("charlie"), "charlie is fenced")
    scene.rest()
    if dc == "charlie":  # it has the record of the standby
        scene.back("charlie")
    links = (Link("standby", node="alpha"), Link("node-lost", node="charlie"))
    says, press = "alpha was in standby", "alpha is still in standby"
    scene.judge(Truth("app1", links, "root", "bravo", says, press))


def test_a_node_was_shut_down_cleanly(scene: Scene) -> None:
    scene.begin()
    with scene.rebooting("db1"):
        scene.lab.stop_pacemaker("bravo")
    scene.judge(
        Truth("db1", (Link("shutdown", node="bravo"),), says="Pacemaker was told to stop on bravo")
    )


def test_a_returning_node_restarted_a_clone(scene: Scene) -> None:
    """The clone is not interleaved with the one below it."""
    agent = '<primitive id="mount" class="ocf" provider="pacemaker" type="Dummy"/>'
    scene.configure("resources", f'<clone id="mounts">{agent}</clone>')
    scene.lab.stop_pacemaker("charlie")
    scene.rest()
    scene.configure(
        "constraints",
        '<rsc_order id="mounted" first="storage-clone" then="mounts"/>'
        '<rsc_order id="on-mounts" first="mounts" then="web1"/>',
    )
    scene.begin()
    with scene.rebooting("web1"):
        scene.lab.start_pacemaker("charlie")
    links = (Link("node-back", node="charlie"), Link("started", "web1"))
    scene.judge(Truth("web1", links, says="charlie is back"))


def test_quorum_was_lost_and_regained(scene: Scene) -> None:
    scene.begin()
    with scene.rebooting("web1"):
        scene.lab.kill("bravo")
        scene.lab.kill("charlie")
        running = ("virsh", "list", "--name")
        scene.until(lambda: not scene.lab.run("alpha", *running).strip(), "alpha stops its guests")
        scene.option("stonith-enabled", "false")  # the first to return would fence the second
        scene.lab.start("bravo")
        scene.lab.start("charlie")
        scene.lab.wait_online()
    scene.judge(Truth("web1", (Link("quorum"), Link("stopped", "web1")), says="lost quorum"))
