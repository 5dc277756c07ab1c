"""The conditions of each step of a rescue. In each row, one of them decides alone."""

import asyncio
from contextlib import nullcontext, suppress
from functools import partial
from types import SimpleNamespace

import pytest

from backends.analysis.op_history import operation_key
from backends.journal.intents import MoveIntent
from backends.model.change import Hold
from backends.model.cluster import (
    Constraint,
    ConstraintKind,
    Fencing,
    Migration,
    NodeState,
    Operation,
    Phase,
    VMState,
)
from backends.model.commands import constraint_commands, history_commands, node_commands
from backends.model.errors import (
    NotPermitted,
    Outdated,
    Refused,
    TimedOut,
    Unreachable,
    WorkflowFailed,
)
from backends.model.findings import NO_ANSWER, ProbeResult
from backends.model.plan import Action, ActionKind
from backends.model.record import Life
from backends.model.replace import replace
from backends.operations.checks.safeguards import Safeguard, Safeguards
from backends.operations.checks.turns import Companions
from backends.operations.outcome import Claim
from backends.operations.progress import Stage
from backends.operations.supervising.rescue import guard, hand_back, holds, jobs, location, recovery
from backends.operations.supervising.rescue.absence import is_absent_everywhere
from backends.operations.supervising.rescue.location import MaintenanceEnded
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.objections import is_guarded
from backends.operations.supervising.rescue.plan import list_causes, plan_rescue
from backends.operations.supervising.rescue.sequence import finish_rescue
from backends.operations.supervising.rescue.start import rescue
from support.operations.scripted import (
    ABORT_JOB,
    ABORTING,
    BACKUP_JOB,
    COPY_JOB,
    GUARDING,
    HELD,
    HOLD,
    MANAGED,
    NO_JOB,
    OWN_RUN,
    PROBE,
    RECOVERING,
    RELEASE,
    ScriptedCluster,
    ScriptedRun,
    probed,
)
from support.operations.states import (
    BLOCKED,
    FAILED_COPY,
    HEALTHY,
    MIGRATE,
    OFFLINE,
    PENDING_COPY,
    PROTECTED,
    RESTART_ELSEWHERE,
    STANDBY,
    STOPPED,
    UNCLEAN,
    hold,
    migrating,
    service,
    with_node,
    with_records,
    with_resources,
    with_vm,
)
from support.waiting import until

GUARDED = with_vm(HEALTHY, **HELD)
FAILED = with_vm(HEALTHY, **BLOCKED)
ON_BRAVO = {"node": "bravo", "nodes": ("bravo",)}
STARTED = Operation("alpha", "start", 3, 0, 0, 1.0)
PREFER = Constraint("cli-prefer-web1", "web1", "bravo", ConstraintKind.PREFER)
BAN = Constraint("cli-ban-web1-on-alpha", "web1", "alpha", ConstraintKind.BAN)

DB = Hold("db")
HOLD_DB = DB.begin("web1")
PROBE_DB = history_commands.reprobe("db")
STOP_DB = Action(ActionKind.STOP, "db", "bravo")
MIGRATE_DB = Action(ActionKind.MIGRATE, "db", "bravo", "charlie")
TRIP_OF_DB = Migration("db", "bravo", "charlie", Phase.COPYING)
PROTECTION = Safeguard("web1", 500, protect=True, dependents=("db",))


def fail_the_copy(cluster):
    return replace(with_vm(cluster, history=(FAILED_COPY,)), migrations=())


def set_guard(cluster):
    return with_records(with_vm(cluster, **HELD), hold("web1", "web1", run=OWN_RUN))


@pytest.fixture
def backend(monkeypatch):
    """Each command has its usual effect, and a probe finds web1 on alpha."""

    async def settle(_, vms):
        await until(
            lambda: not any(location.is_pending(backend.cluster.vm(n)) for n in vms), "rest"
        )

    for module in (hand_back, holds, recovery):
        monkeypatch.setattr(module, "wait_until_settled", settle)
    monkeypatch.setattr(hand_back, "examine_release", ScriptedCluster.examine_release)
    backend = ScriptedCluster()
    backend.after(HOLD, set_guard)
    backend.after(ABORT_JOB, fail_the_copy)
    backend.after(PROBE, probed("alpha"))
    backend.after(RELEASE, partial(with_vm, **MANAGED))
    backend.after(HOLD_DB, partial(with_vm, name="db", **HELD))
    backend.after(DB.end, partial(with_vm, name="db", **MANAGED))
    return backend


