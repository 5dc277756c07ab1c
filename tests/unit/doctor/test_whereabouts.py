"""Guests that Pacemaker has on two nodes."""

from backends.doctor.examine import judge
from backends.model.cluster import VMState
from backends.model.replace import replace
from support.doctor.cases import make, resource, vm


def test_a_vm_that_is_active_on_two_nodes_is_the_first_finding():
    twice = replace(vm(), state=VMState.BLOCKED, nodes=("alpha", "bravo"))
    first = judge(make(vms=[(twice, resource())])).findings[0]
    assert first.vm == "web1" and "alpha and bravo" in first.seen
