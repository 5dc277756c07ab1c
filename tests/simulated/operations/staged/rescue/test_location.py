"""A rescue probes until it is certain where the guest runs."""

import asyncio
from functools import partial

import pytest

from backends.analysis.op_history import operation_key
from backends.model.cluster import Fencing, NodeState, Operation
from backends.model.commands import history_commands
from backends.model.errors import WorkflowFailed
from backends.model.replace import replace
from backends.operations.supervising.rescue import absence, location
from backends.operations.supervising.rescue.absence import is_absent_everywhere
from backends.operations.supervising.rescue.location import MaintenanceEnded
from support.operations.rescues import GUARDED, STARTED, is_waiting, raising, web1
from support.operations.scripted import (
    ABORT_JOB,
    BACKUP_JOB,
    COPY_JOB,
    GUARDING,
    MANAGED,
    NO_JOB,
    PROBE,
    RECOVERING,
    probed,
)
from support.operations.states import HEALTHY, OFFLINE, UNCLEAN, migrating, with_node, with_vm


async def locate(run, intent=GUARDING, aborts_job=False):
    await location.locate_guest(run, intent, (), aborts_job=aborts_job)


@pytest.mark.parametrize(
    ("cluster", "job", "aborts_job", "sent"),
    [
        (GUARDED, COPY_JOB, False, []),
        (GUARDED, COPY_JOB, True, [ABORT_JOB, PROBE]),
        (GUARDED, BACKUP_JOB, True, [PROBE]),
        (with_node(GUARDED, "bravo", **OFFLINE), COPY_JOB, False, [ABORT_JOB, PROBE]),
        (with_node(GUARDED, "charlie", shutting_down=True), NO_JOB, False, []),
        (with_node(GUARDED, "charlie", shutting_down=True, **OFFLINE), NO_JOB, False, [PROBE]),
        (migrating(GUARDED), COPY_JOB, True, [PROBE]),
    ],
)
async def test_probe_waits_for_a_leftover_job_and_for_a_leaving_node(
    backend, run, cluster, job, aborts_job, sent
):
    backend.cluster, backend.job = cluster, job
    assert await is_waiting(locate(run, aborts_job=aborts_job)) is (not sent)
    assert backend.sent == sent


@pytest.mark.parametrize("job", [NO_JOB, COPY_JOB])
async def test_nothing_is_probed_or_aborted_outside_maintenance_mode(backend, run, job):
    backend.job = job
    with pytest.raises(MaintenanceEnded):
        await locate(run, aborts_job=True)
    assert not backend.sent


async def test_maintenance_mode_is_checked_in_a_fresh_state(backend):
    backend.cluster = GUARDED
    backend.on_refresh(lambda _: HEALTHY)
    with pytest.raises(MaintenanceEnded):
        await location.require_maintenance(backend, "web1")


@pytest.mark.parametrize(
    ("target", "state", "error"),
    [("bravo", OFFLINE, None), ("bravo", UNCLEAN, WorkflowFailed), (None, {}, WorkflowFailed)],
)
async def test_job_that_survives_its_abort_is_harmless_only_if_the_target_is_offline(
    backend, run, target, state, error
):
    backend.cluster = with_node(GUARDED, "bravo", **state)
    backend.job = backend.job_after_abort = COPY_JOB
    with raising(error):
        await locate(run, replace(GUARDING, target=target), aborts_job=True)


@pytest.mark.parametrize(
    ("results", "guest_on", "probes"),
    [
        ([probed()], [], 1),
        ([probed()], ["bravo"], 2),
        ([probed("alpha", "bravo"), probed()], ["bravo"], 3),
        ([probed("alpha", "bravo"), probed("bravo")], ["bravo"], 2),
    ],
)
async def test_probe_is_repeated_until_its_result_is_certain(
    backend, run, results, guest_on, probes
):
    backend.cluster, backend.guest_on = GUARDED, guest_on
    backend.after(PROBE, *results)
    await locate(run)
    assert backend.sent == [PROBE] * probes


async def test_probe_is_repeated_if_a_node_is_lost_meanwhile(backend, run):
    backend.cluster = GUARDED
    backend.after(PROBE, lambda now: now, probed("alpha"))
    backend.later(5, partial(with_node, name="charlie", **OFFLINE))
    await locate(run)
    assert backend.sent == [PROBE, PROBE]


ANSWER = Operation("alpha", "monitor", 9, 0, 0, 9.0)


@pytest.mark.parametrize(
    ("known_on", "history", "waits"),
    [
        (["alpha"], (ANSWER,), False),
        (["alpha", "bravo"], (ANSWER,), True),
        (["alpha"], (replace(ANSWER, status=-1),), True),
        ([], (), True),
    ],
)
async def test_probe_needs_the_answer_of_each_node_that_knew_the_vm(
    backend, run, known_on, history, waits
):
    backend.cluster = GUARDED
    backend.after(PROBE, partial(with_vm, history=history))
    calls = tuple(operation_key(replace(STARTED, node=node)) for node in known_on)
    assert await is_waiting(locate(run, replace(GUARDING, calls=calls))) is waits


