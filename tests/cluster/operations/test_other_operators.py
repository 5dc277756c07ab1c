"""Somebody else changes the same VM at the same time."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path

import pytest

from backends.journal.store import Journal
from backends.model.errors import Refused, WorkflowFailed
from backends.operations.supervising.rescue.mode import RescueMode
from lab import Lab
from lab.pace import held
from support.engine.acting import copied, foreign_move, moving, propose, rescue, to_and_fro
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.waiting import until
from support.workflow_helpers import confirm_and_run, failure_of, found


async def test_colleague_redirects_vm_during_its_migration(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """And it was on its target before, by which Pacemaker's belief goes astray most."""
    to_and_fro(lab, ["web2"], "bravo", "alpha")
    async with connect() as backend, moving(backend, "web2", "bravo", journal) as task:
        with held(lab, "web2"):
            await copied(backend, "web2")
            foreign_move(lab, "web2", "charlie")
            await until(lambda: found(backend, "web2").maintenance, "the guard")
        error = await failure_of(task)
        assert isinstance(error, WorkflowFailed)
        assert "somebody else" in str(error)
        await until(lambda: lab.where("web2") == "charlie", "both operators had their will")
    assert not list(journal.interrupted())
    lab.run("alpha", "crm_resource", "--clear", "--resource", "web2")
    aftermath.check()


@pytest.mark.variant
async def test_colleague_bans_vm_from_target_during_its_migration(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """No constraint of the move is touched; only the scheduler knows what comes of it."""
    ban = '<rsc_location id="kept-away" rsc="web2" node="bravo" score="-INFINITY"/>'
    async with connect() as backend, moving(backend, "web2", "bravo", journal) as task:
        with held(lab, "web2"):
            await copied(backend, "web2")
            lab.cluster.ask("cibadmin", "--create", "--scope", "constraints", "--xml-text", ban)
            await until(lambda: found(backend, "web2").maintenance, "the guard")
        error = await failure_of(task)
        assert isinstance(error, WorkflowFailed)
        assert "was not restarted" in str(error)
        assert found(backend, "web2").node not in (None, "bravo")
    assert not list(journal.interrupted())
    lab.cluster.ask("cibadmin", "--delete", "--xml-text", '<rsc_location id="kept-away"/>')
    aftermath.check()


@pytest.mark.variant
async def test_a_plan_older_than_the_cluster_is_made_anew_before_it_is_sent(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    async with connect() as mine, connect("bravo") as theirs:
        plan = await propose(mine, "app1", "alpha", journal)
        harmless = await propose(theirs, "app1", "alpha", journal)
        lab.run("alpha", "crm_attribute", "--name", "noted", "--update", "1")
        aftermath.begin()
        await confirm_and_run(harmless)
        assert found(theirs, "app1").node == "alpha"
        await mine.refresh()
        with suppress(Refused):  # it is where it was to go
            await confirm_and_run(plan)
        assert not any(sent.writes for sent in mine.commands.sent)
    assert not list(journal.interrupted())
    aftermath.check()


@pytest.mark.variant
async def test_colleague_can_abort_a_guarded_migration(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal, tmp_path: Path
) -> None:
    """Neither knows of the other but by the cluster; what one has given back the other leaves."""
    with held(lab, "web2"):
        foreign_move(lab, "web2", "bravo")
        async with connect() as mine, connect("bravo") as theirs:
            await copied(mine, "web2")
            guard = asyncio.create_task(
                rescue(theirs, "web2", RescueMode.GUARD, Journal(tmp_path / "theirs"))
            )
            await until(lambda: found(mine, "web2").maintenance, "the guard")
            told = (await rescue(mine, "web2", RescueMode.ABORT, journal))[-1].text
            await guard
            assert told == "Aborted. web2 is still running on alpha."
    assert lab.where("web2") == "alpha"
    aftermath.check()
