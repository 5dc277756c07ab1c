"""A rescue hands a VM back to Pacemaker only once it is known where its guest runs."""

import asyncio
from functools import partial

import pytest

from backends.clusters.simulated.state import MiB
from backends.model.change import Hold
from backends.model.cluster import Constraint, ConstraintKind, Operation, Phase, VMState
from backends.model.commands import constraint_commands, resource_commands
from backends.model.errors import Refused, VmferryError, WorkflowFailed
from backends.model.findings import NO_ANSWER, ProbeResult
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.model.vm_settings import VMSettings
from backends.operations.checks.hold_release import Go, Keep, Release, examine_release
from backends.operations.supervising.hazards import EndangeredCopies
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.objections import find_objection
from backends.operations.supervising.rescue.recovery import is_protected
from backends.operations.workflows.move.clear import propose_clear
from backends.operations.workflows.rescue import propose_rescue
from support.operations.acts import move, rescue
from support.operations.scene import left_behind, place, typed
from support.operations.states import (
    HEALTHY,
    MIGRATE,
    PROTECTED,
    SILENCE,
    START,
    STOPPED,
    UNCLEAN,
    hold,
    migrating,
    with_node,
    with_records,
    with_vm,
)
from support.storage.replicas import on_drbd, split
from support.waiting import until
from support.workflow_helpers import carry_out, confirm_and_run, cut_short, is_copying, written

PROBING = "--refresh"
JOB = ("alpha", "job web1")


@pytest.fixture
async def copying(backend):
    """Let a colleague begin a copy of web1 to bravo, which takes about 15 s."""
    backend.world.guest("web1").migration_speed_bytes_per_s = 4 * MiB
    typed(backend, *constraint_commands.move("web1", "bravo").argv)
    await until(lambda: any(m.phase is Phase.COPYING for m in backend.cluster.migrations), "a copy")


async def abort(context):
    return await confirm_and_run(await propose_rescue(context, "web1", RescueMode.ABORT))


def is_held_and_running(backend):
    guest = backend.world.guest("web1")
    return (guest.maintenance, guest.runs_on, guest.boots) == (True, ("alpha",), 1)


@pytest.mark.parametrize(
    ("cluster", "mode", "reason"),
    [
        (replace(migrating(), stale=SILENCE), RescueMode.ABORT, "is not responding"),
        (migrating(phase=Phase.WAITING), RescueMode.ABORT, "not started yet"),
        (migrating(phase=Phase.SWITCHING), RescueMode.ABORT, "already switched"),
        (HEALTHY, RescueMode.RECOVER, "running"),
        (with_vm(HEALTHY, state=VMState.BLOCKED), RescueMode.RECOVER, "blocked"),
    ],
)
async def test_rescue_needs_a_running_or_a_failed_copy(backend, cluster, mode, reason):
    backend.show(lambda _: cluster)
    assert reason in find_objection(backend, cluster.vm("web1"), mode)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (NO_ANSWER, "did not respond"),
        (ProbeResult(1, "", "error: failed to get domain 'web1'"), "already switched"),
    ],
)
async def test_abort_does_not_begin_unless_libvirt_shows_the_job(
    backend, context, copying, answer, reason
):
    backend.answers[JOB] = answer
    with pytest.raises(Refused, match=reason):
        await abort(context)
    assert not written(backend)


async def test_vm_is_not_guarded_twice(backend, context, copying):
    backend.show(lambda now: with_records(with_vm(now, maintenance=True), hold("web1", "web1")))
    with pytest.raises(Refused, match="already guarded"):
        await confirm_and_run(await propose_rescue(context, "web1", RescueMode.GUARD))
    assert not written(backend)


async def test_history_is_not_cleared_once_probes_have_been_turned_off(backend, context, copying):
    backend.before_sending(
        "domjobabort", lambda: backend.show(partial(replace, startup_probes=False))
    )
    with pytest.raises(WorkflowFailed, match="enable-startup-probes"):
        await abort(context)
    assert is_held_and_running(backend)
    assert PROBING not in " ".join(written(backend))


async def test_history_is_not_cleared_if_that_would_stop_another_guest(backend, context, copying):
    stop = Action(ActionKind.STOP, "web2", "bravo")
    backend.before_sending("domjobabort", lambda: backend.predict_also(PROBING, stop))
    with pytest.raises(WorkflowFailed, match="would stop web2"):
        await abort(context)
    assert is_held_and_running(backend)


