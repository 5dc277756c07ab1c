"""Bans and preferences: their lifetimes, and the migrations that they cause."""

from __future__ import annotations

import asyncio

import pytest

from backends.aio.race import cancel
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.change import ChangeKind
from backends.model.commands import node_commands
from backends.model.errors import WorkflowFailed
from backends.model.migration import MigrationPolicy
from backends.model.replace import replace
from backends.operations.planning.proposal import Context
from backends.operations.undo import past_actions
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.prediction import predict_change
from backends.operations.workflows.change.proposal import propose_change
from simulated.operations.test_changes import make, planned
from simulated.operations.test_undo import undo
from support.operations.scene import boots, calm, rebooted
from support.waiting import until
from support.workflow_helpers import confirm_and_run, failure_of, found, unfinished


@pytest.mark.parametrize("node", ["alpha", "bravo"])
async def test_a_vm_prefers_its_own_node_or_another_for_a_while(
    node: str, journal: Journal
) -> None:
    async with calm() as backend:
        before = boots(backend)
        await make(backend, ChangeKind.PREFER, "web1", journal, node=node, lifetime_s=86400)
        [constraint] = found(backend, "web1").constraints
        assert found(backend, "web1").node == constraint.node == node
        assert constraint.expires is not None
        assert rebooted(backend, before) == set()


@pytest.mark.parametrize(
    ("kind", "lift"),
    [(ChangeKind.BAN, ChangeKind.LIFT_BAN), (ChangeKind.PREFER, ChangeKind.LIFT_PREFERENCE)],
)
async def test_a_constraint_counts_only_until_it_expires(
    kind: ChangeKind, lift: ChangeKind, journal: Journal
) -> None:
    async with calm() as backend:

        def later():
            return replace(backend.cluster, taken_at=backend.cluster.taken_at + 90_000)

        await make(backend, kind, "web1", journal, node="bravo", lifetime_s=86400)
        constraints = found(backend, "web1").constraints
        assert "already" in plan_change(backend.cluster, kind, "web1", "bravo", 86400)
        assert len(plan_change(later(), kind, "web1", "bravo").steps) == 2
        await make(backend, lift, "web1", journal)
        assert "expired" in past_actions(journal, later())[0].why_not
        await undo(backend, journal)
        assert found(backend, "web1").constraints == constraints


async def test_a_lifetime_must_outlast_the_migration(journal: Journal) -> None:
    async with calm() as backend:
        short = planned(backend, ChangeKind.BAN, "web1", lifetime_s=10)
        assert "longer lifetime" in (await predict_change(backend, short)).objection


async def test_a_preference_that_would_move_nothing_is_refused(journal: Journal) -> None:
    async with calm() as backend:
        backend.world.guest("web1").cannot_start_on = frozenset({"bravo"})
        change = planned(backend, ChangeKind.PREFER, "web1", node="bravo")
        assert "would not move" in (await propose_change(Context(backend, journal), change)).refusal


async def test_a_migration_that_fails_was_warned_of_and_is_no_success(journal: Journal) -> None:
    async with calm() as backend:
        context = Context(backend, journal, policy=MigrationPolicy(protect=False))
        proposal = await propose_change(context, planned(backend, ChangeKind.BAN, "web1"))
        assert any("restarts the guest" in warning for warning in proposal.briefing.warnings)
        backend.world.fail_next_migration("web1")
        error = await failure_of(confirm_and_run(proposal))
        assert "web1 was restarted without your confirmation" in error.what


async def test_the_migration_is_aborted_if_its_target_goes_into_standby(journal: Journal) -> None:
    async with SimulatedBackend(5, 16, 1, speed=6, scenario="calm") as backend:
        banning = asyncio.create_task(make(backend, ChangeKind.BAN, "web1", journal))
        try:
            await until(lambda: (m := backend.cluster.migration("web1")) and m.percent, "a copy")
            target = backend.cluster.migration("web1").target
            backend.world.execute(node_commands.standby(target, on=True).argv)
            with pytest.raises(WorkflowFailed, match=f"{target} was in standby"):
                await banning
        finally:
            await cancel(banning)
        assert found(backend, "web1").node not in (None, target)
        assert (backend.world.guest("web1").boots, unfinished(journal)) == (1, [])


async def test_migration_that_would_get_its_target_fenced_is_refused(journal: Journal) -> None:
    async with calm() as backend:
        backend.world.stop_libvirt("bravo")
        await backend.refresh()
        context = Context(backend, journal, policy=MigrationPolicy(protect=False))
        change = planned(backend, ChangeKind.PREFER, "web1", node="bravo")
        proposal = await propose_change(context, change)
        assert "libvirt is down on bravo" in proposal.refusal
        assert "bravo would be fenced" in proposal.refusal


@pytest.mark.parametrize(
    ("kind", "title", "done", "removed"),
    [
        (
            ChangeKind.BAN,
            "Ban web1 from bravo",
            "web1 is banned from bravo",
            "web1 may run on bravo again",
        ),
        (
            ChangeKind.PREFER,
            "Make web1 prefer bravo",
            "web1 now prefers bravo",
            "web1 no longer prefers bravo",
        ),
    ],
)
async def test_the_messages_name_the_node(
    kind: ChangeKind, title: str, done: str, removed: str, journal: Journal
) -> None:
    async with calm() as backend:
        context = Context(backend, journal)
        proposal = await propose_change(
            context, plan_change(backend.cluster, kind, "web1", "bravo")
        )
        assert proposal.title == title
        reports = await confirm_and_run(proposal)
        removal = past_actions(journal, backend.cluster)[0].change
        later = await confirm_and_run(await propose_change(context, removal))
        assert (reports[-1].text, later[-1].text) == (done, removed)
        assert not any("the node" in each.text for each in (*reports, *later))