@pytest.fixture
def run(backend, journal):
    life = SimpleNamespace(run=OWN_RUN)
    operation = ScriptedRun(backend, journal, lambda _: None, life, turn=None)
    with operation.begin(GUARDING) as part:
        yield part


def web1(backend):
    return backend.cluster.vm("web1")


def raising(error):
    return pytest.raises(error) if error else nullcontext()


def predicting(command, *actions, unless=None):
    return lambda commands: actions if command in commands and unless not in commands else ()


async def is_waiting(step, seconds=10):
    try:
        await asyncio.wait_for(step, seconds)
    except TimeoutError:
        return True
    return False


# Aborting libvirt's job


@pytest.mark.parametrize(
    "job", [COPY_JOB, BACKUP_JOB, NO_JOB, NO_ANSWER, ProbeResult(1, COPY_JOB.stdout)]
)
async def test_abort_ends_no_job_but_a_migration_and_waits_for_that(backend, run, job):
    backend.cluster, backend.job = migrating(), job
    assert await is_waiting(jobs.end_copy(run, web1(backend), "alpha")) is (job != COPY_JOB)
    assert backend.sent == ([ABORT_JOB] if job == COPY_JOB else [])


async def test_abort_is_repeated_and_fails_if_the_copy_never_ends(backend, run):
    backend.cluster, backend.job, backend.job_after_abort = migrating(), COPY_JOB, COPY_JOB
    backend.after(ABORT_JOB)
    with pytest.raises(WorkflowFailed):
        await jobs.end_copy(run, web1(backend), "alpha")
    assert len(backend.sent) > 1


@pytest.mark.parametrize(("job", "waits"), [(NO_ANSWER, True), (NO_JOB, False)])
async def test_unconfirmed_abort_counts_only_once_the_job_is_gone(backend, run, job, waits):
    def lose_the_answer(_):
        raise TimedOut("no answer")

    backend.cluster, backend.job, backend.job_after_abort = migrating(), COPY_JOB, job
    backend.after(ABORT_JOB, lose_the_answer)
    assert await is_waiting(jobs.end_copy(run, web1(backend), "alpha")) is waits


FORGOTTEN = with_vm(GUARDED, history=(replace(PENDING_COPY, task="monitor"),))


@pytest.mark.parametrize(
    ("cluster", "intent", "job", "aborts"),
    [
        (FORGOTTEN, ABORTING, COPY_JOB, True),
        (FORGOTTEN, ABORTING, BACKUP_JOB, False),
        (FORGOTTEN, GUARDING, COPY_JOB, False),
        (migrating(), ABORTING, COPY_JOB, False),
        (with_node(FORGOTTEN, "alpha", **UNCLEAN), ABORTING, COPY_JOB, False),
        (with_node(FORGOTTEN, "bravo", **OFFLINE), GUARDING, COPY_JOB, True),
    ],
)
async def test_forgotten_copy_is_aborted_on_request_or_without_a_target(
    backend, run, cluster, intent, job, aborts
):
    backend.cluster, backend.job = cluster, job
    await jobs.abort_forgotten_job(run, intent)
    assert bool(backend.sent) is aborts


# Finding the guest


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
    async def refresh():
        backend.cluster = HEALTHY

    backend.cluster, backend.refresh = GUARDED, refresh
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
    with pytest.raises(WorkflowFailed, match="may still run on alpha"):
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


