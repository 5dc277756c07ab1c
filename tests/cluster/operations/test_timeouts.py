"""A copy times out or fails: what Pacemaker does, and how vmferry responds."""

from __future__ import annotations

import asyncio

import pytest

from backends.journal.store import Journal
from backends.model.errors import WorkflowFailed
from backends.operations.supervising.rescue.mode import RescueMode
from lab import Lab
from lab.pace import held
from support.engine.acting import copied, foreign_move, is_warned, modify, moving, recover, rescue
from support.engine.aftermath import Aftermath
from support.engine.copies import fail_copy
from support.engine.fixtures import Connect
from support.engine.tally import Cause
from support.waiting import until
from support.workflow_helpers import failure_of, found

TOO_SHORT_S = 3
"""web2 needs five."""
FOR_A_GUARD_S = 30
"""Too short as well for a copy that is held, and long enough to guard it on a busy machine."""


@pytest.mark.variant
async def test_without_protection_the_guest_is_restarted_and_vmferry_says_so(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    async with connect() as backend:
        assert await is_warned(backend, "web2", "bravo", journal)
        async with moving(backend, "web2", "bravo", journal) as task:
            with held(lab, "web2"):
                await copied(backend, "web2")
                fail_copy(lab, "web2")
            error = await failure_of(task)
    assert isinstance(error, WorkflowFailed)
    assert "the guest was restarted" in str(error) and "vmferry why web2" in str(error)
    assert not list(journal.interrupted())
    aftermath.expect_reboot("web2", Cause.WARNED)
    aftermath.check(failures=True)


async def test_with_a_guard_the_guest_is_not_restarted(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """A colleague's move: vmferry would abort its own in time."""
    modify(lab, f'<op id="web2-migrate_to" timeout="{FOR_A_GUARD_S}s"/>')
    aftermath.begin()
    async with connect() as backend:
        with held(lab, "web2"):
            foreign_move(lab, "web2", "bravo")
            await copied(backend, "web2")
            guard = asyncio.create_task(rescue(backend, "web2", RescueMode.GUARD, journal))
            await until(
                lambda: any(failure.resource == "web2" for failure in backend.cluster.failures),
                "the timeout",
            )
        await guard
        # libvirt's job may outlive Pacemaker's operation, and arrive.
        assert found(backend, "web2").node in ("alpha", "bravo")
    assert not list(journal.interrupted())
    aftermath.check()


async def test_blocked_vm_is_recovered_without_a_restart(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    modify(lab, f'<op id="web2-migrate_to" timeout="{TOO_SHORT_S}s" on-fail="block"/>')
    aftermath.begin()
    async with connect() as backend:
        foreign_move(lab, "web2", "bravo")
        await recover(backend, "web2", journal)
        assert found(backend, "web2").node in ("alpha", "bravo")
    assert not list(journal.interrupted())
    aftermath.check()
