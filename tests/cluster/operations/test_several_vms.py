"""Commands for several VMs at once."""

import pytest

from lab.pace import hurried
from support.engine.copies import epoch, rest
from support.engine.operator import DONE
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

VMS = ("web1", "web2")


@pytest.mark.variant
def test_two_vms_stop_in_one_write_and_start_again(operator, aftermath, lab):
    before = epoch(lab)
    operator.run("stop", ",".join(VMS), "--yes").expect(DONE)
    assert epoch(lab) == before + 1
    assert lab.cluster.placement().keys().isdisjoint(VMS)
    operator.run("start", ",".join(VMS), "--yes").expect(DONE)
    assert lab.cluster.placement().keys() >= {*VMS}
    aftermath.check_harm(VMS, Cause.CONFIRMED)


@pytest.mark.variant
def test_vms_go_home_after_a_failover_that_vmferry_did_not_see(operator, aftermath, lab):
    # No input of the scheduler shows a VM that has started since the last one.
    for role, node in (("Stopped", None), ("Started", "alpha")):
        lab.cluster.ask("crm_resource", "-r", "web2", "--meta", "-p", "target-role", "-v", role)
        lab.wait(lambda node=node: lab.where("web2") == node, PATIENCE_S, f"web2 is {role}")
        rest(lab)
    # After a reboot, alpha would be back before its VMs have started elsewhere.
    lab.run("bravo", "stonith_admin", "--fence", "alpha")
    lab.wait(
        lambda: all(lab.where(vm) not in (None, "alpha") for vm in VMS), PATIENCE_S, "failed over"
    )
    lab.start("alpha")
    lab.wait_online()
    rest(lab)
    aftermath.check_harm(VMS, Cause.POWER)
    aftermath.begin()
    with hurried(lab):
        operator.run("failback", "alpha", "--yes").expect(DONE)
    assert {lab.where(vm) for vm in VMS} == {"alpha"}
    aftermath.check()