# Handing the VM back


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
    ("records", "is_noted", "is_own"),
    [
        ([hold("web1", "web1", run=OWN_RUN)], False, True),
        ([hold("web1", "web1", life=Life.ABANDONED)], False, True),
        ([hold("web1", "web1")], True, False),
        ([hold("db", "web1", run=OWN_RUN)], False, False),
        ([], True, True),
    ],
)
def test_maintenance_mode_of_a_colleague_is_not_taken_over(backend, run, records, is_noted, is_own):
    backend.cluster = with_records(GUARDED, *records)
    if is_noted:
        run.entry.note(Stage.GUARDING, "guarding")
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
    ("facts", "waits"), [({}, False), (BLOCKED, False), (HELD, True), ({"failed": True}, True)]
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


# The other resources


@pytest.mark.parametrize("action", [STOP_DB, MIGRATE_DB])
async def test_dependent_is_held_during_the_probe(backend, run, action):
    def disturb_db(commands):
        is_held = HOLD_DB in commands or backend.cluster.vm("db").maintenance
        return [action] if PROBE in commands and not is_held else []

    backend.cluster, backend.job, backend.predict = migrating(), COPY_JOB, disturb_db
    await finish_rescue(run, ABORTING)
    assert backend.sent == [HOLD, ABORT_JOB, HOLD_DB, PROBE, DB.end, RELEASE]
    assert backend.urgent == [HOLD, HOLD_DB]


@pytest.mark.parametrize("is_planned", [True, False])
async def test_guard_counts_as_set_only_once_the_dependents_are_held(backend, run, is_planned):
    backend.cluster = migrating()
    if is_planned:
        holds.record_holds(run.entry, [DB])
    else:
        backend.predict = predicting(PROBE, STOP_DB, unless=HOLD_DB)
    before = []
    assert await is_waiting(finish_rescue(run, GUARDING, lambda: before.extend(backend.sent)))
    assert before == backend.sent == [HOLD, HOLD_DB]


@pytest.mark.parametrize(
    ("node", "confirmed", "error"),
    [({}, (), WorkflowFailed), ({}, ("db",), None), (UNCLEAN, (), Outdated)],
)
async def test_probe_that_stops_a_guest_in_spite_of_its_hold_needs_consent(
    backend, run, node, confirmed, error
):
    backend.cluster = with_node(GUARDED, "charlie", **node)
    backend.predict = predicting(PROBE, STOP_DB)
    with raising(error):
        await holds.hold_bystanders(run, replace(GUARDING, confirmed=confirmed))


@pytest.mark.parametrize(
    ("tied", "node", "phase", "is_held"),
    [
        ("db", "bravo", None, True),
        ("ip", "bravo", None, False),
        ("db", "alpha", Phase.COPYING, False),
        ("db", "alpha", Phase.SWITCHING, True),
        ("db", "alpha", Phase.STOPPING, True),
    ],
)
async def test_guard_also_holds_a_companion_that_has_reached_the_target(
    backend, run, tied, node, phase, is_held
):
    trips = (Migration("db", "alpha", "bravo", phase),) if phase else ()
    backend.cluster = replace(with_vm(migrating(), "db", node=node), migrations=trips)
    backend.safeguards = Safeguards((PROTECTION,), companions=(Companions(("web1", tied)),))
    assert await is_waiting(finish_rescue(run, GUARDING))
    assert (HOLD_DB in backend.sent) is is_held
    assert bool(holds.list_remaining_holds(run)) is is_held


@pytest.mark.parametrize("is_late", [True, False])
async def test_held_vm_that_migrates_is_probed_after_its_copy(backend, run, is_late):
    cluster = with_vm(FAILED, "db", history=(replace(PENDING_COPY, node="bravo"),))
    backend.cluster = replace(cluster, migrations=(TRIP_OF_DB,) if is_late else ())
    backend.after(PROBE_DB, probed("charlie", vm="db"))
    holds.record_holds(run.entry, [DB if is_late else Hold("db", None, ("bravo", "charlie"))])
    recovering = asyncio.create_task(finish_rescue(run, RECOVERING))
    await asyncio.wait([recovering], timeout=10)
    assert backend.sent[-1] == PROBE
    backend.cluster = with_vm(backend.cluster, "db", history=())
    await recovering
    assert backend.sent[-3:] == [PROBE_DB, DB.end, RELEASE]


