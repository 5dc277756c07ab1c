"""The cluster changes between a plan and its confirmation. What is true at the write counts."""

import pytest

from lab.pace import held
from support.engine.acting import modify, to_and_fro
from support.engine.copies import fail_copy, is_copying, order_after, rest, without_trace
from support.engine.operator import FAILED, REFUSED


def confirm_and_fail_copy(command, vm, source):
    with held(command.lab, vm):
        command.confirm()
        command.until(lambda: is_copying(command.lab, vm, source), f"the copy of {vm}")
        fail_copy(command.lab, vm, source)
    command.end().expect(FAILED)


@pytest.mark.variant
def test_a_vm_that_arrives_on_the_evacuated_node_survives_a_failed_copy(
    site, operator, aftermath, lab
):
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
def test_a_config_file_that_the_target_has_lost_prevents_a_move(site, operator, aftermath, lab):
    config = "/etc/app1.xml"
    for node in lab.nodes:
        lab.run(node, "cp", "/srv/lab/vm/app1.xml", config)
    lab.cluster.ask("crm_resource", "--resource", "app1", "-p", "config", "-v", config)
    rest(lab)
    lab.wait_guests()
    aftermath.begin()
    with operator.planning("move", "app1", "alpha") as move:
        lab.run("alpha", "rm", config)
        move.confirm()
        ended = move.end()
    aftermath.check()
    assert lab.where("app1") == "charlie"
    assert config in ended.expect(REFUSED).said


@pytest.mark.variant
def test_a_definition_that_libvirt_rejects_prevents_a_restart(site, operator, aftermath):
    with operator.planning("restart", "db1") as restart:
        site.edit("db1", "<devices>", "<!-- für Jörg --><devices>", encoding="latin-1")
        restart.confirm()
        assert "db1.xml" in restart.end().expect(REFUSED).said
    assert "db1.xml" in operator.run("restart", "db1", "--yes").expect(REFUSED).said
    aftermath.check()
