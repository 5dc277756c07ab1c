"""Real nodes are rebooted one after the other, and fenced on request; no guest notices."""

from __future__ import annotations

import pytest

from lab import Lab
from lab.pace import hurried
from support.engine.aftermath import Aftermath
from support.engine.copies import rest
from support.engine.interrupted_command import CommandLine
from support.engine.node_witness import boot_ids, rebooted_since, watched
from support.engine.operator import FAILED
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

NODES = ("charlie", "alpha")


@pytest.mark.variant
def test_nodes_are_rebooted_one_by_one_also_by_a_vmferry_that_was_killed(
    vmferry: CommandLine, aftermath: Aftermath, lab: Lab
) -> None:
    before = boot_ids(lab)
    with hurried(lab), watched(lab) as out:
        vmferry.kill("rolling-reboot", *NODES, "--yes", at="after ^reboot")
        vmferry.run("rolling-reboot", "--continue", "--yes")
    assert rebooted_since(lab, before) == set(NODES)
    assert max(map(len, out)) == 1, out
    assert not list(vmferry.home.glob("**/acts/*.jsonl")), "the journal was left open"
    aftermath.check()


def test_a_fence_device_is_believed_only_with_a_new_boot_id(
    vmferry: CommandLine, aftermath: Aftermath, lab: Lab
) -> None:
    with hurried(lab):
        lab.run("bravo", "crm_standby", "--node", "charlie", "--update", "on")
        lab.wait(lambda: "charlie" not in lab.cluster.placement().values(), PATIENCE_S, "empty")
    for prepare, fault in (
        (lab.mend_fencing, ""),
        (lab.break_fencing, "the fence device does not work"),
        (lab.let_fencing_lie, "reports success but does not cut"),
    ):
        lab.mend_fencing()
        lab.wait_online()
        rest(lab)
        prepare()
        code = FAILED if fault else 0
        ended = vmferry.run("fence-test", "charlie", "--yes", code=code, impatient=bool(fault))
        assert fault in ended.said
    aftermath.check_harm((), Cause.POWER)
