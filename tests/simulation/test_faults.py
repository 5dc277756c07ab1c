"""Faults that vmferry has had are put back, one at a time, and the simulation has to find each.
So no checker can become too lenient unnoticed."""

from __future__ import annotations

import asyncio

import pytest

from backends.analysis.constraints import _remove, clearing_all
from backends.clusters.simulated import node_faults
from backends.model.commands import guest_commands, power_commands
from backends.model.errors import Refused
from backends.model.replace import replace
from backends.operations.checks.safeguards import forecast_migrations
from backends.operations.progress import Stage
from backends.operations.sending.sender import Write
from backends.operations.supervising.rescue.jobs import abort_job
from backends.operations.supervising.rescue.plan import make_intent
from backends.operations.workflows.change.run import _prove
from backends.operations.workflows.power.deadline.timetable import make_timetable
from backends.operations.workflows.power.shutdown.node_survey import survey_nodes
from simulation.clusters import STORED
from simulation.disturbances import AIMED
from simulation.search import run
from simulation.trial import Case
from simulation.witness import BLIND_S


async def _nothing(*_, **__) -> None:
    pass


async def _take_back_at_once(operation) -> None:
    cib = await operation.backend.configuration()
    write = Write((), (), operation.safeguards, operation.records, Stage.CLEARING)
    await operation._write(write, cib)


def _keep_maintenance(cluster, vm, way):
    return replace(make_intent(cluster, vm, way), maintenance=vm.own_maintenance)


def _clear_all(_cluster, vm, *_, **__):
    return clearing_all(vm) if vm.constraints else ()


async def _find_none(*_) -> frozenset[str]:
    return frozenset()


FAULTS = {
    "no migration counts as endangered": (
        {"operations.supervising.hazards.EndangeredCopies.find": _find_none},
        "migrate hand-edits-it",
        "web1 was stopped",
    ),
    "no node is in doubt": (
        {"operations.supervising.rescue.location.nodes_in_doubt": _find_none},
        "abort source-stops-services",
        "web1 ran twice",
    ),
    "the hold of a VM on a lost node stays": (
        {"operations.supervising.holds._recover_down": _nothing},
        "migrate-long third-dies",
        "a hold kept app1 down",
    ),
    "a hold outlasts the standby of its node": (
        {"operations.supervising.supervisor.Supervisor._tend_holds": lambda _: None},
        "migrate-long hand-standby:charlie",
        "app1 was ended without a shutdown",
    ),
    "a hold outlasts its storage": (
        {"operations.supervising.holds.find_evicted": _find_none},
        "migrate-long hand-stops:shared-storage",
        "app1 was ended without a shutdown",
    ),
    "a migration is not protected": (
        {"operations.checks.safeguards.list_overrides": lambda *_: ()},
        "migrate copy-fails",
        "web1 was stopped",
    ),
    "dependents are not held": (
        {"operations.checks.safeguards.list_holds": lambda *_: ()},
        "migrate copy-fails",
        "app1 was to be stopped",
    ),
    "a recovery keeps an abandoned maintenance": (
        {
            "operations.supervising.rescue.start.make_intent": _keep_maintenance,
            "operations.supervising.rescue.plan.make_intent": _keep_maintenance,
            "pacemaker.cib.editor._find_recorded": lambda *_: None,
        },
        "recover killed-for-good",
        "what is left",
    ),
    "nothing shows an abandoned protection": (
        {"analysis.health.leftovers.list_leftovers": lambda _: []},
        "migrate killed-for-good",
        "`check` does not tell of what is left",
    ),
    "an evacuation clears all constraints": (
        {
            "operations.workflows.evacuation.cleanup.has_move_constraint": lambda vm, _: bool(
                vm.constraints
            ),
            "operations.workflows.evacuation.cleanup.clearing_own": _clear_all,
        },
        "evacuate hand-bans-it",
        "removed a colleague's",
    ),
    "an evacuation does not ask the replicas": (
        {
            "operations.sending.run.Run.require_live": _nothing,
            "operations.supervising.replicas.ReplicaWatch.find_stale": _nothing,
        },
        "evacuate replica-lures",
        "web1 ran on stale data",
    ),
    "the supervision does not wait to take its settings back": (
        {
            "operations.supervising.lifecycle._wait_for_migrations": _nothing,
            "operations.supervising.lifecycle._take_back": _take_back_at_once,
        },
        "migrate-keep hand-overtakes",
        "changed the configuration during the copy",
    ),
}
"""What replaces what in `backends`; the single disturbances to try, since all would take minutes;
and the complaint."""


