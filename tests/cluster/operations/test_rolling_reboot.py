"""Real nodes are rebooted one after the other, and fenced on request; no guest notices."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from backends.journal.store import Journal
from backends.model import commands
from backends.model.errors import WorkflowFailed
from backends.operations import fence_test
from backends.operations.fence_test import objection, plan_fence_test, prove_fencing
from lab import Lab
from lab.pace import hurried
from support.engine.acting import killed
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.engine.node_witness import boot_ids, rebooted_since, watched
from support.engine.tally import Cause
from support.waiting import PATIENCE_S, until
from support.workflow_helpers import carry_out, go_on, unfinished

NODES = ("charlie", "alpha")


@pytest.mark.long
async def test_nodes_are_rebooted_one_by_one_also_by_a_vmferry_that_was_killed(
    connect: Connect, aftermath: Aftermath, lab: Lab, tmp_path: Path
) -> None:
    before, journal = boot_ids(lab), Journal(tmp_path)
    with hurried(lab), watched(lab) as out:
        await killed(lab, tmp_path, "reboot", "after reboot", ",".join(NODES))
        async with connect("bravo") as backend:
            await go_on(backend, journal)
    assert rebooted_since(lab, before) == set(NODES)
    assert max(map(len, out)) == 1, out
    assert unfinished(journal) == []
    aftermath.check()


@pytest.mark.long
async def test_a_fence_device_is_believed_only_with_a_new_boot_id(
    connect: Connect,
    aftermath: Aftermath,
    lab: Lab,
    journal: Journal,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(fence_test, "CUT_WITHIN_S", 15.0)
    with hurried(lab):
        lab.run("bravo", *commands.standby("charlie", on=True).argv)
        lab.wait(lambda: "charlie" not in lab.cluster.placement().values(), PATIENCE_S, "empty")
    async with connect("bravo") as backend:

        async def test() -> None:
            await asyncio.to_thread(lab.wait, lab.cluster.is_idle, PATIENCE_S, "rest")
            await until(lambda: objection(backend.cluster, "charlie") is None, "all in service")
            plan = await plan_fence_test(backend, "charlie")
            await carry_out(prove_fencing, backend, "charlie", plan, journal)

        await test()
        lab.break_fencing()
        with pytest.raises(WorkflowFailed, match="the fence device does not work"):
            await test()
        lab.mend_fencing()
        lab.let_fencing_lie()
        with pytest.raises(WorkflowFailed, match="reports success, but does not cut"):
            await test()
    aftermath.check_harm((), Cause.POWER)