async def test_vm_stays_held_while_its_job_survives_the_abort(backend, context, copying):
    backend.answers[JOB] = ProbeResult(0, "Job type: Unbounded\nOperation: Outgoing migration\n")
    with pytest.raises(WorkflowFailed, match="even after an abort"):
        await abort(context)
    assert is_held_and_running(backend)


@pytest.mark.parametrize(
    ("target", "quorum", "is_aborted"),
    [(UNCLEAN, True, True), (UNCLEAN, False, False), ({}, True, False)],
)
async def test_copy_that_a_new_dc_does_not_know_is_aborted_if_its_target_is_lost(
    backend, context, copying, target, quorum, is_aborted
):
    def forget_the_copy(cluster):
        pending = [op for op in cluster.vm("web1").history if op.pending]
        if not any(op.task == "migrate_to" for op in pending):
            return cluster
        cluster = with_vm(cluster, history=(replace(pending[0], task="monitor"),))
        return replace(with_node(cluster, "bravo", **target), migrations=(), quorum=quorum)

    proposal = await propose_rescue(context, "web1", RescueMode.GUARD)
    guard = asyncio.create_task(confirm_and_run(proposal))
    await until(lambda: backend.cluster.vm("web1").maintenance, "the guard")
    backend.show(forget_the_copy)
    await guard
    guest = backend.world.guest("web1")
    assert (guest.runs_on, guest.boots) == (("alpha" if is_aborted else "bravo",), 1)


def with_stale_entry(cluster):
    entry = Operation("alpha", "start", 1, 0, 0, 1.0)
    return with_vm(cluster, history=(entry, *cluster.vm("web1").history))


async def test_vm_stays_held_while_its_old_history_is_there(backend, context, copying):
    backend.show(with_stale_entry)
    with pytest.raises(WorkflowFailed, match="find out where it is running"):
        await abort(context)
    assert is_held_and_running(backend)


@pytest.mark.parametrize(
    "change",
    [
        partial(with_vm, nodes=("alpha", "bravo")),
        partial(with_node, name="charlie", shutting_down=True),
    ],
    ids=["its domain is on two nodes", "a node answers no probe"],
)
async def test_vm_stays_held_until_its_place_is_certain(backend, context, copying, change):
    doubts = [change]
    backend.before_sending(
        "domjobabort", lambda: backend.show(lambda now: change(now) if doubts else now)
    )
    aborting = asyncio.create_task(abort(context))
    await asyncio.wait([aborting], timeout=20)
    assert is_held_and_running(backend)
    doubts.clear()
    assert "is still running on" in (await aborting)[-1].text


async def test_dependent_stays_held_while_a_node_awaits_its_fencing(backend, context, copying):
    backend.world.guest("web2").after = ("web1",)
    state = {}
    backend.show(lambda now: with_node(now, "charlie", **state))
    backend.before_sending(PROBING, lambda: state.update(UNCLEAN))
    aborting = asyncio.create_task(abort(context))
    await asyncio.wait([aborting], timeout=20)
    assert backend.world.guest("web2").maintenance
    state.clear()
    await aborting
    assert not left_behind(backend)


async def test_hold_that_cannot_end_is_no_success(backend, context, copying):
    backend.world.guest("web2").after = ("web1",)
    end, stop = (
        str(resource_commands.release("web2", None)),
        Action(ActionKind.STOP, "web2", "bravo"),
    )
    backend.before_sending(PROBING, lambda: backend.predict_also(end, stop))
    with pytest.raises(WorkflowFailed, match="left web2 in maintenance mode") as raised:
        await abort(context)
    assert backend.world.guest("web2").maintenance
    assert raised.value.fix == "`vmferry clear web1` reverts that once it is safe"

    backend.predict_also(end)
    await backend.refresh()
    await confirm_and_run(await propose_clear(context, "web1"))
    assert (left_behind(backend), backend.cluster.records) == ([], ())


async def test_guard_aborts_a_copy_to_a_node_that_shuts_down(backend, journal, copying):
    state = {"shutting_down": True}
    backend.show(lambda now: with_node(now, "bravo", **state))
    asyncio.get_running_loop().call_later(5, state.clear)
    with pytest.raises(WorkflowFailed, match="bravo was leaving the cluster"):
        await carry_out(rescue, backend, "web1", RescueMode.GUARD, journal)
    assert (place(backend, "web1"), backend.world.guest("web1").boots) == ("alpha", 1)


