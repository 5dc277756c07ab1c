"""A patch day and a lost node on a lab of 24 guests: every VM comes home."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab import Lab
from lab.fleet import unequal_guests
from support.engine.aftermath import Aftermath
from support.engine.node_witness import boot_ids, rebooted_since, watched
from support.engine.operator import DONE, Operator
from support.engine.tally import Cause, Tally
from support.waiting import PATIENCE_S

pytestmark = [pytest.mark.lab, pytest.mark.fleet]

FENCED = "bravo"
ROLLING_REBOOT_S = 10 * PATIENCE_S
"""It makes 48 migrations, and reboots three nodes."""


@pytest.fixture
def large_lab() -> Iterator[Lab]:
    pid = os.getpid()
    with Lab.up(base=f"fleet-{pid}", owner=pid, fleet=unequal_guests()) as lab:
        lab.enter_network()
        lab.wait_guests()
        # Without these preferences, only the cluster's history tells where a VM was.
        lab.cluster.ask("cibadmin", "--delete-all", "--force", "--xpath", "//rsc_location")
        wait_until_ready(lab)
        yield lab


def test_all_vms_come_home_after_a_rolling_reboot_and_a_fencing(
    large_lab: Lab, tally: Tally, tmp_path: Path
) -> None:
    lab = large_lab
    operator, colleague = (
        Operator(lab, tmp_path / "operator"),
        Operator(lab, tmp_path / "colleague"),
    )
    homes = {vm.name: vm.node for vm in lab.vms}
    assert lab.cluster.placement() == homes

    aftermath, nodes_before = Aftermath(lab, tally), boot_ids(lab)
    with watched(lab) as out, operator.running("rolling-reboot", *lab.nodes, "--yes") as running:
        assert running.process.wait(ROLLING_REBOOT_S) == DONE
    aftermath.check()
    assert rebooted_since(lab, nodes_before) == set(lab.nodes)
    assert max(map(len, out)) == 1, f"several nodes were out of service at once: {out}"
    assert lab.cluster.placement() == homes

    nodes_before = boot_ids(lab)
    for vm in lab.vms:
        if vm.node == FENCED:
            aftermath.expect_reboot(vm.name, Cause.POWER)
    fence_and_rejoin(lab)
    aftermath.check()
    assert FENCED not in lab.cluster.placement().values()

    aftermath.begin()  # From here on, the guests of the fenced node may not reboot either.
    colleague.run("failback", FENCED, "--yes").expect(DONE)
    aftermath.check()
    assert lab.cluster.placement() == homes
    assert rebooted_since(lab, nodes_before) == {FENCED}


def fence_and_rejoin(lab: Lab) -> None:
    """Crash corosync, so that Pacemaker cuts the node's power. Boot it after the failover."""
    lab.run(FENCED, "sh", "-c", 'kill -KILL "$(pidof corosync)"')

    def has_failed_over() -> bool:
        places = lab.cluster.placement()
        return len(places) == len(lab.vms) and FENCED not in places.values()

    lab.wait(has_failed_over, PATIENCE_S, "all VMs run on the other nodes")
    assert lab.members[FENCED].init_pid is None, f"{FENCED} was not fenced"
    lab.start(FENCED)
    wait_until_ready(lab)


def wait_until_ready(lab: Lab) -> None:
    lab.wait_online()
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster is idle")
    for node in lab.nodes:  # The first such call is so slow that it looks like a hang.
        lab.run(node, "virsh", "version; domstats")
