"""Aborting a migration, whoever started it and at any time: the guest keeps running."""

from __future__ import annotations

import asyncio

import pytest

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.cluster import VMState
from backends.model.errors import Refused, WorkflowFailed
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Context
from backends.operations.progress import Progress, Stage
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.rescue import propose_rescue
from lab import Lab
from lab.pace import ENDLESS_MIB_PER_S, held, set_speed, slowed
from support.engine.acting import clear, copied, foreign_move, modify, moving, rescue, to_and_fro
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.waiting import until
from support.workflow_helpers import failure_of, found

EARLY, MIDDLE, LATE = 0.0, 45.0, 93.0

moments = pytest.mark.parametrize(
    "percent",
    [
        pytest.param(EARLY, marks=pytest.mark.variant),
        pytest.param(MIDDLE, marks=pytest.mark.short),
        pytest.param(LATE, marks=pytest.mark.variant),
    ],
    ids=["early", "in the middle", "just before switch-over"],
)


async def abort(
    lab: Lab,
    backend: Backend,
    vm: str,
    percent: float,
    journal: Journal,
    *,
    foreign: bool = True,
) -> None:
    """Abort once so much is copied; a late one may come too late, and must say so.

    Every other is not over before: the copy waits for the abort, as slow as this machine may be.
    """
    if percent == LATE:
        await copied(backend, vm, percent)
    else:
        with slowed(lab, vm):
            await copied(backend, vm, percent)
        set_speed(lab, ENDLESS_MIB_PER_S, [vm])
    told = ""
    try:
        told = (await rescue(backend, vm, RescueMode.ABORT, journal))[-1].text
    except Refused as error:
        assert percent == LATE
        if "is not being migrated" in str(error):
            assert found(backend, vm).node == "bravo"
        else:
            assert "already switched over" in str(error)
        await until(lambda: backend.cluster.migration(vm) is None, "it to arrive")
        if foreign:
            await clear(backend, vm, journal)
    else:
        assert percent == LATE or "too late" not in told
    after = found(backend, vm)
    assert after.state is VMState.RUNNING
    assert after.node == ("alpha" if told and "too late" not in told else "bravo")


@moments
async def test_abort_works_for_own_and_foreign_migrations(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal, percent: float
) -> None:
    async with connect() as backend, moving(backend, "web2", "bravo", journal) as task:
        with slowed(lab, "web2"):
            await copied(backend, "web2")
            foreign_move(lab, "web1", "bravo")
        await asyncio.gather(
            abort(lab, backend, "web1", percent, journal),
            abort(lab, backend, "web2", percent, journal, foreign=False),
        )
        try:
            assert (await task)[-1].stage is Stage.DONE
        except WorkflowFailed as error:
            assert "move was cancelled" in str(error) or "history was cleaned" in str(error)
        else:
            assert found(backend, "web2").node == "bravo"
    assert not list(journal.interrupted())
    aftermath.check()


@moments
async def test_a_vm_that_was_on_that_node_before_is_aborted(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal, percent: float
) -> None:
    """What is left in its history of having been there must not mislead the scheduler."""
    to_and_fro(lab, ["web2"], "bravo", "alpha")
    async with connect() as backend:
        foreign_move(lab, "web2", "bravo")
        await abort(lab, backend, "web2", percent, journal)
    aftermath.check()


async def test_a_vm_in_a_group_is_aborted(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """The rest of the group stays as it is, too."""
    put_after_the_vm(lab)
    aftermath.begin()
    async with connect() as backend, moving(backend, "mail1", "charlie", journal) as task:
        with held(lab, "mail1"):
            await copied(backend, "mail1")
            await rescue(backend, "mail1", RescueMode.ABORT, journal)
        await failure_of(task)
        assert found(backend, "mail1").node == "bravo"
    aftermath.check()


@pytest.mark.variant
async def test_a_vm_whose_whole_group_is_moved_is_aborted(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """The constraint is the group's: with it the VM would be sent away again at once."""
    put_after_the_vm(lab)
    aftermath.begin()
    async with connect() as backend:
        with held(lab, "mail1"):
            foreign_move(lab, "mail", "charlie")
            await copied(backend, "mail1")
            await rescue(backend, "mail1", RescueMode.ABORT, journal)
        assert found(backend, "mail1").node == "bravo"
    assert not list(journal.interrupted())
    aftermath.check()


async def test_abort_copes_with_a_job_that_has_just_ended(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """Guarded, and then the copy is done before the abort is sent: it has moved, and lives."""
    async with connect() as backend:
        with slowed(lab, "web2"):
            foreign_move(lab, "web2", "bravo")
            await copied(backend, "web2")
        set_speed(lab, ENDLESS_MIB_PER_S, ["web2"])
        told = []

        def end_job_first(progress: Progress) -> None:
            told.append(progress.text)
            if "cancel the migration" in progress.text:
                lab.run("alpha", "virsh", "migrate-setspeed", "web2", "2000")
                lab.wait(lambda: "web2" not in domains(lab, "alpha"), 30, "the job ends")

        proposal = await propose_rescue(Context(backend, journal), "web2", RescueMode.ABORT)
        await run_proposal(proposal, proposal.stakes.full_consent, end_job_first)
        assert "too late" in told[-1]
        assert found(backend, "web2").node == "bravo"
    aftermath.check()


def put_after_the_vm(lab: Lab) -> None:
    """Have the group's address follow its VM: the other way round, a move would restart the VM."""
    group = "//group[@id='mail']"
    address = lab.run("alpha", "cibadmin", "-Q", "--xpath", f"{group}/primitive[@id='mail-ip']")
    lab.run("alpha", "cibadmin", "--delete", "--xpath", f"{group}/primitive[@id='mail-ip']")
    lab.wait(lab.cluster.is_idle, 30, "rest")
    modify(lab, f'<group id="mail">{address}</group>')


def domains(lab: Lab, node: str) -> list[str]:
    return lab.run(node, "virsh", "list", "--name").split()
