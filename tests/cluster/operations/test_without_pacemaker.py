"""Pacemaker was stopped on the node where a VM in maintenance keeps running."""

from __future__ import annotations

import asyncio

import pytest

from backends.model.cluster import VMState
from backends.model.errors import WorkflowFailed
from backends.operations.resume import resume
from backends.operations.supervising.rescue import location
from lab import Lab
from lab.pace import held
from support.engine.acting import foreign_move
from support.engine.aftermath import Aftermath
from support.engine.copies import is_copying, rest
from support.engine.fixtures import Connect
from support.engine.interrupted_command import CommandLine, journal_in
from support.engine.tally import Cause
from support.waiting import PATIENCE_S, until
from support.workflow_helpers import carry_out, found, interrupted


async def test_a_guest_that_pacemaker_finds_nowhere_is_not_started_a_second_time(
    connect: Connect,
    aftermath: Aftermath,
    lab: Lab,
    vmferry: CommandLine,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """An abort was interrupted with the VM still in maintenance, and is finished meanwhile."""
    monkeypatch.setattr(location, "PROBED_WITHIN_S", 15.0)
    home, journal = "alpha", journal_in(vmferry.home)
    with held(lab, "web1"):
        foreign_move(lab, "web1", "bravo")
        lab.wait(lambda: is_copying(lab, "web1"), PATIENCE_S, "the copy")
        vmferry.kill("abort", "web1", "--yes", at="after --refresh")
    rest(lab)
    async with connect("charlie") as backend:
        await asyncio.to_thread(lab.stop_pacemaker, home)
        [left] = interrupted(backend, journal)
        with pytest.raises(WorkflowFailed, match=f"it may still be running on {home}"):
            await carry_out(resume, backend, left)
        assert found(backend, "web1").maintenance
        lab.start_pacemaker(home)
        await until(lambda: found(backend, "web1").state is VMState.RUNNING, "it seen again")
        for left in interrupted(backend, journal):
            await carry_out(resume, backend, left)
        assert not found(backend, "web1").maintenance
    assert not list(journal.interrupted())
    aftermath.check()


@pytest.mark.variant
@pytest.mark.parametrize("has_node_left", [False, True], ids=["node-stays", "node-leaves"])
async def test_a_guest_that_has_died_in_maintenance_is_started_again(
    connect, aftermath, lab, vmferry, has_node_left
):
    journal = journal_in(vmferry.home)
    with held(lab, "web1"):
        foreign_move(lab, "web1", "bravo")
        lab.wait(lambda: is_copying(lab, "web1"), PATIENCE_S, "the copy")
        vmferry.kill("abort", "web1", "--yes", at="after --refresh")
    rest(lab)
    aftermath.expect_reboot("web1", Cause.OTHERS)
    async with connect("charlie") as backend:
        await until(lambda: found(backend, "web1").domain, "the name of its domain")
        if has_node_left:
            await asyncio.to_thread(lab.stop_pacemaker, "alpha")
            # While corosync runs there, the start would wait for a probe on that node.
            lab.run("alpha", "corosync-cfgtool", "-H")
        lab.run("alpha", "virsh", "destroy", "web1")
        [left] = interrupted(backend, journal)
        with pytest.raises(WorkflowFailed, match="web1 was restarted"):
            await carry_out(resume, backend, left)
        web1 = found(backend, "web1")
        assert web1.state is VMState.RUNNING and not web1.maintenance
        assert not backend.cluster.fencing
        if has_node_left:
            lab.start_pacemaker("alpha")
    aftermath.check()