@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_that_is_put_back_is_found(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    replacements, where, complaint = FAULTS[fault]
    operation, disturbance = where.split()
    seed = STORED if disturbance in AIMED else 0
    strikes = [each for each in run(Case(seed, operation)).possible if each[0] == disturbance]
    with monkeypatch.context() as patches:
        for name, faulty in replacements.items():
            patches.setattr(f"backends.{name}", faulty)
        results = (run(Case(seed, operation, (each,))) for each in reversed(strikes))
        found = next((each for each in results if complaint in "\n".join(each.complaints)), None)
    assert found is not None
    assert not run(found.case).complaints


@pytest.mark.parametrize("operation", ["evacuate-homes", "rolling-reboot-homes"])
@pytest.mark.parametrize(
    ("name", "faulty", "lost"),
    [
        ("operations.workflows.evacuation.cleanup.clearing_own", _clear_all, "cli-ban-web1"),
        ("analysis.constraints._clear", lambda _, vm, each, *__: _remove(vm, each), "cli-prefer-"),
    ],
)
def test_a_lost_constraint_of_the_site_is_found(operation, name, faulty, lost, monkeypatch):
    assert not run(Case(0, operation)).complaints
    monkeypatch.setattr(f"backends.{name}", faulty)
    assert f"the site has lost {lost}" in "\n".join(run(Case(0, operation)).complaints)


async def _destroy_and_prove(run, intent, *more):
    await run.on_node(
        guest_commands.power_off(intent.vm, run.cluster.vm(intent.vm).node), Stage.CHANGING
    )
    return await _prove(run, intent, *more)


async def _stop_without_waiting(run, write, _list_active) -> None:
    await run.change(write, Stage.CHANGING)


async def _abort_once(run, vm, source) -> None:
    await abort_job(run, vm, source)


async def _forecast_only_planned(backend, journal, actions, terms, known):
    planned = {each.vm for each in known}
    actions = [each for each in actions if each.resource in planned]
    return await forecast_migrations(backend, journal, actions, terms, known)


async def _find_planned_dependents(_backend, vms):
    return dict.fromkeys(vms, ())


async def _keep_plan(_backend, change):
    return change


def _give_up(_queue, _wave, refusal) -> None:
    raise refusal


OPEN_PLAN = "operator-hesitates@1"
NOT_DONE = "exited with 0, but has not done it"
FAULTS_WITH_A_CASE = {
    "a confirmed shutdown cuts the power": (
        {"operations.workflows.change.run._prove": _destroy_and_prove},
        "1 stop",
        "web1 was ended without a shutdown",
    ),
    "a shutdown does not wait for the guests": (
        {
            "operations.workflows.power.shutdown.run._stop": _stop_without_waiting,
            "operations.workflows.power.shutdown.run._require_no_guests": lambda run: survey_nodes(
                run.backend
            ),
        },
        "0 shutdown-cluster",
        "ran without its storage",
    ),
    "a reboot gets the empty node fenced": (
        {"clusters.simulated.node_faults.reboot": node_faults.fence_on_request},
        "1 rolling-reboot",
        "alpha was fenced",
    ),
    "a shutdown never stops Pacemaker": (
        {"operations.workflows.power.nodes.send_rounds": _nothing},
        "0 shutdown-nodes",
        NOT_DONE,
    ),
    "a balance moves nothing": (
        {"operations.workflows.move.balance.is_even": lambda _: True},
        "0 balance",
        NOT_DONE,
    ),
    "a failback moves nothing": (
        {"operations.workflows.move.queue.why_obsolete": lambda *_: "it need not move"},
        "0 failback",
        "failback alpha",
    ),
    "a refresh probes nothing": (
        {"operations.workflows.change.proposal.make_change": _nothing},
        "0 refresh",
        NOT_DONE,
    ),
    "the loss of an uninvolved node fails a move": (
        {"analysis.surprises.GuestLedger._is_excused": lambda *_: False},
        "1 migrate third-dies@4",
        "failed needlessly",
    ),
    "a colleague's stop of another VM ends an evacuation": (
        {"analysis.surprises.GuestLedger._is_excused": lambda *_: False},
        "1 evacuate-singly hand-stops-other@4",
        "failed needlessly",
    ),
    "a backup ends an evacuation": (
        {"operations.workflows.move.queue.MoveQueue._set_aside": _give_up},
        f"1 evacuate {OPEN_PLAN} backup-begins@1",
        "has needlessly left web2",
    ),
    "an order is trusted to protect a VM that has to stay": (
        {"operations.checks.unmounts._list_stops_below": lambda *_: ()},
        "5 evacuate",
        "vault was ended without a shutdown",
    ),
    "a latecomer is not protected": (
        {"operations.sending.run.forecast_migrations": _forecast_only_planned},
        f"1 evacuate {OPEN_PLAN} hand-brings-other@1 other-copy-fails@1",
        "db was stopped",
    ),
    "a move does not hold a new dependent": (
        {"operations.checks.safeguards.find_dependents": _find_planned_dependents},
        f"1 migrate {OPEN_PLAN} hand-adds-order@1 copy-fails@1",
        "db was to be stopped",
    ),
    "a new order endangers a companion without a new plan": (
        {"operations.sending.run.require_known_risks": lambda *_: None},
        f"1 migrate-tied {OPEN_PLAN} hand-adds-order@1 copy-fails@10",
        "web2 was to be stopped",
    ),
    "a refresh does not hold a new dependent": (
        {"operations.workflows.change.proposal.hold_new_bystanders": _keep_plan},
        f"1 refresh {OPEN_PLAN} hand-adds-order@1",
        "failed needlessly",
    ),
    "a restart trusts the losses of its plan": (
        {"operations.sending.run.Run._require_accepted_losses": _nothing},
        f"1 restart {OPEN_PLAN} snapshot-taken@1",
        "web1 lost the writes since its snapshot",
    ),
    "a start does not ask the replicas": (
        {"operations.sending.run.Run.require_live": _nothing},
        f"1 start-replicated {OPEN_PLAN} replica-lures@1",
        "web1 ran on stale data",
    ),
    "a restart goes on with older data if the node with the newest is lost": (
        {"operations.sending.run.Run.require_live": lambda *_: asyncio.sleep(2 * BLIND_S)},
        "1 restart replica-stale@4 source-dies@5",
        "web1 ran on stale data",
    ),
    "a warning in the plan replaces the turns and guards of companions": (
        {
            "operations.checks.safeguards.choose_serialized": _find_none,
            "operations.sending.run.Run.during_copy": lambda *_, **__: asyncio.sleep(10),
        },
        "1 migrate-tied arrival-fails@1",
        "web2 was stopped",
    ),
    "a lost abort is not repeated": (
        {"operations.supervising.vm.end_copy": _abort_once},
        "1 migrate-long replica-stale@4 command-lost@4",
        "web1 ran on stale data",
    ),
    "a guard is not repeated after an error": (
        {
            "operations.sending.run._RETRIES": 0,
            "operations.supervising.rescue.sequence.CommandFailed": (),  # catches nothing
        },
        "1 migrate hand-bans-it@4 command-fails@4",
        "web1 was stopped",
    ),
    "an error of the scheduler leaves the constraint of a move without its record": (
        {
            "operations.sending.run._RETRIES": 0,
            "operations.sending.run.list_harmless_removals": _find_none,
            "pacemaker.cib.editor._has_constraint": lambda *_: False,
        },
        "1 migrate scheduler-fails@5",
        "`check` does not tell of what is left",
    ),
}
"""Like `FAULTS`, but with the one case that shows each."""


@pytest.mark.parametrize("fault", FAULTS_WITH_A_CASE)
def test_a_fault_is_found_in_its_case(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    replacements, case, complaint = FAULTS_WITH_A_CASE[fault]
    sound = run(Case.parse(case))
    assert not sound.complaints, "\n".join(sound.trace)
    for name, replacement in replacements.items():
        monkeypatch.setattr(f"backends.{name}", replacement)
    faulty = run(Case.parse(case))
    assert complaint in "\n".join(faulty.complaints), "\n".join(faulty.trace)


_MOVES = "backends.operations.workflows.move"
_NO_GOAL = {
    f"{_MOVES}.queue.MoveQueue.report_skipped": lambda *_: None,
    f"{_MOVES}.proposal._list_misplaced": lambda *_: (),
}
FAULTS_ON_THE_BOARD = {
    "a drop has succeeded if its queue raises no error": (
        _NO_GOAL,
        "1 drop-beside queue-stopped@2",
        f"{NOT_DONE}: finished moving web1 to bravo",
    ),
    "a queue has succeeded if its first drop has": (
        _NO_GOAL | {"tui.session.runner.ActionRunner.track_moves": lambda *_: None},
        "1 drop-several queue-stopped@8",
        f"`drop web1 bravo` {NOT_DONE}",
    ),
    "a drop during an evacuation is confirmed, and then discarded": (
        {
            "tui.session.queue.QueueService.objection_to_move": lambda *_: None,
            "tui.session.runner.ActionRunner.refuse": lambda runner, *_: runner.warn("not now"),
        },
        "1 drop-evacuating",
        "was confirmed, but has ended with neither a result nor an error",
    ),
    "a drop is refused while another runs": (
        {"tui.session.queue.QueueService.objection_to_move": lambda q, _: q.objection(alone=True)},
        "1 drop-several",
        "failed needlessly",
    ),
    "a drop is not protected": (
        {"backends.operations.checks.safeguards.list_overrides": lambda *_: ()},
        "1 drop copy-fails@4",
        "web1 was stopped",
    ),
}


@pytest.mark.parametrize("fault", FAULTS_ON_THE_BOARD)
def test_a_fault_is_found_on_the_board(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    replacements, case, complaint = FAULTS_ON_THE_BOARD[fault]
    sound = run(Case.parse(case))
    assert not sound.complaints, "\n".join(sound.trace)
    for name, replacement in replacements.items():
        monkeypatch.setattr(name, replacement)
    faulty = run(Case.parse(case))
    assert complaint in "\n".join(faulty.complaints), "\n".join(faulty.trace)


async def _refuse(*_) -> None:
    raise Refused("not today")


def _force_early(within_s):
    times = make_timetable(within_s)
    return replace(times, force_s=times.force_s - 5)


_DEADLINE = "operations.workflows.power.deadline"
FAULTS_IN_A_POWER_CUT = {
    "the shutdown refuses": (
        {f"{_DEADLINE}.run.TimedShutdown.carry_out": _refuse},
        "0 within",
        ["refused", "web1 still ran at the deadline", "alpha was still on at the deadline"],
    ),
    "a guest is forced before its time": (
        {f"{_DEADLINE}.clock.make_timetable": _force_early},
        "0 within",
        ["web2 was ended without a shutdown"],
    ),
    "a forced guest is not named": (
        {f"{_DEADLINE}.outcome.ShutdownResult.__str__": lambda _: "all guests have stopped"},
        "0 within",
        ["does not say that web2 was forced off"],
    ),
    "a paused guest is not resumed, and a slow one keeps its stop timeout": (
        {
            f"{_DEADLINE}.policy._RESUMABLE": (),
            f"{_DEADLINE}.protection.protect_stops": lambda *_: (),
        },
        "0 within",
        ["db was ended without a shutdown", "app1 was ended without a shutdown"],
    ),
    "the shutdown sees no guests": (
        {f"{_DEADLINE}.domain_states.list_guests": lambda _: ()},
        "0 within-obstacles",
        ["scratch ran without its storage"],
    ),
    "a node is powered off by force while Pacemaker runs": (
        {
            f"{_DEADLINE}.run.TimedShutdown._stop_pacemaker": _nothing,
            f"{_DEADLINE}.run.power_off_node": lambda node, _: power_commands.systemctl(
                node, "poweroff", "--force"
            ),
        },
        "0 within",
        ["alpha was fenced"],
    ),
    "Pacemaker starts at boot": (
        {"operations.workflows.power.nodes.plan_disabling": lambda *_: []},
        "0 at-boot",
        ["bravo was fenced"],
    ),
    "the start does not wait for the last node": (
        {"operations.workflows.power.start.at_boot.is_past_waiting": lambda _: True},
        "0 at-boot",
        ["bravo was fenced"],
    ),
    "the VMs start before their storage": (
        {
            "operations.workflows.power.start.run._Start._start_services": _nothing,
        },
        "0 at-boot",
        ["web1 ran without its storage"],
    ),
    "the start leaves the VMs to an operator": (
        {"operations.workflows.power.start.at_boot.has_automatic_resources": lambda _: False},
        "0 at-boot",
        ["web1 does not run after the power has returned"],
    ),
}
"""test_outages.py runs these cases without the faults."""


@pytest.mark.parametrize("fault", FAULTS_IN_A_POWER_CUT)
def test_a_fault_is_found_in_a_power_cut(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    replacements, case, complaints = FAULTS_IN_A_POWER_CUT[fault]
    for name, replacement in replacements.items():
        monkeypatch.setattr(f"backends.{name}", replacement)
    result = run(Case.parse(case))
    for complaint in complaints:
        assert complaint in "\n".join(result.complaints), "\n".join(result.trace)
