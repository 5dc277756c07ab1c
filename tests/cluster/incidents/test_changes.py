"""What colleagues do to guests: why, as vmferry tells it afterwards, is what was done to them."""

from __future__ import annotations

import time

import pytest

from support.incidents.scene import Scene
from support.incidents.truth import Link, Truth

pytestmark = [pytest.mark.lab, pytest.mark.incident]


def test_a_parameter_was_changed(scene: Scene) -> None:
    """VirtualDomain cannot reload: Pacemaker restarts the guest where it runs."""
    scene.begin()
    boots = scene.lab.guest("web1").boots
    words = ("--set-parameter", "migration_downtime", "--parameter-value", "1000")
    scene.lab.run("bravo", "crm_resource", "--resource", "web1", *words)
    scene.rebooted("web1", boots)
    scene.rest()
    changed, started = Link("configuration", "web1"), Link("started", "web1", "alpha")
    scene.judge(Truth("web1", (changed, started), "root", "bravo", says="migration_downtime"))


def test_a_vm_was_moved_live(scene: Scene) -> None:
    """It is no outage, although Pacemaker stops the resource on the source."""
    scene.begin()
    scene.move("web2", "bravo", by="charlie")
    scene.until(lambda: "web2" in scene.lab.run("bravo", "virsh", "list"), "web2 comes to bravo")
    scene.rest()
    links = (Link("prefer", "web2", "bravo"), Link("migrated", "web2", "alpha"))
    scene.judge(Truth("web2", links, "root", "charlie", says="migrated"))


def test_a_guest_was_destroyed(scene: Scene) -> None:
    scene.monitor_often("web2")
    scene.begin()
    boots = scene.lab.guest("web2").boots
    scene.lab.run("alpha", "virsh", "destroy", "web2")
    scene.rebooted("web2", boots)
    scene.rest()
    links = (Link("monitor-failed", "web2", "alpha"), Link("started", "web2"))
    scene.judge(Truth("web2", links, says="virsh destroy"))


def test_the_whole_cluster_was_told_to_stop(scene: Scene) -> None:
    scene.begin()
    boots = scene.lab.guest("db1").boots
    option = ("crm_attribute", "--type", "crm_config", "--name", "stop-all-resources")
    scene.lab.run("charlie", *option, "--update", "true")
    scene.rest()
    scene.lab.run("charlie", *option, "--delete")
    scene.rebooted("db1", boots)
    scene.rest()
    scene.judge(Truth("db1", (Link("configuration"), Link("stopped", "db1")), "root", "charlie"))


def test_a_ticket_was_lost(scene: Scene) -> None:
    ticket = ("crm_ticket", "--ticket", "site", "--force")
    scene.lab.run("alpha", *ticket, "--grant")
    needs = '<rsc_ticket id="needs" rsc="web1" ticket="site" loss-policy="stop"/>'
    scene.configure("constraints", needs)
    scene.begin()
    scene.lab.run("charlie", *ticket, "--revoke")
    scene.rest()
    links = (Link("ticket"), Link("stopped", "web1"))
    scene.judge(Truth("web1", links, says="ticket site was revoked", press="lacks a ticket"))


def test_a_utilization_was_raised(scene: Scene) -> None:
    """Only alpha has this capacity, and web1 matters more."""

    def needs(vm: str, slots: int) -> None:
        words = ("--utilization", "--set-parameter", "slots", "--parameter-value", slots)
        scene.lab.run("charlie", "crm_resource", "--resource", vm, *words)

    capacity = ("--utilization", "--name", "slots", "--update", 8)
    scene.lab.run("alpha", "crm_attribute", "--node", "alpha", *capacity)
    needs("web1", 4)
    needs("web2", 4)
    scene.meta("web1", "priority", "5")
    scene.option("placement-strategy", "utilization")
    scene.begin()
    needs("web1", 6)
    scene.rest()
    links = (Link("utilization", "web1"), Link("stopped", "web2"))
    scene.judge(Truth("web2", links, "root", "charlie", "web1 needs 6", "no room for web2"))


def test_the_time_of_a_rule_came(scene: Scene) -> None:
    """When the rule was written, it changed nothing."""
    scene.begin()
    soon = time.strftime("%Y-%m-%d %H:%M:%SZ", time.gmtime(time.time() + 15))
    with scene.rebooting("db1"):
        scene.configure(
            "constraints",
            '<rsc_location id="night" rsc="db1"><rule id="night-rule" score="-INFINITY">'
            '<expression id="there" attribute="#uname" operation="eq" value="bravo"/>'
            f'<date_expression id="then" operation="gt" start="{soon}"/></rule></rsc_location>',
        )
    scene.judge(Truth("db1", (Link("time"), Link("stopped", "db1")), says="night-rule"))