async def test_recovery_ends_the_holds_that_the_failed_move_has_left(backend, run):
    backend.cluster = with_records(with_vm(FAILED, "db", **HELD), hold("db", "web1"))
    await finish_rescue(run, RECOVERING)
    assert backend.sent[-3:] == [PROBE, DB.end, RELEASE]


async def test_hold_that_needs_the_vm_ends_after_the_guard(backend, run):
    holds.record_holds(run.entry, [DB])
    backend.predict = lambda sent: [STOP_DB] if DB.end in sent and web1(backend).maintenance else []
    await finish_rescue(run, RECOVERING)
    assert backend.sent[-2:] == [RELEASE, DB.end]


@pytest.mark.parametrize(
    ("records", "sent"), [([hold("ip", "web1")], []), ([hold("db", "web1")], [DB.end])]
)
async def test_hold_that_a_colleague_has_made_their_own_stays(backend, run, records, sent):
    cluster = with_vm(HEALTHY, "db", maintenance=True, own_maintenance="true")
    backend.cluster = with_records(cluster, *records)
    holds.record_holds(run.entry, [DB])
    await holds.end_holds(run, GUARDING)
    assert backend.sent == sent


async def test_arrival_of_another_vm_is_finished_before_the_probe(backend, run):
    backend.cluster = replace(FAILED, migrations=(replace(TRIP_OF_DB, phase=Phase.STOPPING),))
    await finish_rescue(run, RECOVERING)
    assert backend.sent[1:3] == [history_commands.clear_node_history("db", "bravo"), PROBE]


async def test_stop_that_begins_by_itself_is_not_replaced_by_a_probe(backend, run):
    backend.cluster = replace(FAILED, migrations=(replace(TRIP_OF_DB, phase=Phase.STOPPING),))
    backend.later(1, lambda _: FAILED)
    await location.finish_arrivals(run)
    assert not backend.sent


async def test_rescue_waits_for_the_probe_that_finishes_an_arrival(backend, run):
    backend.cluster = replace(FAILED, migrations=(replace(TRIP_OF_DB, phase=Phase.STOPPING),))
    assert await is_waiting(location.finish_arrivals(run))


async def test_hold_of_a_service_has_to_be_seen_to_end(backend, run):
    backend.cluster = with_resources(HEALTHY, service("ip", "alpha", **HELD))
    holds.record_holds(run.entry, [Hold("ip")])
    with pytest.raises(WorkflowFailed, match="ip is still in maintenance"):
        await asyncio.wait_for(holds.end_holds(run, GUARDING), 60)


async def test_rescue_waits_for_the_migration_that_the_end_of_a_hold_causes(backend, run):
    backend.cluster, backend.predict = with_vm(HEALTHY, "db", **HELD), lambda _: [MIGRATE_DB]
    backend.after(DB.end, partial(with_vm, name="db", **MANAGED, history=(PENDING_COPY,)))
    holds.record_holds(run.entry, [DB])
    assert await is_waiting(holds.end_holds(run, GUARDING))


@pytest.mark.parametrize(("actions", "error"), [([], None), ([STOP_DB], WorkflowFailed)])
async def test_no_hold_is_forgotten_if_a_colleague_has_ended_the_guard(
    backend, run, actions, error
):
    backend.cluster, backend.predict = with_vm(HEALTHY, "db", **HELD), lambda _: actions
    holds.record_holds(run.entry, [DB])
    with raising(error):
        await hand_back.report_ended_maintenance(run, GUARDING)
    assert backend.sent == ([] if error else [DB.end])


DB_COPIES = replace(FAILED, migrations=(TRIP_OF_DB,))
DB_IS_DOWN = with_vm(FAILED, "db", **STOPPED)
DB_RESTARTS = with_vm(FAILED, "db", state=VMState.STOPPING)


