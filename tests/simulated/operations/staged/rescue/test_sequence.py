"""When a rescue may begin, and how it gets from one step to the next."""

import asyncio
from contextlib import suppress
from functools import partial

import pytest

from backends.model.cluster import Fencing
from backends.model.errors import (
    NotPermitted,
    Outdated,
    Refused,
    TimedOut,
    Unreachable,
    WorkflowFailed,
)
from backends.model.replace import replace
from backends.operations.progress import Stage
from backends.operations.supervising.rescue import guard, hand_back
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.objections import is_guarded
from backends.operations.supervising.rescue.plan import plan_rescue
from backends.operations.supervising.rescue.sequence import finish_rescue
from backends.operations.supervising.rescue.start import rescue
from support.operations.rescues import (
    BAN,
    FAILED,
    GUARDED,
    HOLD_DB,
    MIGRATE_DB,
    ON_BRAVO,
    PREFER,
    PROBE_DB,
    STARTED,
    STOP_DB,
    fail_the_copy,
    is_waiting,
    predicting,
    raising,
    set_guard,
    web1,
)
from support.operations.scripted import (
    ABORT_JOB,
    ABORTING,
    BACKUP_JOB,
    COPY_JOB,
    GUARDING,
    HELD,
    HOLD,
    OWN_RUN,
    PROBE,
    RECOVERING,
    RELEASE,
    probed,
)
from support.operations.states import (
    BLOCKED,
    HEALTHY,
    MIGRATE,
    OFFLINE,
    STANDBY,
    hold,
    migrating,
    with_node,
    with_records,
    with_vm,
)


@pytest.mark.parametrize(
    ("action", "confirmed", "error"),
    [(STOP_DB, (), Refused), (STOP_DB, ("db",), None), (MIGRATE, (), Refused)],
)
async def test_abort_does_not_begin_if_it_is_futile_or_stops_a_guest_without_consent(
    backend, run, action, confirmed, error
):
    backend.cluster, backend.job = migrating(), COPY_JOB
    backend.predict = predicting(RELEASE, action)
    with raising(error):
        await rescue(run, "web1", RescueMode.ABORT, confirmed)
    assert bool(backend.sent) is (error is None)


async def test_dependent_in_the_plan_is_held_before_the_abort(backend, run):
    backend.cluster, backend.job = migrating(), COPY_JOB
    backend.predict = predicting(ABORT_JOB, MIGRATE_DB, unless=HOLD_DB)
    await rescue(run, "web1", RescueMode.ABORT)
    assert backend.sent[:3] == [HOLD, HOLD_DB, ABORT_JOB]


@pytest.mark.parametrize(
    "cluster",
    [
        with_node(migrating(), "alpha", **STANDBY),
        replace(migrating(), startup_probes=False),
    ],
)
async def test_abort_is_refused_if_the_vm_could_not_be_handed_back(backend, run, cluster):
    backend.cluster, backend.job = cluster, COPY_JOB
    with pytest.raises(Refused):
        await rescue(run, "web1", RescueMode.ABORT)
    assert not backend.sent


async def test_rescue_does_not_begin_if_the_login_may_not_probe(backend, run):
    async def deny_probes(commands):
        if PROBE in commands:
            raise NotPermitted("this login may not probe")

    backend.cluster, backend.require_permission = migrating(), deny_probes
    with pytest.raises(NotPermitted):
        await rescue(run, "web1", RescueMode.GUARD)
    with pytest.raises(NotPermitted):
        await guard.guard_copy(run, web1(backend), None, lambda: None)
    assert not backend.sent


@pytest.mark.parametrize("mode", [RescueMode.GUARD, RescueMode.ABORT])
async def test_only_a_guard_begins_without_an_answer_of_the_scheduler(backend, run, mode):
    def time_out(_):
        raise TimedOut("no answer")

    backend.cluster, backend.job, backend.predict = migrating(), COPY_JOB, time_out
    with pytest.raises(TimedOut):
        await rescue(run, "web1", mode)
    assert set(backend.sent) == ({HOLD} if mode is RescueMode.GUARD else set())


@pytest.mark.parametrize(
    ("cluster", "mode", "job", "sent"),
    [
        (migrating(), RescueMode.ABORT, COPY_JOB, [ABORT_JOB]),
        (migrating(), RescueMode.GUARD, COPY_JOB, []),
        (FAILED, RescueMode.RECOVER, COPY_JOB, [ABORT_JOB]),
        (FAILED, RescueMode.RECOVER, BACKUP_JOB, []),
    ],
)
async def test_under_the_guard_of_a_colleague_at_most_the_copy_is_aborted(
    backend, run, cluster, mode, job, sent
):
    backend.cluster, backend.job = with_records(with_vm(cluster, **HELD), hold("web1", "web1")), job
    with suppress(Refused):
        assert await is_waiting(rescue(run, "web1", mode))
    assert backend.sent == sent


@pytest.mark.parametrize(("probes", "sent"), [(True, [HOLD]), (False, [])])
async def test_copy_is_not_aborted_unless_maintenance_mode_protects_the_guest(
    backend, run, probes, sent
):
    backend.cluster, backend.job = replace(migrating(), startup_probes=probes), COPY_JOB
    backend.after(HOLD)
    with pytest.raises(WorkflowFailed):
        await finish_rescue(run, ABORTING)
    assert backend.sent == sent


@pytest.mark.parametrize(("history", "error"), [((), None), ((STARTED,), WorkflowFailed)])
async def test_rescue_changes_nothing_more_once_a_colleague_has_ended_its_guard(
    backend, run, history, error
):
    backend.cluster = migrating(constraints=(PREFER,))
    backend.later(5, lambda _: with_vm(HEALTHY, constraints=(PREFER,), history=history))
    with raising(error):
        await finish_rescue(run, GUARDING)
    assert backend.sent == [HOLD]