@pytest.mark.parametrize("found_on", [(), ("alpha", "bravo")])
@pytest.mark.parametrize(("silent", "error"), [([], None), (["bravo"], WorkflowFailed)])
async def test_lost_target_has_to_prove_that_the_guest_is_not_there(
    backend, run, found_on, silent, error
):
    backend.cluster, backend.silent = with_node(GUARDED, "bravo", **OFFLINE), silent
    backend.after(PROBE, probed(*found_on))
    with raising(error):
        await locate(run)


@pytest.mark.parametrize(
    ("source", "facts", "is_deleted"),
    [(OFFLINE, {}, True), (UNCLEAN, {}, False), (OFFLINE, {"domain": None}, False)],
)
async def test_history_of_a_dead_guest_is_deleted_only_on_a_node_that_left_cleanly(
    backend, run, source, facts, is_deleted
):
    backend.cluster, backend.guest_on = with_node(with_vm(GUARDED, **facts), "alpha", **source), []
    await locate(run)
    assert (history_commands.delete_histories(["web1"], "alpha") in backend.sent) is is_deleted


async def test_history_of_a_dead_guest_stays_on_a_node_that_has_just_rejoined(backend, run):
    backend.cluster, backend.guest_on = GUARDED, []
    await absence.forget_dead_guest(run, "web1")
    assert not backend.sent


async def test_rescue_waits_until_the_deletion_of_a_history_shows(backend, run):
    backend.cluster, backend.guest_on = with_node(GUARDED, "alpha", **OFFLINE), []
    backend.later(5, probed())
    await locate(run)
    assert not web1(backend).nodes


async def test_history_of_a_dead_guest_stays_once_maintenance_mode_has_ended(backend, run):
    backend.cluster, backend.guest_on = with_node(GUARDED, "alpha", **OFFLINE), []
    backend.after(PROBE, probed("alpha"), lambda now: with_vm(probed("alpha")(now), **MANAGED))
    with pytest.raises(MaintenanceEnded):
        await locate(run)
    assert backend.sent == [PROBE, PROBE]


@pytest.mark.parametrize(
    ("fact", "value"),
    [
        ("guest_on", ["charlie"]),
        ("silent", ["charlie"]),
        ("cluster", with_vm(HEALTHY, domain=None)),
        ("cluster", with_node(HEALTHY, "charlie", state=NodeState.PENDING)),
        ("collect", lambda *_: asyncio.sleep(60)),
    ],
)
async def test_absence_needs_the_word_of_every_node(backend, fact, value):
    backend.guest_on = []
    assert await is_absent_everywhere(backend, web1(backend))
    setattr(backend, fact, value)
    assert not await is_absent_everywhere(backend, web1(backend))


async def test_guest_on_a_lost_node_is_recognized_by_its_domain(backend, run):
    backend.cluster = with_node(with_vm(GUARDED, id="shop", domain="web1"), "alpha", **OFFLINE)
    backend.after(history_commands.reprobe("shop"), probed(vm="shop"))
    with pytest.raises(WorkflowFailed, match="may still be running on alpha"):
        await locate(run, replace(GUARDING, vm="shop"))


@pytest.mark.parametrize(("target", "waits"), [({}, True), (OFFLINE, False)])
async def test_aborted_job_gets_more_time_if_its_target_is_up(backend, run, target, waits):
    backend.cluster = with_node(GUARDED, "bravo", **target)
    backend.job = backend.job_after_abort = COPY_JOB
    assert await is_waiting(locate(run, aborts_job=True), 100) is waits
    assert backend.sent.count(ABORT_JOB) == 1


async def test_job_is_aborted_if_only_the_probe_reveals_its_source(backend, run):
    backend.cluster, backend.job = GUARDED, COPY_JOB
    backend.after(PROBE, probed("alpha", "bravo"), probed("alpha"))
    await locate(run, replace(RECOVERING, source=None), aborts_job=True)
    assert backend.sent == [PROBE, ABORT_JOB, PROBE]


async def test_leftover_job_that_never_arrives_is_aborted_in_the_end(backend, run):
    backend.cluster, backend.job = GUARDED, COPY_JOB
    await asyncio.wait_for(locate(run), 2 * location.ENDED_WITHIN_S)
    assert backend.sent == [ABORT_JOB, PROBE]


async def test_job_on_a_lost_source_is_not_aborted(backend, run):
    backend.cluster, backend.job = with_node(GUARDED, "alpha", **OFFLINE), COPY_JOB
    with pytest.raises(WorkflowFailed, match="may still be running on alpha"):
        await locate(run, aborts_job=True)
    assert ABORT_JOB not in backend.sent


@pytest.mark.parametrize(("state", "error"), [(UNCLEAN, None), (OFFLINE, WorkflowFailed)])
async def test_only_an_unclean_node_gets_the_time_for_a_slow_fencing(backend, run, state, error):
    backend.cluster, backend.silent = with_node(GUARDED, "bravo", **state), ["bravo"]
    backend.after(PROBE, probed())
    backend.later(90, partial(replace, fencing=(Fencing("bravo", "reboot", "success"),)))
    with raising(error):
        await locate(run)


async def test_guest_may_still_run_on_a_node_that_was_removed_from_the_cluster(backend, run):
    backend.cluster, backend.guest_on = GUARDED, ["delta"]
    backend.after(PROBE, probed())
    with pytest.raises(WorkflowFailed, match="may still be running on delta"):
        await locate(run, replace(GUARDING, target="delta"))
