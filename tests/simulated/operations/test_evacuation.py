"""Evacuating a node: each VM's target is shown first, and only confirmed guests are rebooted."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from pathlib import Path

import pytest

from backends.analysis.moves.queue import ItemState
from backends.backend import CommandResult
from backends.clusters.simulated import SimulatedBackend, commands
from backends.clusters.simulated.generator import remember_migration
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, node_commands, resource_commands
from backends.model.errors import Refused, Unknown, WorkflowFailed
from backends.model.plan import Command
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Consent, Context
from backends.operations.progress import Progress, Stage
from backends.operations.workflows.evacuation.plan import Departure, EvacuationWay
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.queue import MoveQueue
from backends.operations.workflows.unstandby import predict_end_of_standby
from support.operations.acts import confirm, end_standby, evacuate, next_start
from support.operations.failback import find_failback, propose_failback
from support.operations.scene import (
    HookedWriter,
    boots,
    calm_guests,
    configured,
    left_behind,
    place,
    rebooted,
    running_on,
    typed,
)
from support.waiting import until
from support.workflow_helpers import (
    at,
    carry_out,
    confirm_and_run,
    cut_short,
    failure_of,
    found,
    unfinished,
    written,
    written_as_planned,
)

VM_BY_VM, STANDBY = EvacuationWay.VM_BY_VM, EvacuationWay.STANDBY
BOTH = pytest.mark.parametrize("way", list(EvacuationWay))


def patient(backend: SimulatedBackend) -> None:
    """All at once, each copy has half of a link: the timeout of the busiest would strike."""
    backend.world.guest("build-7").migrate_to_timeout_s = 900.0


def in_standby(backend: SimulatedBackend, node: str) -> bool:
    known = backend.cluster.node(node)
    assert known is not None
    return known.standby


async def test_plan_lists_targets_and_reboots_and_sends_nothing(
    backend: SimulatedBackend,
) -> None:
    plan = await plan_evacuation(backend, "alpha")
    assert {leaving.vm for leaving in plan.vms} == running_on(backend, "alpha")
    assert plan.interrupted(VM_BY_VM) == plan.interrupted(STANDBY) == ("legacy-erp",)
    (erp,) = [leaving for leaving in plan.vms if leaving.vm == "legacy-erp"]
    assert erp.by_standby is Departure.REBOOT and "allow-migrate" in (erp.why or "")
    assert all(x.target in ("bravo", "charlie") for x in plan.vms if x is not erp)
    needed = sum(backend.cluster.vm(x.vm).memory_bytes for x in plan.vms)
    assert sum(load.added for load in plan.loads(STANDBY)) == needed
    assert all(load.fits for load in plan.loads(VM_BY_VM))
    assert written(backend) == []


async def test_the_plan_of_a_large_node_takes_a_few_simulations() -> None:
    """Each takes seconds in a large cluster."""
    async with SimulatedBackend(8, 500, 1, speed=0, scenario="calm") as large:
        plan = await plan_evacuation(large, "alpha")
        asked = [entry for entry in large.commands.sent if "crm_simulate" in entry.command]
    assert len(plan.moves) > 40
    assert len(asked) < 10


async def test_each_evacuation_method_gets_its_own_warnings(backend: SimulatedBackend) -> None:
    plan = await plan_evacuation(backend, "charlie")
    by_move, by_standby = plan.all_warnings(VM_BY_VM), plan.all_warnings(STANDBY)
    assert any("restarts the guest" in warning for warning in by_standby)
    assert any("a constraint or the target changes" in warning for warning in by_move)
    assert not any("constraint" in warning for warning in by_standby), "a standby sets none"


async def test_the_commands_of_the_plan_are_what_is_sent(
    backend: SimulatedBackend, journal: Journal
) -> None:
    proposal = await propose_evacuation(Context(backend, journal), "charlie")
    await confirm_and_run(proposal)
    assert written_as_planned(backend) == [str(command) for command in proposal.work.commands]


@BOTH
async def test_the_node_ends_empty_and_in_standby_and_the_confirmed_one_is_restarted(
    backend: SimulatedBackend, journal: Journal, way: EvacuationWay
) -> None:
    before = boots(backend)
    reports = await carry_out(evacuate, backend, "alpha", way, journal, allow_reboot=True)
    assert reports[-1].stage is Stage.DONE
    assert "alpha is in standby and empty: 7 VMs moved live" in reports[-1].text
    assert running_on(backend, "alpha") == set()
    assert rebooted(backend, before) == {"legacy-erp"}
    assert (left_behind(backend), unfinished(journal)) == ([], [])


async def test_vm_without_consent_stays_and_is_named_while_others_move(
    backend: SimulatedBackend, journal: Journal
) -> None:
    before = boots(backend)
    plan = await plan_evacuation(backend, "bravo")
    assert "crm_standby" not in " ".join(map(str, plan.commands(VM_BY_VM)))
    done = (await carry_out(evacuate, backend, "bravo", VM_BY_VM, journal))[-1]
    assert done.stage is Stage.DONE, "just what was confirmed"
    assert "2 VMs moved live" in done.text and "mail stays on bravo: " in done.text
    assert running_on(backend, "bravo") == {"mail"} and not in_standby(backend, "bravo")
    assert rebooted(backend, before) == set()
    assert (left_behind(backend), unfinished(journal)) == ([], [])


async def test_a_standby_that_would_reboot_is_refused_unless_confirmed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    proposal = await propose_evacuation(Context(backend, journal), "alpha", STANDBY)
    error = await failure_of(carry_out(run_proposal, proposal, Consent()))
    assert isinstance(error, Refused) and "legacy-erp" in str(error)
    assert (written(backend), unfinished(journal)) == ([], [])


async def test_a_vm_that_prefers_the_node_does_not_fail_back(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """`vpn` prefers alpha by more than its stickiness."""
    done = (await carry_out(evacuate, backend, "alpha", VM_BY_VM, journal))[-1]
    assert "vpn keeps its constraint" in done.text
    assert "legacy-erp stays on alpha: allow-migrate is not set" in done.text
    assert place(backend, "vpn") == "charlie" and found(backend, "vpn").constraints
    again = await plan_evacuation(backend, "alpha")
    assert {leaving.vm for leaving in again.vms} == {"legacy-erp"}
    await carry_out(evacuate, backend, "alpha", VM_BY_VM, journal, allow_reboot=True)
    assert place(backend, "vpn") == "charlie"
    assert left_behind(backend) == [], "the constraint that the first one kept"


async def test_a_vm_that_came_just_before_the_standby_leaves_as_well(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Such as one that had made room for another."""
    state = backend.world.state

    def put(names: Iterable[str], node: str) -> None:
        for name in names:
            state.guests[name].host = node
            state.touched.add(name)

    names = running_on(backend, "charlie")
    state.guests["db-replica"].apart_from = None
    put(names, "alpha")
    await backend.refresh()

    async def come(command: Command) -> None:
        if command == node_commands.standby("charlie", on=True):
            put([min(names)], "charlie")

    backend.writer = HookedWriter(backend.writer, come)
    plan = await plan_evacuation(backend, "charlie")
    assert plan.vms == ()
    await carry_out(evacuate, backend, "charlie", VM_BY_VM, journal)
    assert running_on(backend, "charlie") == set()


