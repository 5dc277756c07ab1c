"""The cluster changes after a plan was made, mostly before it is confirmed. No guest is harmed."""

import pytest

from lab.pace import held
from support.engine.acting import modify, to_and_fro
from support.engine.aftermath import in_maintenance
from support.engine.copies import Log, fail_copy, is_copying, order_after, rest, without_trace
from support.engine.operator import DONE, FAILED, REFUSED


def use_local_config(lab, vm):
    """Give each node its own copy of the config file, and return the path. The guest restarts."""
    config = f"/etc/{vm}.xml"
    for node in lab.nodes:
        lab.run(node, "cp", f"/srv/lab/vm/{vm}.xml", config)
    lab.cluster.ask("crm_resource", "--resource", vm, "-p", "config", "-v", config)
    rest(lab)
    lab.wait_guest(vm)
    return config


def confirm_and_fail_copy(command, vm, source):
    with held(command.lab, vm):
        command.confirm()
        command.until(lambda: is_copying(command.lab, vm, source), f"the copy of {vm}")
        fail_copy(command.lab, vm, source)
    command.end().expect(FAILED)


@pytest.mark.variant
def test_a_vm_that_arrives_on_the_evacuated_node_survives_a_failed_copy(operator, aftermath, lab):
    with operator.planning("evacuate", "charlie") as evacuation:
        to_and_fro(lab, ["web1"], "charlie")
        confirm_and_fail_copy(evacuation, "web1", "charlie")
    assert lab.where("web1") == "charlie"
    aftermath.check()


def test_a_new_dependent_survives_a_failed_copy(operator, aftermath, lab):
    with operator.planning("move", "web1", "bravo") as move:
        modify(lab, order_after("web1", "web2"))
        with without_trace(lab, aftermath):
            confirm_and_fail_copy(move, "web1", "alpha")
    assert lab.where("web1") == "alpha"


@pytest.mark.variant
def test_a_new_snapshot_prevents_a_restart(site, operator, aftermath):
    with operator.planning("restart", "db1") as restart:
        overlay = site.take_snapshot("db1")
        restart.confirm()
        ended = restart.end()
    aftermath.check()
    assert overlay in site.virsh("domblklist", "db1")
    assert overlay in ended.expect(REFUSED).said


@pytest.mark.variant
def test_a_config_file_that_the_target_has_lost_prevents_a_move(operator, aftermath, lab):
    config = use_local_config(lab, "app1")
    aftermath.begin()
    with operator.planning("move", "app1", "alpha") as move:
        lab.run("alpha", "rm", config)
        move.confirm()
        ended = move.end()
    aftermath.check()
    assert lab.where("app1") == "charlie"
    assert config in ended.expect(REFUSED).said


@pytest.mark.variant
def test_a_guest_that_arrives_without_its_config_file_stays_guarded(operator, aftermath, lab):
    config = use_local_config(lab, "web1")
    aftermath.begin()
    log = Log(lab)
    with operator.running("move", "web1", "bravo", "--yes") as move:
        with held(lab, "web1"):
            move.until(lambda: is_copying(lab, "web1"), "the copy")
            lab.run("bravo", "mv", config, f"{config}.old")
        move.end().expect(FAILED)
    assert config in operator.run("abort", "web1", "--yes").expect(FAILED, REFUSED).said
    assert in_maintenance(lab)

    lab.run("bravo", "mv", f"{config}.old", config)
    operator.run("abort", "web1", "--yes").expect(DONE)
    aftermath.check()
    assert lab.where("web1") == "bravo"
    assert not log.find("start operation for web1")


@pytest.mark.variant
def test_a_definition_that_libvirt_rejects_prevents_a_restart(site, operator, aftermath):
    with operator.planning("restart", "db1") as restart:
        site.edit("db1", "<devices>", "<!-- für Jörg --><devices>", encoding="latin-1")
        restart.confirm()
        assert "db1.xml" in restart.end().expect(REFUSED).said
    assert "db1.xml" in operator.run("restart", "db1", "--yes").expect(REFUSED).said
    aftermath.check()