@pytest.mark.parametrize(
    ("cluster", "mode", "target", "held", "stopped"),
    [
        (DB_COPIES, RescueMode.RECOVER, "alpha", ["db"], ()),
        (DB_COPIES, RescueMode.RECOVER, "charlie", [], ()),
        (DB_IS_DOWN, RescueMode.ABORT, "alpha", ["db"], ()),
        (DB_IS_DOWN, RescueMode.RECOVER, "alpha", [], ()),
        (DB_RESTARTS, RescueMode.ABORT, "alpha", ["db"], ("db",)),
    ],
)
async def test_vm_on_its_way_is_held_if_the_rescue_would_change_its_target(
    backend, cluster, mode, target, held, stopped
):
    backend.cluster = cluster
    backend.predict = lambda commands: [
        Action(ActionKind.START, "db", None, target if commands else "charlie")
    ]
    plan = await plan_rescue(backend, web1(backend), mode)
    assert ([each.resource for each in plan.held], plan.stopped) == (held, stopped)


# The whole sequence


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


# What the supervisor does without asking


async def test_guard_keeps_the_constraint_of_a_move_that_is_not_its_own(backend, run):
    backend.cluster = migrating(constraints=(PREFER,))
    backend.later(5, fail_the_copy)
    await guard.guard_copy(run, web1(backend), None, lambda: None)
    assert backend.sent == [HOLD, PROBE, RELEASE]


@pytest.mark.parametrize(
    ("protection", "actions", "sent"),
    [
        (None, [MIGRATE], []),
        (PROTECTION, [MIGRATE], [HOLD_DB, ABORT_JOB]),
        (PROTECTION, [], [ABORT_JOB]),
    ],
)
async def test_only_a_protected_copy_is_aborted_without_a_guard(
    backend, run, protection, actions, sent
):
    backend.cluster, backend.job = with_node(migrating(), "alpha", **STANDBY), COPY_JOB
    backend.safeguards, backend.predict = Safeguards((PROTECTION,)), lambda _: actions
    with raising(None if protection else Refused):
        await guard.guard_and_abort(run, web1(backend), "alpha", protection)
    assert [*map(str, backend.sent)] == [*map(str, sent)]


@pytest.mark.parametrize(
    ("constraint", "sent", "is_removed"),
    [
        (PREFER, [], True),
        (replace(PREFER, node="charlie"), [], False),
        (BAN, [], False),
        (BAN, [constraint_commands.ban("web1", "alpha")], True),
    ],
)
def test_automatic_rescue_leaves_the_constraints_of_others(
    backend, run, constraint, sent, is_removed
):
    backend.cluster, backend.sent = with_vm(FAILED, constraints=(constraint,)), sent
    assert bool(list_causes(run, web1(backend))) is is_removed


@pytest.mark.parametrize("is_move", [True, False])
@pytest.mark.parametrize(("confirmed", "error"), [((), WorkflowFailed), (("db",), None)])
async def test_guard_has_the_consent_of_its_operation(backend, run, is_move, confirmed, error):
    trip = {"vm": "web1", "source": "alpha", "target": "bravo", "calls": (), "removed": ()}
    claim = Claim(**trip, confirmed=confirmed, judge=None, is_move=is_move)
    backend.cluster, backend.predict = FAILED, predicting(RELEASE, STOP_DB)
    with raising(error):
        await guard.guard_copy(run, web1(backend), claim, lambda: None)
    is_operation_open = bool([*run.journal.unfinished(backend.cluster)])
    assert is_operation_open is not is_move


@pytest.mark.parametrize(
    ("moved", "node", "causes"),
    [("web1", "bravo", (BAN,)), ("web1", "alpha", ()), ("db", "bravo", ())],
)
def test_obstacles_of_a_move_go_only_if_the_guest_has_arrived(backend, run, moved, node, causes):
    backend.cluster = with_vm(FAILED, found_on=(node,))
    with run.begin(MoveIntent(vm=moved, source="alpha", target="bravo", removed=(BAN,))) as move:
        assert list_causes(move, web1(backend)) == causes


