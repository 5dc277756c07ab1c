"""A rescued VM leaves maintenance mode only if that harms no guest."""

import asyncio
from functools import partial

import pytest

from backends.model.change import Hold
from backends.model.errors import Outdated, WorkflowFailed
from backends.model.record import Life
from backends.model.replace import replace
from backends.operations.progress import Stage
from backends.operations.supervising.rescue import hand_back, holds
from backends.operations.supervising.rescue.location import MaintenanceEnded
from support.operations.rescues import (
    BAN,
    DB,
    GUARDED,
    ON_BRAVO,
    PREFER,
    STARTED,
    STOP_DB,
    is_waiting,
    predicting,
    raising,
    web1,
)
from support.operations.scripted import ABORTING, GUARDING, HELD, HOLD, MANAGED, OWN_RUN, RELEASE
from support.operations.states import (
    BLOCKED,
    HEALTHY,
    MIGRATE,
    PENDING_COPY,
    PROTECTED,
    RESTART_ELSEWHERE,
    STOPPED,
    hold,
    with_records,
    with_vm,
)


@pytest.mark.parametrize(
    ("found", "now", "guest_on", "error"),
    [
        ({}, {}, [], None),
        ({}, MANAGED, ["alpha"], MaintenanceEnded),
        ({}, STOPPED, [], Outdated),
        (STOPPED, STOPPED, [], None),
        ({}, {"missing": True}, ["alpha"], Outdated),
        ({"missing": True}, {"missing": True}, ["alpha"], None),
        ({"missing": True}, {"missing": True}, [], Outdated),
    ],
)
async def test_vm_is_handed_back_only_while_its_probe_is_true(
    backend, run, found, now, guest_on, error
):
    backend.cluster, backend.guest_on = with_vm(GUARDED, **now), guest_on
    vm = replace(GUARDED.vm("web1"), **found)
    with raising(error):
        await hand_back.release_vm(run, GUARDING, Hold("web1"), vm, "alpha")
    assert backend.sent == ([] if error else [RELEASE])


@pytest.mark.parametrize(
    ("intent", "facts", "action", "is_released"),
    [
        (GUARDING, {}, MIGRATE, True),
        (GUARDING, {}, RESTART_ELSEWHERE, False),
        (GUARDING, {}, STOP_DB, False),
        (replace(GUARDING, confirmed=("db",)), {}, STOP_DB, True),
        (ABORTING, {}, MIGRATE, False),
        (ABORTING, ON_BRAVO, replace(MIGRATE, source="bravo", target="alpha"), True),
        (ABORTING, {"constraints": (BAN,)}, MIGRATE, True),
        (ABORTING, {"constraints": (replace(BAN, node="charlie"),)}, MIGRATE, False),
        (ABORTING, {"constraints": (replace(PREFER, node="charlie"),)}, MIGRATE, True),
    ],
)
async def test_vm_stays_held_if_a_guest_would_stop_or_an_aborted_copy_begin_again(
    backend, run, intent, facts, action, is_released
):
    backend.cluster = with_vm(GUARDED, **PROTECTED, **facts)
    backend.predict = predicting(RELEASE, action)
    with raising(None if is_released else WorkflowFailed):
        await hand_back.release_vm(run, intent, Hold("web1"), web1(backend), "alpha")
    assert (RELEASE in backend.sent) is is_released


async def test_constraint_of_the_group_stays_if_its_removal_would_stop_a_guest(backend, run):
    moved = replace(PREFER, id="cli-prefer-shop", vm="shop")
    backend.cluster = with_vm(GUARDED, group="shop", group_constraints=(moved,))
    backend.predict = lambda commands: [MIGRATE] if commands == [RELEASE] else [STOP_DB]
    with pytest.raises(WorkflowFailed):
        await hand_back.release_vm(run, ABORTING, Hold("web1"), web1(backend), "alpha")
    assert not backend.sent


@pytest.mark.parametrize(
    ("records", "note", "is_own"),
    [
        ([hold("web1", "web1", run=OWN_RUN)], None, True),
        ([hold("web1", "web1", life=Life.ABANDONED)], None, True),
        ([hold("web1", "web1")], {}, False),
        ([hold("db", "web1", run=OWN_RUN)], None, False),
        ([], {}, True),
        # This guard had a record, so it has ended, and the mode was set again.
        ([], {"edits": (str(HOLD),)}, False),
    ],
)
def test_maintenance_mode_of_a_colleague_is_not_taken_over(backend, run, records, note, is_own):
    backend.cluster = with_records(GUARDED, *records)
    if note is not None:
        run.entry.note(Stage.GUARDING, "guarding", **note)
    assert hand_back.is_own_maintenance(run, "web1") is is_own


@pytest.mark.parametrize(
    ("found", "now", "confirmed", "error"),
    [
        ({}, {}, (), None),
        ({}, BLOCKED, (), WorkflowFailed),
        ({}, STOPPED, (), WorkflowFailed),
        ({}, {"history": (STARTED,)}, ("web1",), WorkflowFailed),
        (STOPPED, {"history": (STARTED,)}, (), WorkflowFailed),
        (STOPPED, {"history": (STARTED,)}, ("web1",), None),
    ],
)
def test_harm_to_the_guest_is_no_success(backend, run, found, now, confirmed, error):
    vm, intent = web1(backend), replace(GUARDING, confirmed=confirmed)
    with raising(error):
        hand_back.report_result(run, intent, replace(vm, **found), replace(vm, **now))


@pytest.mark.parametrize(
    ("facts", "waits"),
    [
        ({}, False),
        (BLOCKED, False),
        (HELD, True),
        (BLOCKED | {"history": (PENDING_COPY,)}, True),
        ({"failed": True}, True),
    ],
)
async def test_result_is_judged_only_once_the_vm_is_managed_and_at_rest(backend, run, facts, waits):
    backend.cluster = with_vm(HEALTHY, **facts)
    settling = hand_back.wait_until_stable(run, GUARDING, Hold("web1"), web1(backend), ())
    assert await is_waiting(settling) is waits


@pytest.mark.parametrize("facts", [ON_BRAVO, STOPPED, {"target_role": "Stopped"}])
async def test_result_waits_for_an_action_that_has_yet_to_begin(backend, run, monkeypatch, facts):
    monkeypatch.setattr(hand_back, "wait_until_settled", lambda *_: asyncio.sleep(60))
    backend.cluster = with_vm(HEALTHY, **facts)
    settle = partial(hand_back.wait_until_stable, run, ABORTING, Hold("web1"), web1(backend))
    assert await is_waiting(settle([MIGRATE]))
    assert not await is_waiting(settle([]))


async def test_constraint_of_the_group_stays_if_it_moves_nothing(backend, run):
    moved = replace(PREFER, id="cli-prefer-shop", vm="shop")
    backend.cluster = with_vm(GUARDED, group="shop", group_constraints=(moved,))
    await hand_back.release_vm(run, ABORTING, Hold("web1"), web1(backend), "alpha")
    assert backend.sent == [RELEASE]


async def test_failed_release_names_the_dependents_that_stay_held_too(backend, run):
    backend.cluster = with_vm(GUARDED, "db", **HELD)
    backend.predict = predicting(RELEASE, RESTART_ELSEWHERE)
    holds.record_holds(run.entry, [DB])
    with pytest.raises(WorkflowFailed, match=r"web1 .* stays in .* left db in maintenance mode"):
        await hand_back.release_vm(run, GUARDING, Hold("web1"), web1(backend), "alpha")