async def test_a_reboot_that_came_up_meanwhile_keeps_the_node_out_of_standby(
    backend: SimulatedBackend, journal: Journal
) -> None:
    proposal = await propose_evacuation(Context(backend, journal), "charlie", at_once=1)
    assert proposal.stakes.stopped == ()
    before = boots(backend)

    def spoil(report: Progress) -> None:
        if report.stage is Stage.DONE and report.vm == "db-primary":
            meta = ("--meta", "--set-parameter", "allow-migrate", "--parameter-value", "false")
            backend.world.execute(("crm_resource", "--resource", "files", *meta))

    with pytest.raises(WorkflowFailed, match="files"):
        await confirm(proposal, spoil)
    assert rebooted(backend, before) == set()
    assert not in_standby(backend, "charlie")
    assert place(backend, "files") == "charlie"


@pytest.mark.parametrize(
    ("limit", "is_measured", "timeout_s", "at_once"),
    [
        (None, True, 3600, 4),
        (2, True, 3600, 2),
        (None, False, 3600, 2),
        (None, True, 30, 2),
        (None, True, None, 2),
    ],
)
async def test_more_vms_migrate_at_once_only_if_cluster_and_line_allow_it(
    backend, journal, monkeypatch, limit, is_measured, timeout_s, at_once
):
    # Without a timeout it is then not known, as if a rule decided it.
    monkeypatch.setattr("backends.clusters.simulated.snapshot.DEFAULT_TIMEOUT_S", None)
    state = backend.world.state
    state.migration_limit = limit
    for guest in map(backend.world.guest, running_on(backend, "charlie")):
        guest.migrate_to_timeout_s = timeout_s
        guest.dirty_rate_bytes_per_s = 0
        if is_measured:
            remember_migration(state, guest, "alpha", state.now - 3600)
        state.touch(guest)
    await backend.refresh()
    proposal = await propose_evacuation(Context(backend, journal), "charlie")
    assert proposal.plan.pace.at_once == at_once
    if at_once > 2:
        before = boots(backend)
        await confirm_and_run(proposal)
        assert in_standby(backend, "charlie") and boots(backend) == before


