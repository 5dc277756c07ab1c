"""What an operation sets for a while stands in the cluster, where anybody can take it back."""

from __future__ import annotations

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs, ProblemKind
from backends.doctor.examine import examine
from backends.journal.store import Journal
from backends.model.commands import constraint_commands, op_commands, resource_commands
from backends.model.errors import Refused
from backends.model.findings import State
from backends.model.migration import MigrationPolicy
from backends.model.record import Life
from backends.operations.supervising.rescue.mode import RescueMode
from support.operations.acts import clear, move, planned_move, rescue
from support.operations.scene import calm, configured, place, typed
from support.workflow_helpers import (
    carry_out,
    confirm_and_run,
    cut_short,
    failure_of,
    found,
    is_copying,
    written,
)

MiB = 1 << 20
UNTUNED = MigrationPolicy(tune=False)


@pytest.fixture
async def backend():
    async with calm() as simulated:
        yield simulated


@pytest.fixture
def theirs(tmp_path):
    return Journal(tmp_path / "colleague")


@pytest.fixture
async def before(backend):
    """web2 is ordered after web1."""
    backend.world.guest("web2").after = ("web1",)
    backend.world.state.touch(backend.world.guest("web2"))
    await backend.refresh()
    return await configured(backend)


async def abandon(backend, journal):
    await cut_short(is_copying, move, backend, "web1", "bravo", journal)
    await backend.advance(300)


def abandoned(backend):
    problems = judge_health(backend.cluster, HealthInputs()).urgent
    return [each for each in problems if each.kind is ProblemKind.ABANDONED]


async def test_a_routine_move_writes_twice_and_is_no_problem_meanwhile(backend, journal):
    seen = []

    def look(_):
        seen.extend(each.life for each in backend.cluster.records)
        assert not abandoned(backend)

    await move(backend, "web1", "bravo", journal, look)
    assert {*seen} == {Life.RUNNING}
    assert len([each for each in written(backend) if "virsh" not in each]) == 2


async def test_an_abandoned_move_is_shown_and_a_colleague_takes_it_back(
    backend, journal, theirs, before
):
    await abandon(backend, journal)
    [problem] = abandoned(backend)
    assert "web1 has on-fail=block" in problem.text and "web2 has maintenance" in problem.text
    assert problem.steps[0].command == "vmferry clear web1"
    findings = (await examine(backend)).findings
    told = {each.check: each.state for each in findings if each.vm == "web1"}
    assert told["abandoned operation"] is told["on-fail"] is State.WARNING
    await carry_out(clear, backend, "web1", theirs)
    assert (await configured(backend), abandoned(backend)) == (before, [])


async def test_next_move_reverts_records_of_an_abandoned_move(backend, journal, theirs, before):
    await abandon(backend, journal)
    await carry_out(move, backend, "web1", "alpha", theirs)
    assert await configured(backend) == before


async def test_clear_keeps_a_setting_that_a_colleague_has_changed(backend, journal, theirs):
    await abandon(backend, journal)
    edit = '<primitive id="web1"><operations><op id="web1-migrate_to" on-fail="stop"/></operations>'
    typed(backend, *op_commands.SET_OPERATION, f"{edit}</primitive>")
    await backend.refresh()
    await carry_out(clear, backend, "web1", theirs)
    vm = found(backend, "web1")
    assert (vm.migrate_to_on_fail, backend.cluster.records) == ("stop", ())
    assert vm.migrate_from_on_fail != "block"


async def test_a_ban_that_was_set_after_the_plan_is_not_lifted(backend, journal):
    proposal = await planned_move(backend, "web1", "bravo", journal)
    typed(backend, *constraint_commands.ban("web1", "bravo").argv)
    await backend.refresh()
    error = await failure_of(confirm_and_run(proposal))
    assert isinstance(error, Refused) and "cli-ban-web1-on-bravo" in str(error)
    assert (place(backend, "web1"), written(backend)) == ("alpha", [])


async def test_without_tuning_a_copy_that_cannot_arrive_is_given_up_early(backend, journal):
    guest = backend.world.guest("web1")
    guest.memory_bytes, guest.migration_speed_bytes_per_s = 60_000 * MiB, 10 * MiB
    backend.world.state.touch(guest)
    await backend.refresh()
    began = backend.world.state.now
    await failure_of(carry_out(move, backend, "web1", "bravo", journal, policy=UNTUNED))
    assert backend.world.state.now - began < guest.migrate_to_timeout_s / 2
    assert (place(backend, "web1"), guest.boots) == ("alpha", 1)
    assert not any("timeout=" in each and "before=" in each for each in written(backend))


def maintain_once_held(backend, name):
    """Let a colleague put the VM into maintenance mode as soon as vmferry holds it."""
    due = [resource_commands.set_maintenance(name)]

    def on_progress(_):
        if due and backend.world.guest(name).maintenance:
            typed(backend, *due.pop().argv)

    return on_progress


async def test_colleagues_maintenance_outlasts_the_hold_of_a_move(backend, journal, before):
    await move(backend, "web1", "bravo", journal, maintain_once_held(backend, "web2"))
    assert (found(backend, "web2").own_maintenance, backend.cluster.records) == ("true", ())


@pytest.mark.parametrize("name", ["web1", "web2"], ids=["guarded", "held"])
async def test_colleagues_maintenance_outlasts_an_abort(backend, journal, theirs, before, name):
    await cut_short(is_copying, move, backend, "web1", "bravo", journal)
    await backend.refresh()
    await rescue(backend, "web1", RescueMode.ABORT, theirs, maintain_once_held(backend, name))
    assert [vm.id for vm in backend.cluster.vms if vm.maintenance] == [name]
    assert backend.cluster.records == ()
