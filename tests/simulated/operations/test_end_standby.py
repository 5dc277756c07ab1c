"""Ending the standby of an evacuated node, also in a later run, harms no guest."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal, JournalEntry
from backends.model.commands import constraint_commands, history_commands, node_commands
from backends.model.errors import WorkflowFailed
from backends.model.findings import Finding, Report, Topic
from backends.model.findings import State as DoctorState
from backends.model.impact import MIGRATION_FAILS
from backends.operations.planning.proposal import Context
from backends.operations.progress import Progress, Stage
from backends.operations.resume import resume
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.unstandby import propose_unstandby
from support.operations.acts import end_standby, evacuate
from support.operations.failback import find_failback
from support.operations.scene import boots, place, rebooted, typed
from support.waiting import until
from support.workflow_helpers import (
    at,
    carry_out,
    confirm_and_run,
    cut_short,
    failure_of,
    interrupted,
    unfinished,
    written,
    written_as_planned,
)

ENDED = str(node_commands.delete_standby("charlie"))


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    """Charlie is in standby, and empty."""
    async with SimulatedBackend(3, 16, 1, speed=20, scenario="calm") as backend:
        typed(backend, *node_commands.standby("charlie", on=True).argv)
        there = backend.cluster.vms
        await until(
            lambda: (
                not any("charlie" in vm.nodes for vm in backend.cluster.vms)
                and not backend.cluster.migrations
                and len(backend.cluster.vms) == len(there)
            ),
            "charlie empty",
        )
        yield backend


async def killed(backend: SimulatedBackend, journal: Journal) -> JournalEntry:
    """Before it was sent; as the next run finds it."""
    await cut_short(at(Stage.MOVING), end_standby, backend, "charlie", journal)
    assert written(backend) == []
    (act,) = interrupted(backend, journal)
    return act


async def test_resume_does_not_end_standby_during_a_migration(
    backend: SimulatedBackend, journal: Journal
) -> None:
    act = await killed(backend, journal)
    away = "bravo" if place(backend, "web1") == "alpha" else "alpha"
    typed(backend, *constraint_commands.move("web1", away).argv)
    await backend.refresh()
    await until(lambda: backend.cluster.migration("web1"), "web1 in flight")

    def check(progress: Progress) -> None:
        if progress.is_command:
            assert backend.cluster.migrations == ()

    await resume(backend, act, check)
    assert written(backend) == [ENDED]
    assert unfinished(journal) == []


async def test_old_history_is_deleted_before_a_vm_fails_back(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """As with a move: an earlier stay there could have the guest restarted during its copy."""
    before = boots(backend)
    typed(backend, *constraint_commands.move("build-7", "charlie").argv)
    await backend.refresh()
    proposal = await propose_unstandby(Context(backend, journal), "charlie")
    await confirm_and_run(proposal)
    assert str(history_commands.clear_node_history("build-7", "charlie")) in written(backend)
    assert written_as_planned(backend) == [*map(str, proposal.work.commands)]
    assert place(backend, "build-7") == "charlie"
    assert (rebooted(backend, before), unfinished(journal)) == (set(), [])


async def test_a_later_run_begins_no_restart_that_was_confirmed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Who confirmed it may be gone."""
    backend.world.guest("legacy-erp").preferences["charlie"] = 500
    before = boots(backend)
    act = await killed(backend, journal)
    error = await failure_of(carry_out(resume, backend, act))
    assert isinstance(error, WorkflowFailed) and "immediately stop legacy-erp" in str(error)
    assert (written(backend), rebooted(backend, before), unfinished(journal)) == ([], set(), [])

    await carry_out(end_standby, backend, "charlie", journal)
    assert place(backend, "legacy-erp") == "charlie"
    assert rebooted(backend, before) == {"legacy-erp"}


async def test_return_is_not_offered_if_the_migration_would_fail(
    backend: SimulatedBackend, journal: Journal
) -> None:
    await carry_out(evacuate, backend, "alpha", EvacuationWay.VM_BY_VM, journal, allow_reboot=True)
    await carry_out(end_standby, backend, "alpha", journal)
    await until(lambda: not backend.cluster.migrations, "quiet")
    fit = set(await find_failback(Context(backend, journal), "alpha"))
    assert {"web1", "dns1"} < fit
    broken = Finding(
        Topic.RESOURCE, "config file", DoctorState.WRONG, "", vm="web1", impact=MIGRATION_FAILS
    )
    offered = await find_failback(Context(backend, journal, Report((broken,))), "alpha")
    assert set(offered) == fit - {"web1"}
