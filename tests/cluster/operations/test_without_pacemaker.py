"""Pacemaker was stopped on the node where a VM in maintenance keeps running."""

from __future__ import annotations

import asyncio

import pytest

from backends.analysis.op_history import calls
from backends.journal.format import Intent
from backends.journal.store import Journal
from backends.model import commands
from backends.model.cluster import VMState
from backends.model.errors import WorkflowFailed
from backends.operations.core.steps import Stage
from backends.operations.rescue import location
from backends.operations.resume import resume
from lab import Lab
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.waiting import until
from support.workflow_helpers import carry_out, found, interrupted


@pytest.mark.long
async def test_a_guest_that_pacemaker_finds_nowhere_is_not_started_a_second_time(
    connect: Connect,
    aftermath: Aftermath,
    lab: Lab,
    journal: Journal,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """An abort was interrupted after it had set maintenance, and is finished meanwhile."""
    monkeypatch.setattr(location, "PROBED_WITHIN_S", 15.0)
    async with connect("charlie") as backend:
        vm = found(backend, "web1")
        home = vm.node or ""
        begun = Intent("abort", backend.cluster.name, "web1", home, "bravo", False, 0.0, calls(vm))
        entry = journal.create_entry(begun, backend.cluster)
        maintenance = commands.set_maintenance("web1")
        entry.note(Stage.GUARDING, maintenance.purpose, command=str(maintenance))
        entry.release()
        lab.run("charlie", *maintenance.argv)
        await until(lambda: found(backend, "web1").maintenance, "maintenance")
        await asyncio.to_thread(lab.stop_pacemaker, home)
        [left] = interrupted(backend, journal)
        with pytest.raises(WorkflowFailed, match=f"it may still run on {home}"):
            await carry_out(resume, backend, left)
        assert found(backend, "web1").maintenance
        lab.start_pacemaker(home)
        await until(lambda: found(backend, "web1").state is VMState.RUNNING, "it seen again")
        for left in interrupted(backend, journal):
            await carry_out(resume, backend, left)
        assert not found(backend, "web1").maintenance
    assert not list(journal.interrupted())
    aftermath.check()