async def test_failure_stops_evacuation_and_remaining_vms_stay(
    backend: SimulatedBackend, journal: Journal
) -> None:
    backend.world.guest("build-7").on_fail = "block"
    backend.world.fail_next_migration("build-7")
    queues: list[MoveQueue] = []
    context = Context(backend, journal)
    proposal = await propose_evacuation(context, "charlie", at_once=1, on_queue=queues.append)
    error = await failure_of(confirm_and_run(proposal))
    assert "build-7" in str(error) and not in_standby(backend, "charlie")
    assert {"gitlab", "files"} < running_on(backend, "charlie")
    assert [item.vm for item in queues[0].state.having(ItemState.SKIPPED)] == [
        "gitlab",
        "files",
    ]
    assert found(backend, "db-primary").constraints == ()


async def test_advice_after_a_failure_names_the_vm_that_keeps_its_constraint(backend, journal):
    backend.world.guest("db-primary").preferences = {"charlie": 1000}
    backend.world.fail_next_migration("build-7")
    await backend.refresh()
    proposal = await propose_evacuation(Context(backend, journal), "charlie", at_once=1)
    error = await failure_of(confirm_and_run(proposal))
    assert "run `vmferry clear db-primary`" in error.fix


async def test_stopped_evacuation_reports_vm_locations_without_failing(
    backend: SimulatedBackend, journal: Journal
) -> None:
    queues: list[MoveQueue] = []
    context = Context(backend, journal)
    proposal = await propose_evacuation(context, "charlie", at_once=1, on_queue=queues.append)
    running = asyncio.create_task(confirm_and_run(proposal))
    [queue] = await until(lambda: queues, "its queue")
    await until(lambda: queue.state.having(ItemState.DONE), "the first to arrive")
    queue.stop()
    done = (await running)[-1]
    assert done.stage is Stage.DONE and "stopped by the operator, with" in done.text
    assert (
        "files left on charlie" in done.text
        and "not in standby" in done.text
        and not in_standby(backend, "charlie")
    )
    assert (left_behind(backend), unfinished(journal)) == ([], [])