async def test_maintenance_mode_of_a_colleague_outlasts_the_abort(backend, context, copying):
    typed(backend, *resource_commands.set_maintenance("web1").argv)
    await backend.refresh()
    aborting = asyncio.create_task(abort(context))
    await asyncio.wait([aborting], timeout=30)
    assert PROBING not in " ".join(written(backend)), "the colleague may end it at any moment"
    await aborting
    assert is_held_and_running(backend)


@pytest.mark.parametrize(
    "loss", [{"migrate_to_on_fail": "restart"}, {"settings": VMSettings(forgets_failures=True)}]
)
async def test_copy_that_loses_its_protection_needs_a_guard(backend, copying, loss):
    copies = EndangeredCopies(backend)
    backend.show(partial(with_vm, **PROTECTED))
    assert not await copies.find(["web1"])
    backend.show(partial(with_vm, **loss))
    assert await copies.find(["web1"]) == {"web1"}


async def test_only_the_vm_of_a_protected_move_counts_as_protected(backend, journal):
    await cut_short(is_copying, move, backend, "web1", "bravo", journal)
    protected = [
        vm.id for vm in backend.cluster.vms if is_protected(journal, backend.cluster, vm.id)
    ]
    assert protected == ["web1"]


@pytest.mark.parametrize("is_the_only_cause", [True, False])
async def test_constraint_of_the_group_goes_only_if_the_vm_then_stays(
    backend, context, copying, monkeypatch, is_the_only_cause
):
    moved = Constraint("cli-prefer-shop", "shop", "bravo", ConstraintKind.PREFER)
    backend.configure("resources", '<group id="shop"/>')
    backend.configure(
        "constraints", f'<rsc_location id="{moved.id}" rsc="shop" node="bravo" score="INFINITY"/>'
    )
    backend.show(partial(with_vm, group="shop", group_constraints=(moved,)))
    simulate = backend.simulate

    async def move_again(edits):
        is_cleared = is_the_only_cause and any("shop" in str(each) for each in edits)
        is_released = resource_commands.release("web1", None) in edits
        return (MIGRATE,) if is_released and not is_cleared else await simulate(edits)

    def intercept():
        raise WorkflowFailed("the constraint of the group was to be removed")

    backend.before_sending(PROBING, lambda: monkeypatch.setattr(backend, "simulate", move_again))
    backend.before_sending(moved.id, intercept)  # The simulated world does not have it.
    with pytest.raises(
        VmferryError, match="was to be removed" if is_the_only_cause else "stays in maintenance"
    ):
        await abort(context)


async def test_hold_stays_if_its_end_would_start_the_guest_on_a_split_replica(backend):
    on_drbd(backend, "web1", split("alpha"))
    backend.show(partial(with_vm, **STOPPED))
    backend.predict_also("maintenance", START)
    release = Release([Hold("web1")])
    assert isinstance(await examine_release(backend, release), Keep)
    assert isinstance(await examine_release(backend, replace(release, unchecked=["web1"])), Go)


async def test_guard_that_is_newer_than_the_plan_is_left_to_its_owner(backend, context, copying):
    proposal = await propose_rescue(context, "web1", RescueMode.GUARD)
    backend.show(lambda now: with_records(with_vm(now, maintenance=True), hold("web1", "web1")))
    with pytest.raises(Refused, match="already guarded"):
        await confirm_and_run(proposal)
    assert not written(backend)


async def test_restart_is_reported_although_the_probe_erases_its_trace(backend, context, copying):
    def record_a_start():
        backend.world.guest("web1").history["bravo", "last"] = Operation(
            "bravo", "start", 99, 0, 0, 1.0
        )

    backend.before_sending("domjobabort", record_a_start)
    with pytest.raises(WorkflowFailed, match="web1 was restarted; it is running"):
        await abort(context)


async def test_constraint_is_not_cleared_during_a_copy_that_is_newer_than_the_plan(
    backend, context
):
    typed(backend, *constraint_commands.move_together({"web1": "alpha"}).argv)
    await backend.advance(1)
    proposal = await propose_clear(context, "web1")
    backend.show(migrating)
    with pytest.raises(Refused):
        await asyncio.wait_for(confirm_and_run(proposal), 10)
    assert not written(backend)


async def test_abort_is_refused_if_the_guest_has_switched_over_since_the_plan(
    backend, context, copying
):
    proposal = await propose_rescue(context, "web1", RescueMode.ABORT)
    backend.show(partial(migrating, phase=Phase.SWITCHING))
    with pytest.raises(Refused, match="already switched"):
        await asyncio.wait_for(confirm_and_run(proposal), 10)
    assert not written(backend)