async def test_refused_recovery_is_tried_again_once_the_cluster_is_calm(backend, run):
    backend.cluster = with_node(FAILED, "charlie", **UNCLEAN)
    backend.predict = lambda _: [STOP_DB] if backend.cluster.node("charlie").unclean else []
    backend.later(5, lambda _: FAILED)
    await recovery.recover(run, web1(backend), FAILED_COPY)
    assert backend.sent == [HOLD, PROBE, RELEASE]


async def test_recovery_does_not_inherit_the_consent_to_stop_a_guest(backend, run):
    backend.cluster, backend.predict = FAILED, predicting(RELEASE, STOP_DB)
    error = await recovery.recover(run.allowing(["db"]), web1(backend), FAILED_COPY)
    assert "stays blocked" in error.what and not backend.sent


async def test_recovery_waits_for_what_its_constraint_causes(backend, run):
    backend.cluster = with_vm(FAILED, "db", history=(PENDING_COPY,))
    backend.predict = lambda commands: [] if is_pinned(commands) else [MIGRATE]
    assert await is_waiting(recovery.recover(run, web1(backend), FAILED_COPY))
    assert HOLD not in backend.sent


async def test_recovery_does_not_counter_a_cause_that_is_gone(backend, run):
    causes = [
        node_commands.standby("alpha", on=True),
        constraint_commands.ban("web1", "alpha"),
        node_commands.delete_standby("bravo"),
    ]
    backend.cluster = with_vm(FAILED, constraints=(replace(PREFER, node="charlie"),))
    backend.sent = [*causes]
    await recovery.recover(run, web1(backend), FAILED_COPY)
    assert backend.sent == [*causes, HOLD, PROBE, RELEASE]


def is_pinned(commands):
    return any(PREFER.id in str(each) and "alpha" in str(each) for each in commands)


@pytest.mark.parametrize(
    ("unpinned", "pinned", "tied", "pins", "recovers"),
    [
        ([], [], (), False, True),
        ([MIGRATE], [], (), True, True),
        ([MIGRATE], [STOP_DB], (), False, False),
        ([MIGRATE], [MIGRATE], (), False, False),
        ([MIGRATE], [MIGRATE], ("web1", "db"), False, True),
        ([RESTART_ELSEWHERE], [RESTART_ELSEWHERE], ("web1", "db"), False, False),
    ],
)
async def test_recovery_first_makes_sure_that_the_vm_stays(
    backend, run, unpinned, pinned, tied, pins, recovers
):
    backend.cluster, backend.safeguards = FAILED, Safeguards(companions=(Companions(tied),))
    backend.predict = lambda new: pinned if is_pinned([*backend.sent, *new]) else unpinned
    await recovery.recover(run, web1(backend), FAILED_COPY)
    assert (is_pinned(backend.sent), HOLD in backend.sent) == (pins, recovers)


@pytest.mark.parametrize("guest_on", [(), ("bravo",)])
async def test_vm_is_not_pinned_to_a_source_that_its_guest_has_left(backend, run, guest_on):
    backend.cluster, backend.guest_on = with_vm(FAILED, found_on=guest_on), guest_on
    backend.predict = lambda commands: [] if is_pinned(commands) else [MIGRATE]
    await recovery.recover(run, web1(backend), FAILED_COPY)
    assert backend.sent[0] == HOLD


@pytest.mark.parametrize("is_own", [True, False])
@pytest.mark.parametrize(
    ("cluster", "cause"),
    [
        (with_node(FAILED, "alpha", **STANDBY), node_commands.standby("alpha", on=True)),
        (with_vm(FAILED, constraints=(BAN,)), constraint_commands.ban("web1", "alpha")),
        (with_vm(FAILED, constraints=(PREFER,)), node_commands.delete_standby("bravo")),
    ],
)
async def test_recovery_counters_only_what_its_own_operation_has_caused(
    backend, run, cluster, cause, is_own
):
    backend.cluster, backend.sent = cluster, [cause] if is_own else []
    await recovery.recover(run, web1(backend), FAILED_COPY)
    before_the_guard = backend.sent[: backend.sent.index(HOLD)]
    assert any(each != cause for each in before_the_guard) is is_own
