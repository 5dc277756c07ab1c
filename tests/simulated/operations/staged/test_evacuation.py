"""An evacuation sends no VM where it would come to harm, and calls no node empty that is not."""

from contextlib import suppress
from functools import partial

import pytest

from backends.model.cluster import LiveMigration
from backends.model.errors import Refused, WorkflowFailed
from backends.model.findings import Finding, MigrationPath, Report, State, Topic
from backends.model.impact import MIGRATION_FAILS
from backends.model.migration import MigrationPolicy
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from support.operations.scene import living, place
from support.operations.staged import StagedCluster
from support.operations.states import (
    NO_LIBVIRT,
    OFFLINE,
    STOPPED,
    service,
    with_node,
    with_resources,
    with_vm,
)
from support.storage.replicas import on_drbd, split
from support.waiting import until
from support.workflow_helpers import confirm_and_run, written

VM_BY_VM, BY_STANDBY = EvacuationWay.VM_BY_VM, EvacuationWay.STANDBY


def failing_to(node):
    paths = (MigrationPath(target=node),)
    return Report(
        (Finding(Topic.CPU, "model", State.WRONG, "no avx", impact=MIGRATION_FAILS, paths=paths),)
    )


@pytest.mark.parametrize(("bad", "good"), [("bravo", "charlie"), ("charlie", "bravo")])
async def test_vm_avoids_a_target_where_its_migration_would_fail(backend, bad, good):
    plan = await plan_evacuation(backend, "alpha", failing_to(bad), protect=True)
    assert [move.node for move in plan.moves] == [good]


async def test_vm_that_may_not_migrate_gets_no_move_whatever_the_scheduler_says(backend):
    backend.show(partial(with_vm, live_migration=LiveMigration(False, "it has a USB device")))
    assert not (await plan_evacuation(backend, "alpha")).moves


@pytest.mark.parametrize("way", list(EvacuationWay))
async def test_no_consent_sends_a_vm_to_a_stale_replica(backend, context, way):
    on_drbd(backend, "web1", split("alpha"))
    proposal = await propose_evacuation(context, "alpha", way)
    assert bool(proposal.refusal) is (way is BY_STANDBY)
    with suppress(Refused):
        await confirm_and_run(proposal)
    assert not written(backend)


@pytest.mark.parametrize("way", list(EvacuationWay))
async def test_nothing_is_sent_if_libvirt_has_gone_since_the_plan(backend, context, way):
    proposal = await propose_evacuation(context, "alpha", way)
    backend.show(lambda now: with_node(now, "alpha", **NO_LIBVIRT))
    with pytest.raises(Refused, match="libvirt is down"):
        await confirm_and_run(proposal)
    assert not written(backend)


async def test_move_that_would_stop_another_guest_is_left_out_of_the_fallback(backend, context):
    backend.predict_also("web1", Action(ActionKind.STOP, "web2", "bravo"))
    proposal = await propose_evacuation(context, "alpha")
    assert proposal.stakes.stopped == ("web2",)
    assert not proposal.fallback.work.commands


@pytest.mark.parametrize(
    ("change", "complaint"),
    [
        (partial(with_node, name="alpha", **OFFLINE), "alpha was lost or fenced"),
        (partial(with_node, name="alpha", standby=False), "no longer in standby"),
        (partial(with_vm, name="web2", nodes=("bravo", "alpha")), "web2 has arrived there"),
        (partial(with_vm, **STOPPED), "but web1 is stopped"),
        (partial(with_vm, node="alpha", nodes=("alpha",)), "web1 is still there"),
        (lambda now: with_resources(now, service("nfs", "alpha")), "nfs is still active"),
    ],
)
async def test_evacuation_fails_unless_the_node_ends_empty_and_its_vms_run(
    backend, context, change, complaint
):
    proposal = await propose_evacuation(context, "alpha", BY_STANDBY)
    backend.before_sending("crm_standby", lambda: backend.show(change))
    with pytest.raises(WorkflowFailed, match=complaint):
        await confirm_and_run(proposal)


async def test_restart_without_consent_is_named(backend, context):
    def forbid_migration():
        backend.world.guest("web1").allow_migrate = False

    proposal = await propose_evacuation(context, "alpha", BY_STANDBY)
    backend.before_sending("crm_standby", forbid_migration)
    with pytest.raises(WorkflowFailed, match="but web1 was restarted"):
        await confirm_and_run(proposal)


async def test_evacuation_waits_for_the_start_of_a_vm_that_it_restarts(backend, context):
    backend.world.guest("web1").allow_migrate = False
    backend.world.state.touch(backend.world.guest("web1"))
    await backend.refresh()
    proposal = await propose_evacuation(context, "alpha")
    left_at = []

    def start_late(cluster):
        if cluster.vm("web1").node == "alpha":
            return cluster
        left_at.append(cluster.taken_at)
        return with_vm(cluster, **STOPPED) if cluster.taken_at < left_at[0] + 25 else cluster

    backend.show(start_late)
    assert "web1 restarted, as confirmed" in (await confirm_and_run(proposal))[-1].text


async def test_vm_that_starts_in_the_freed_room_is_named_as_stopped_by_the_standby(backend):
    waiting = backend.world.guest("db-primary")
    waiting.cannot_start_on, waiting.apart_from = frozenset({"bravo", "charlie"}), "web1"
    backend.world.state.configured()
    await until(lambda: place(backend, "db-primary") is None, "its stop")
    assert (await plan_evacuation(backend, "alpha")).interrupted(VM_BY_VM) == ("db-primary",)


async def test_target_that_the_scheduler_rejects_in_the_end_is_not_planned(backend, monkeypatch):
    simulate = backend.simulate_states

    async def restart_on_charlie(steps):
        return [
            [replace(a, kind=ActionKind.MOVE) if a.target == "charlie" else a for a in actions]
            for actions in await simulate(steps)
        ]

    monkeypatch.setattr(backend, "simulate_states", restart_on_charlie)
    assert not (await plan_evacuation(backend, "alpha", failing_to("bravo"))).moves


@pytest.mark.parametrize("is_protected", [True, False])
async def test_plan_shows_vms_in_one_write_only_if_they_are_protected(journal, is_protected):
    async with living(StagedCluster(vms=4)) as backend:
        context = Context(backend, journal, policy=MigrationPolicy(protect=is_protected))
        proposal = await propose_evacuation(context, "alpha")
    assert [each.alone for each in proposal.plan.vms] == [not is_protected] * 2
