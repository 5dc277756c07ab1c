"""An operator without a journal brings a node's VMs home."""

import pytest

from lab.pace import hurried
from support.engine.copies import rest
from support.engine.operator import DONE
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.variant

VMS = ("web1", "web2")


def list_on(lab, node):
    return {vm for vm, place in lab.cluster.placement().items() if place == node}


def fail_back(operator, lab, node, vms):
    said = operator.run("failback", node, "--yes").expect(DONE).said
    assert list_on(lab, node) >= {*vms} and "because Pacemaker" not in said, said
    assert "nothing to do" in operator.run("failback", node, "--yes").expect(DONE).said


def test_after_a_colleagues_evacuation(operator, colleague, aftermath, lab):
    with hurried(lab):
        colleague.run("evacuate", "alpha", "--yes").expect(DONE)
        said = operator.run("unstandby", "alpha", "--yes").expect(DONE).said
        assert "`vmferry failback alpha`" in said
        fail_back(operator, lab, "alpha", VMS)
    aftermath.check()


def test_after_a_standby_by_hand(operator, aftermath, lab):
    with hurried(lab):
        lab.cluster.ask("crm_standby", "--node", "alpha", "--update", "on")
        lab.wait(lambda: list_on(lab, "alpha").isdisjoint(VMS), PATIENCE_S, "alpha is empty")
        rest(lab)
        lab.cluster.ask("crm_standby", "--node", "alpha", "--delete")
        rest(lab)
        fail_back(operator, lab, "alpha", VMS)
    aftermath.check()


def test_after_an_evacuation_that_was_killed_and_repeated(operator, colleague, aftermath, lab):
    with colleague.running("evacuate", "alpha", "--yes") as running:
        running.until(lambda: lab.cib().find(".//*[@name='vmferry-prefers']") is not None, "a move")
        running.interrupt()
    with hurried(lab):
        operator.wait_for_alarm()
        rest(lab)
        operator.run("evacuate", "alpha", "--yes").expect(DONE)
        assert lab.cib().find(".//*[@name='vmferry-run']") is None
        operator.run("unstandby", "alpha", "--yes").expect(DONE)
        fail_back(operator, lab, "alpha", VMS)
    aftermath.check()


def test_after_the_fencing_of_a_dc_that_is_back_during_the_starts(operator, colleague, lab):
    dc = lab.crm_mon().find("summary/current_dc").get("name")
    other = next(node for node in lab.nodes if node != dc)
    with hurried(lab):
        for node in (other, dc):  # The stop on the other node keeps naming the DC as its target.
            colleague.run("move", *VMS, node, "--yes").expect(DONE)
    lab.kill(dc)

    def is_starting_elsewhere():
        others = (node for node in lab.nodes if node != dc)
        return any(VMS[0] in lab.run(node, "virsh", "list", "--name") for node in others)

    lab.wait(is_starting_elsewhere, PATIENCE_S, "the failover")
    lab.start(dc)
    lab.wait_online()
    with hurried(lab):
        fail_back(operator, lab, dc, VMS)
