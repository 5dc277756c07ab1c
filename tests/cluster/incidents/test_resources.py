"""Incidents of resources: vmferry names the cause that the test made."""

from __future__ import annotations

import pytest

from support.incidents.scene import Scene
from support.incidents.truth import Link, Truth

pytestmark = [pytest.mark.lab, pytest.mark.incident]


def test_migration_threshold_was_reached(scene: Scene) -> None:
    scene.meta("web2", "migration-threshold", "1")
    scene.monitor_often("web2")
    scene.begin()
    boots = scene.lab.guest("web2").boots
    scene.lab.run("alpha", "virsh", "destroy", "web2")
    scene.rebooted("web2", boots)
    scene.rest()
    failed, barred = Link("monitor-failed", "web2", "alpha"), Link("barred", "web2", "alpha")
    scene.judge(Truth("web2", (failed, barred, Link("started", "web2"))))


def test_a_stop_fails_and_the_node_is_fenced(scene: Scene) -> None:
    scene.begin(db1_stop=5)
    dc = scene.dc()
    boots = scene.lab.guest("mail1").boots
    scene.lab.run("bravo", "kill", "-STOP", scene.lab.find_libvirt_pid("bravo"))
    scene.move("db1", "alpha", by="charlie")
    scene.rebooted("mail1", boots)
    scene.rest()
    if dc == "bravo":
        what_it_decided_is_dark(scene)
        scene.back("bravo")
    moved, failed = Link("prefer", "db1", "alpha"), Link("stop-timed-out", "db1", "bravo")
    fenced, started = Link("node-fenced", node="bravo"), Link("started", "mail1")
    scene.judge(Truth("mail1", (moved, failed, fenced, started), "root", "charlie", "stop of db1"))


def what_it_decided_is_dark(scene: Scene) -> None:
    """The fenced node was the DC: what led to it lies on its own disk, and nothing is invented."""
    answer = scene.why("mail1")
    dark = answer["dark"]
    assert isinstance(dark, list)
    assert [each["node"] for each in dark] == ["bravo"]
    assert answer["who"] is None


def test_a_guest_powered_itself_off(scene: Scene) -> None:
    """The lab's guests do so when their power button is pressed."""
    scene.monitor_often("app1")
    scene.begin()
    with scene.rebooting("app1"):
        scene.lab.run("charlie", "virsh", "shutdown", "app1-guest")
    links = (Link("monitor-failed", "app1", "charlie"), Link("started", "app1"))
    scene.judge(Truth("app1", links, says="shut down by itself"))


def test_a_failure_was_cleaned_up_at_the_wrong_moment(scene: Scene) -> None:
    """The guest has lived elsewhere since its failure, and goes back at once, by a restart."""
    scene.meta("db1", "migration-threshold", "1")
    scene.meta("db1", "resource-stickiness", "0")
    scene.monitor_often("db1")
    scene.begin()
    with scene.rebooting("db1"):
        scene.lab.run("bravo", "virsh", "destroy", "db1")
    with scene.rebooting("db1"):
        scene.lab.run("charlie", "crm_resource", "--cleanup", "--resource", "db1")
    links = (Link("cleaned-up", "db1", "bravo"), Link("stopped", "db1"))
    scene.judge(Truth("db1", links, says="--cleanup"))


def test_the_storage_was_gone(scene: Scene) -> None:
    scene.configure(
        "resources",
        '<primitive id="images" class="ocf" provider="pacemaker" type="Dummy">'
        '<instance_attributes id="images-p">'
        '<nvpair id="images-state" name="state" value="/run/images"/></instance_attributes>'
        '<operations><op id="images-monitor" name="monitor" interval="5s"/></operations>'
        "</primitive>",
    )
    scene.rest()
    scene.configure("constraints", '<rsc_order id="on-images" first="images" then="web1"/>')
    scene.begin()
    with scene.rebooting("web1"):
        for node in scene.lab.nodes:
            scene.lab.run(node, "rm", "-f", "/run/images")
    links = (Link("monitor-failed"), Link("started", "web1"))
    scene.judge(Truth("web1", links, says="monitor of images"))