@pytest.mark.parametrize("error", [Unreachable, TimedOut, Outdated])
async def test_rescue_starts_over_after_a_passing_error(backend, run, error):
    def fail(_):
        raise error("no answer")

    backend.after(PROBE, fail, probed("alpha"))
    await finish_rescue(run, RECOVERING)
    assert backend.sent[-2:] == [PROBE, RELEASE]


async def test_rescue_starts_over_from_a_fresh_state(backend, run):
    def fail(_):
        backend.on_refresh(partial(replace, startup_probes=False))
        raise Unreachable("no answer")

    backend.cluster, backend.job = migrating(), COPY_JOB
    backend.after(HOLD, fail, set_guard)
    with pytest.raises(WorkflowFailed):
        await finish_rescue(run, ABORTING)
    assert ABORT_JOB not in backend.sent


async def test_long_guard_survives_a_second_error(backend, run):
    def fail(_):
        raise Unreachable("no answer")

    backend.cluster = migrating()
    backend.after(HOLD, fail, set_guard)
    backend.later(600, fail_the_copy)
    backend.after(PROBE, fail, probed("alpha"))
    await finish_rescue(run, GUARDING)
    assert backend.sent[-1] == RELEASE


async def test_fencing_from_before_the_rescue_proves_nothing(backend, run):
    earlier = (Fencing("bravo", "reboot", "success"),)
    backend.cluster = replace(with_node(FAILED, "bravo", **OFFLINE), fencing=earlier)
    backend.silent = ["bravo"]
    backend.after(PROBE, probed())
    with pytest.raises(WorkflowFailed):
        await finish_rescue(run, RECOVERING)
    assert RELEASE not in backend.sent


@pytest.mark.parametrize("intent", [GUARDING, RECOVERING])
async def test_guard_lets_a_leftover_job_arrive_and_a_recovery_aborts_it(backend, run, intent):
    backend.cluster, backend.job = FAILED, COPY_JOB
    await is_waiting(finish_rescue(run, intent))
    assert (ABORT_JOB in backend.sent) is (intent is RECOVERING)


async def test_two_rescues_do_not_probe_at_once(backend, run):
    backend.cluster = with_records(with_vm(FAILED, "db", **HELD), hold("db", "db", run=OWN_RUN))
    backend.after(PROBE)
    rescues = (finish_rescue(run, replace(RECOVERING, vm=name)) for name in ("web1", "db"))
    assert await is_waiting(asyncio.gather(*rescues))
    assert (PROBE in backend.sent) != (PROBE_DB in backend.sent)


async def test_maintenance_mode_that_a_colleague_has_just_set_stays(backend, run):
    backend.cluster = with_vm(FAILED, maintenance=True, own_maintenance="true")
    await finish_rescue(run, RECOVERING)
    assert web1(backend).maintenance


async def test_resumed_rescue_ends_its_own_guard_without_delay(backend, run):
    backend.cluster = GUARDED
    backend.after(HOLD)
    run.entry.note(Stage.GUARDING, "guarding")
    assert not await is_waiting(finish_rescue(run, RECOVERING))
    assert backend.sent[-1] == RELEASE


@pytest.mark.parametrize(
    ("vm", "before", "is_guard"), [("db", None, True), ("db", "true", False), ("ip", None, False)]
)
def test_guard_without_a_record_is_known_from_the_journal(run, vm, before, is_guard):
    cluster = with_vm(HEALTHY, "db", maintenance=True, own_maintenance="true")
    with run.begin(replace(GUARDING, vm=vm, maintenance=before)):
        assert is_guarded(run.journal, cluster, cluster.vm("db")) is is_guard


@pytest.mark.parametrize(("facts", "waits"), [({}, False), (HELD, True), (BLOCKED, True)])
async def test_abort_under_a_guard_succeeds_once_the_vm_is_handed_back(backend, run, facts, waits):
    backend.cluster, backend.job = with_records(migrating(**HELD), hold("web1", "web1")), COPY_JOB
    backend.after(ABORT_JOB, lambda _: with_vm(HEALTHY, **facts))
    assert await is_waiting(rescue(run, "web1", RescueMode.ABORT)) is waits


async def test_copy_from_a_node_in_standby_can_be_guarded_and_keep_its_constraint(backend, run):
    backend.cluster = with_node(migrating(constraints=(PREFER,)), "alpha", **STANDBY)
    backend.later(5, fail_the_copy)
    await rescue(run, "web1", RescueMode.GUARD, keep=True)
    assert backend.sent == [HOLD, PROBE, RELEASE]


async def test_plan_shows_the_constraints_that_it_removes(backend):
    backend.cluster = with_vm(FAILED, constraints=(BAN,))
    assert (await plan_rescue(backend, web1(backend), RescueMode.RECOVER)).shown == (BAN,)


@pytest.mark.parametrize(
    "cluster", [with_vm(FAILED, found_on=("bravo",)), with_vm(HEALTHY, **ON_BRAVO)]
)
async def test_release_is_judged_by_where_the_guest_ran_last(backend, run, monkeypatch, cluster):
    nodes = []

    async def examine(_, release):
        nodes.append(release.guard.last_node)
        return await backend.examine_release(release)

    monkeypatch.setattr(hand_back, "examine_release", examine)
    backend.cluster = cluster
    await finish_rescue(run, RECOVERING)
    assert nodes == ["bravo"]
