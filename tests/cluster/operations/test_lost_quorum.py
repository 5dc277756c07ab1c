"""The guide "A VM is down" brings VMs back on a node that has lost the quorum."""

import re

import pytest

from lab.witness import find_hosts
from support.guides import read_guide
from support.waiting import PATIENCE_S


@pytest.mark.variant
def test_lower_expected_votes_start_the_vms_on_the_last_node(operator, lab):
    command = re.search("`(corosync-quorumtool.*?)`", read_guide("vm-down"))[1]
    command = command.replace("VOTES", "1")
    lab.kill("bravo")
    lab.kill("charlie")
    lab.wait(lambda: not find_hosts(lab, "web1"), PATIENCE_S, "web1 has stopped")
    assert command in operator.run("why", "web1").said

    lab.run("alpha", *command.split())
    for vm in ("web1", "db1"):
        lab.wait_for_vm(vm, "alpha")
    lab.rebuild()
