"""The cluster changes after a plan was made, mostly before it is confirmed. No guest is harmed."""

import pytest

from lab.pace import held
from lab.site import APP1, DB1, HOMES, WEB1
from support.engine.acting import to_and_fro
from support.engine.aftermath import in_maintenance
from support.engine.copies import Log, is_copying, rest
from support.engine.operator import DONE, FAILED, REFUSED
from support.engine.site import confirm_and_fail_copy

pytestmark = pytest.mark.variant


def use_local_config(lab, vm):
    """Give each node its own copy of the config file, and return the path. The guest restarts."""
    config = f"/etc/{vm}.xml"
    for node in lab.nodes:
        lab.run(node, "cp", f"/srv/lab/vm/{vm}.xml", config)
    lab.cluster.ask("crm_resource", "--resource", vm, "-p", "config", "-v", config)
    rest(lab)
    lab.wait_guest(vm)
    return config


def test_a_vm_that_arrives_on_the_evacuated_node_survives_a_failed_copy(operator, aftermath, lab):
    with operator.planning("evacuate", "charlie") as evacuation:
        to_and_fro(lab, [WEB1], "charlie")
        aftermath.expect_removal(HOMES[WEB1])
        confirm_and_fail_copy(evacuation, WEB1, "charlie")
        said = evacuation.said
    assert lab.where(WEB1) == "charlie"
    # Without the standby, only the constraint of its move keeps app1 away from its home.
    assert "vmferry clear" in said
    operator.run("clear", APP1, "--yes").expect(DONE)
    aftermath.check()


def test_a_new_snapshot_prevents_a_restart(site, operator, aftermath):
    with operator.planning("restart", DB1) as restart:
        overlay = site.take_snapshot(DB1)
        restart.confirm()
        ended = restart.end()
    aftermath.check()
    assert overlay in site.virsh("domblklist", DB1)
    assert overlay in ended.expect(REFUSED).said


def test_a_config_file_that_the_target_has_lost_prevents_a_move(operator, aftermath, lab):
    config = use_local_config(lab, APP1)
    aftermath.begin()
    with operator.planning("move", APP1, "alpha") as move:
        lab.run("alpha", "rm", config)
        move.confirm()
        ended = move.end()
    aftermath.check()
    assert lab.where(APP1) == "charlie"
    assert config in ended.expect(REFUSED).said


def test_a_guest_that_arrives_without_its_config_file_stays_guarded(operator, aftermath, lab):
    config = use_local_config(lab, WEB1)
    aftermath.begin()
    log = Log(lab)
    with operator.running("move", WEB1, "bravo", "--yes") as move:
        with held(lab, WEB1):
            move.until(lambda: is_copying(lab, WEB1), "the copy")
            lab.run("bravo", "mv", config, f"{config}.old")
        move.end().expect(FAILED)
    assert config in operator.run("abort", WEB1, "--yes").expect(FAILED, REFUSED).said
    assert in_maintenance(lab)

    lab.run("bravo", "mv", f"{config}.old", config)
    operator.run("abort", WEB1, "--yes").expect(DONE)
    aftermath.expect_removal(HOMES[WEB1])
    aftermath.check()
    assert lab.where(WEB1) == "bravo"
    assert not log.find(f"start operation for {WEB1}")


def test_a_definition_that_libvirt_rejects_prevents_a_restart(site, operator, aftermath):
    with operator.planning("restart", DB1) as restart:
        site.edit(DB1, "<devices>", "<!-- für Jörg --><devices>", encoding="latin-1")
        restart.confirm()
        assert "db1.xml" in restart.end().expect(REFUSED).said
    assert "db1.xml" in operator.run("restart", DB1, "--yes").expect(REFUSED).said
    aftermath.check()