async def test_an_unmanaged_vm_stays_and_is_named_though_all_else_is_done(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """The standby stops nothing that this guest uses."""
    backend.world.guest("files").needs = ()
    backend.world.execute(resource_commands.set_meta("files", "is-managed", "false").argv)
    await backend.refresh()
    plan = await plan_evacuation(backend, "charlie")
    assert plan.having(VM_BY_VM, Departure.STAY) == ("files",)
    error = await failure_of(carry_out(evacuate, backend, "charlie", VM_BY_VM, journal))
    assert "charlie is in standby, but files is still there (unmanaged)" in str(error)
    assert running_on(backend, "charlie") == {"files"}
    assert left_behind(backend) == []


MAINTAIN_FILES = resource_commands.set_meta("files", "maintenance", "true").argv


@pytest.mark.parametrize("allow_reboot", [False, True])
async def test_no_standby_stops_the_storage_of_a_vm_that_has_to_stay(
    backend: SimulatedBackend, journal: Journal, allow_reboot: bool
) -> None:
    backend.world.execute(MAINTAIN_FILES)
    await backend.refresh()
    reports = await carry_out(
        evacuate, backend, "charlie", VM_BY_VM, journal, allow_reboot=allow_reboot
    )
    assert "files stays on charlie: it is in maintenance mode, and shared-" in reports[-1].text
    assert running_on(backend, "charlie") == {"files"} and not in_standby(backend, "charlie")
    assert backend.world.guest("files").runs_on == ("charlie",)
    assert left_behind(backend) == ["files"]  # in its own maintenance mode


@BOTH
async def test_no_standby_follows_if_a_vm_enters_maintenance_mode_after_the_plan(
    backend: SimulatedBackend, journal: Journal, way: EvacuationWay
) -> None:
    proposal = await propose_evacuation(Context(backend, journal), "charlie", way)
    backend.world.execute(MAINTAIN_FILES)
    await backend.refresh()
    error = await failure_of(confirm_and_run(proposal))
    assert "charlie is not in standby" in str(error) and "in maintenance mode" in str(error)
    assert not in_standby(backend, "charlie")
    assert backend.world.guest("files").runs_on == ("charlie",)


@pytest.mark.parametrize("is_blocked", [False, True])
async def test_closing_check_names_a_killed_guest_that_pacemaker_counts_as_active(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch, is_blocked: bool
) -> None:
    monkeypatch.setattr("backends.operations.checks.unmounts._list_stops_below", lambda *_: ())
    if is_blocked:
        backend.world.guest("files").on_fail = "block"
        backend.world.fail_next_migration("files")
        backend.world.execute(constraint_commands.move("files", "alpha").argv)
        await backend.advance(600)
    else:
        backend.world.execute(MAINTAIN_FILES)
        await backend.refresh()
    error = await failure_of(carry_out(evacuate, backend, "charlie", STANDBY, journal))
    assert backend.world.guest("files").runs_on == ()
    assert "files has lost its guest without your confirmation" in str(error)
    assert "its guest is no longer running" in str(error)


async def test_refused_evacuation_gives_the_reason() -> None:
    async with SimulatedBackend(3, 16, 1, speed=0, scenario="calm") as backend:
        with pytest.raises(Unknown, match="no node 'zulu'"):
            await plan_evacuation(backend, "zulu")
        backend.world.execute(constraint_commands.move("web1", "bravo").argv)
        await backend.advance(3)
        for node in ("alpha", "bravo"):
            with pytest.raises(Refused, match="web1 is being migrated"):
                await plan_evacuation(backend, node)
        backend.world.stop_libvirt("charlie")
        await backend.advance(1)
        with pytest.raises(Refused, match="libvirt is down on charlie"):
            await plan_evacuation(backend, "charlie")
        backend.world.execute(node_commands.standby("charlie", on=True).argv)
        await backend.advance(1)
        with pytest.raises(Refused, match="already in standby"):
            await plan_evacuation(backend, "charlie")
        backend.world.kill("bravo")
        await backend.advance(1)
        with pytest.raises(Refused, match="unclean"):
            await plan_evacuation(backend, "bravo")


async def test_ending_standby_offers_to_return_the_vms(
    backend: SimulatedBackend, journal: Journal
) -> None:
    were = running_on(backend, "alpha")
    before = boots(backend)
    await carry_out(evacuate, backend, "alpha", VM_BY_VM, journal, allow_reboot=True)
    after = boots(backend)
    assert rebooted(backend, before) == {"legacy-erp"}
    assert {action.resource for action in await predict_end_of_standby(backend, "alpha")} == {"vpn"}
    reports = await carry_out(end_standby, backend, "alpha", journal)
    assert "alpha is out of standby" in [report.text for report in reports]
    await until(lambda: place(backend, "vpn") == "alpha", "vpn to go back by itself")
    await until(lambda: not backend.cluster.migrations, "quiet")
    moves = await find_failback(Context(backend, journal), "alpha")
    assert set(moves) == were - {"legacy-erp", "vpn"}
    await confirm_and_run(await propose_failback(Context(backend, journal), "alpha"))
    assert running_on(backend, "alpha") == were - {"legacy-erp"}
    assert rebooted(backend, after) == set()
    assert (left_behind(backend), unfinished(journal)) == ([], [])


async def test_ending_standby_is_refused_for_a_node_not_in_standby(
    backend: SimulatedBackend, journal: Journal
) -> None:
    assert isinstance(await failure_of(carry_out(end_standby, backend, "alpha", journal)), Refused)
    assert await find_failback(Context(backend, journal), "alpha") == {}


async def test_a_standby_that_does_not_end_leaves_nothing_to_finish(backend, journal, monkeypatch):
    backend.world.execute(("crm_standby", "--node", "bravo", "--update", "on"))
    await until(lambda: in_standby(backend, "bravo") and not running_on(backend, "bravo"), "empty")
    monkeypatch.setitem(commands._COMMANDS, "crm_standby", lambda *_: CommandResult(0))
    error = await failure_of(carry_out(end_standby, backend, "bravo", journal))
    assert "still in standby" in str(error) and unfinished(journal) == []


async def cut_short_when(
    backend: SimulatedBackend, journal: Journal, way: EvacuationWay, stage: Stage, vm: str
) -> None:
    """Evacuate charlie up to such a report, and let go."""
    await cut_short(at(stage, vm), evacuate, backend, "charlie", way, journal)


async def test_evacuation_interrupted_before_standby_is_cleaned_up(
    backend: SimulatedBackend, journal: Journal
) -> None:
    calm_guests(backend)
    await cut_short_when(backend, journal, VM_BY_VM, Stage.FOLLOWING, "build-7")
    assert {"evacuate", "move"} <= set(unfinished(journal))
    before = boots(backend)
    said = await next_start(backend, journal)
    assert any(text.startswith("moving build-7 from charlie") for text in said)
    assert any("ended early" in text and "gitlab, files on it" in text for text in said)
    assert place(backend, "build-7") != "charlie" and place(backend, "files") == "charlie"
    assert (rebooted(backend, before), left_behind(backend), unfinished(journal)) == (set(), [], [])


@BOTH
async def test_evacuation_interrupted_in_standby_is_finished(
    backend: SimulatedBackend, journal: Journal, way: EvacuationWay
) -> None:
    patient(backend)
    point = (Stage.FOLLOWING, "files") if way is STANDBY else (Stage.CLEARING, "")
    await cut_short_when(backend, journal, way, *point)
    said = await next_start(backend, journal)
    assert "charlie is in standby and empty: 4 VMs moved live" in said
    assert running_on(backend, "charlie") == set() and in_standby(backend, "charlie")
    assert (left_behind(backend), unfinished(journal)) == ([], [])


async def test_evacuation_interrupted_before_any_move_reports_that(
    backend: SimulatedBackend, journal: Journal
) -> None:
    before = await configured(backend)
    await cut_short_when(backend, journal, STANDBY, Stage.MOVING, "")
    said = await next_start(backend, journal)
    assert "no VM had left charlie yet, so there is nothing to finish" in said
    assert (await configured(backend), unfinished(journal)) == (before, [])


async def test_interrupted_end_of_standby_is_resumed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    patient(backend)
    await carry_out(evacuate, backend, "charlie", STANDBY, journal)
    await cut_short(at(Stage.MOVING), end_standby, backend, "charlie", journal)
    assert unfinished(journal) == ["bring back"]
    said = await next_start(backend, journal)
    assert said[0] == "taking charlie out of standby" and said[-1] == "charlie is out of standby"
    assert not in_standby(backend, "charlie") and unfinished(journal) == []


async def test_read_only_sends_nothing(tmp_path: Path) -> None:
    looking = SimulatedBackend(3, 16, 1, speed=60, scenario="calm", read_only=True)
    typed(looking, *node_commands.standby("bravo", on=True).argv)
    looking.world.advance(600)
    async with looking as backend:
        for run in (
            carry_out(evacuate, backend, "charlie", STANDBY, Journal(tmp_path)),
            carry_out(end_standby, backend, "bravo", Journal(tmp_path)),
        ):
            error = await failure_of(run)
            assert isinstance(error, Refused) and "read-only" in str(error)


async def test_no_move_is_sent_during_another_migration(
    backend: SimulatedBackend, journal: Journal
) -> None:
    before = boots(backend)

    def check(progress: Progress) -> None:
        if progress.stage in (Stage.MOVING, Stage.CLEARING):
            assert backend.cluster.migrations == ()

    await evacuate(backend, "charlie", VM_BY_VM, journal, check)
    assert rebooted(backend, before) == set()
