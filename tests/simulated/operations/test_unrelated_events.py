"""What an operation cannot have caused is a note, and the exit code follows its goal."""

from __future__ import annotations

import asyncio

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.model.change import ChangeKind
from backends.model.commands import constraint_commands, resource_commands
from backends.model.errors import WorkflowFailed
from backends.model.migration import MigrationPolicy
from backends.model.replace import replace
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Context
from backends.operations.progress import Stage
from backends.operations.workflows.change.batch import propose_changes
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.balance import propose_balance
from backends.operations.workflows.move.proposal import propose_move
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot
from backends.operations.workflows.unstandby import propose_unstandby
from support.operations.failback import propose_failback
from support.operations.scene import HookedWriter, living, place, typed
from support.workflow_helpers import confirm_and_run, failure_of


@pytest.fixture
async def context(journal):
    """db-primary, build-7 and gitlab are on charlie. Without protection, they move one by one."""
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    for guest in backend.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 64 * MiB
    async with living(backend):
        yield Context(backend, journal, policy=MigrationPolicy(protect=False))


def once(backend, condition, event):
    """Let the event happen before the first command at which the condition holds."""
    events = [event]

    async def hook(_command):
        if events and condition():
            await events.pop()(backend)
            await backend.refresh()

    backend.writer = HookedWriter(backend.writer, hook)


def at_first_write(backend, event):
    once(backend, lambda: True, event)


def stop(vm):
    async def event(backend):
        typed(backend, *resource_commands.set_meta(vm, "target-role", "Stopped").argv)

    return event


def edit(vm):
    async def event(backend):
        typed(backend, *resource_commands.set_parameter(vm, "migration_transport", "tls").argv)

    return event


def restart(vm):
    """Make the writes of `crm_resource --restart`."""

    async def event(backend):
        typed(backend, *resource_commands.set_meta(vm, "target-role", "stopped").argv)
        await asyncio.sleep(30)
        typed(backend, *resource_commands.delete_meta(vm, "target-role").argv)

    return event


def power_off(vm):
    async def event(backend):
        typed(backend, "virsh", "destroy", backend.world.guest(vm).domain)

    return event


def move(vm, node):
    async def event(backend):
        typed(backend, *constraint_commands.move(vm, node).argv)
        await asyncio.sleep(30)

    return event


def notes(reports):
    return {each.vm: each.text for each in reports if each.is_note}


async def evacuation(context):
    return await propose_evacuation(context, "charlie")


async def moves(context):
    return await propose_move(context, ["build-7", "gitlab"], "bravo")


async def restarts(context):
    cluster = context.backend.cluster
    planned = {vm: plan_change(cluster, ChangeKind.RESTART, vm) for vm in ("build-7", "gitlab")}
    return await propose_changes(context, planned)


async def rolling_reboot(context):
    return await propose_reboot(context, await plan_rolling_reboot(context.backend, ("charlie",)))


async def balance(context):
    world = context.backend.world
    world.state.hosts["charlie"].memory_bytes = 8192 * MiB
    world.guest("gitlab").memory_bytes = 4096 * MiB
    await context.backend.refresh()
    return await propose_balance(context)


async def unstandby(context):
    await confirm_and_run(await evacuation(context))
    context.backend.world.guest("gitlab").preferences = {"charlie": 10_000}
    return await propose_unstandby(context, "charlie")


@pytest.mark.parametrize(
    "propose", [evacuation, moves, restarts, rolling_reboot, balance, unstandby]
)
@pytest.mark.parametrize("event", [stop, restart, edit, power_off])
async def test_the_end_of_a_bystander_is_a_note(context, propose, event):
    proposal = await propose(context)
    at_first_write(context.backend, event("web2"))
    reports = await confirm_and_run(proposal)
    assert [each.vm for each in reports if each.is_note] == ["web2"]


async def test_a_guest_that_stops_with_a_disabled_one_is_a_note(context):
    proposal = await moves(context)
    at_first_write(context.backend, stop("api"))
    assert "it depends on api" in notes(await confirm_and_run(proposal))["cache"]


async def test_a_colleagues_move_with_a_restart_is_a_note(context):
    proposal = await moves(context)
    at_first_write(context.backend, move("legacy-erp", "bravo"))
    assert "somebody else has moved it" in notes(await confirm_and_run(proposal))["legacy-erp"]


@pytest.mark.parametrize(("node", "fails"), [("bravo", False), ("charlie", True)])
async def test_a_lost_node_fails_a_move_only_if_it_is_involved(context, node, fails):
    async def lose_node(backend):
        backend.world.kill(node)
        await asyncio.sleep(90)

    proposal = await propose_move(context, ["gitlab"], "alpha")
    once(context.backend, lambda: place(context.backend, "gitlab") == "alpha", lose_node)
    if fails:
        what = (await failure_of(confirm_and_run(proposal))).what
        assert (
            what.count("without your confirmation") == 1 and "their node charlie was lost" in what
        )
    else:
        assert "bravo was lost" in notes(await confirm_and_run(proposal))["web2"]


async def test_a_guest_that_dies_after_its_migration_stops_the_queue(context):
    backend, proposal = context.backend, await moves(context)
    once(backend, lambda: place(backend, "build-7") == "bravo", power_off("build-7"))
    assert "build-7" in (await failure_of(confirm_and_run(proposal))).what
    assert place(backend, "gitlab") == "charlie"


@pytest.mark.parametrize("event", [restart, edit])
async def test_a_colleagues_restart_does_not_excuse_later_harm(context, event):
    async def restart_twice(backend):
        await event("web2")(backend)
        await asyncio.sleep(30)
        backend.world.guest("web2").started_with = {"cause": "not visible"}
        backend.world.state.configured()

    proposal = await moves(context)
    at_first_write(context.backend, restart_twice)
    error = await failure_of(confirm_and_run(proposal))
    assert "web2 was restarted without your confirmation" in error.what


async def test_an_edit_by_the_operation_itself_is_not_put_down_to_a_colleague(context):
    async def run(_proposal, run):
        command = resource_commands.set_parameter("web2", "migration_transport", "tls")
        await run.allowing(["web2"]).change(command, Stage.PREPARING)

    error = await failure_of(confirm_and_run(replace(await moves(context), run=run)))
    assert "web2 was restarted without your confirmation" in error.what


def delete(vm):
    async def event(backend):
        await stop(vm)(backend)
        await asyncio.sleep(30)
        del backend.world.state.guests[vm]
        backend.world.state.configured()

    return event


TAKEN_AWAY = {"stop": stop("gitlab"), "delete": delete("gitlab"), "move": move("gitlab", "alpha")}
BEFALLEN = TAKEN_AWAY | {"restart": restart("gitlab"), "power off": power_off("gitlab")}


@pytest.mark.parametrize("event", BEFALLEN)
@pytest.mark.parametrize("is_at_plan", [True, False], ids=["at the plan", "in the queue"])
async def test_an_evacuation_goes_on_whatever_befalls_a_queued_vm(context, event, is_at_plan):
    proposal = await evacuation(context)
    if is_at_plan:
        await BEFALLEN[event](context.backend)
        await context.backend.refresh()
    else:
        at_first_write(context.backend, BEFALLEN[event])
    reports = await confirm_and_run(proposal)
    assert reports[-1].text.startswith("charlie is in standby and empty")


@pytest.mark.parametrize("event", TAKEN_AWAY)
async def test_a_named_vm_that_is_taken_away_fails_the_move_after_the_others(context, event):
    proposal = await propose_move(context, ["build-7", "gitlab", "web1"], "bravo")
    at_first_write(context.backend, TAKEN_AWAY[event])
    error = await failure_of(confirm_and_run(proposal))
    assert error.what.startswith("gitlab was not moved")
    assert place(context.backend, "web1") == "bravo"


@pytest.mark.parametrize("event", [stop, delete])
async def test_a_vm_that_ends_while_the_plan_is_open_does_not_hold_up_the_others(context, event):
    proposal = await moves(context)
    await event("build-7")(context.backend)
    await asyncio.sleep(30)
    assert (await failure_of(confirm_and_run(proposal))).what.startswith("build-7 was not moved")
    assert place(context.backend, "gitlab") == "bravo"


async def test_a_move_that_a_colleague_has_made_while_the_plan_was_open_counts(context):
    proposal = await moves(context)
    await confirm_and_run(await propose_move(context, ["build-7"], "bravo"))
    assert "already on bravo" in notes(await confirm_and_run(proposal))["build-7"]


async def test_a_skipped_vm_that_runs_again_gets_its_move_before_the_standby(context):
    async def start(backend):
        typed(backend, *resource_commands.delete_meta("build-7", "target-role").argv)
        await asyncio.sleep(30)

    backend = context.backend
    backend.world.guest("build-7").preferences = {"charlie": 50}
    proposal = await evacuation(context)
    reports = []
    at_first_write(backend, stop("build-7"))
    once(backend, lambda: "build-7" in notes(reports), start)
    await run_proposal(proposal, proposal.stakes.full_consent, reports.append)
    assert any(each.text.startswith("moving build-7 to") for each in reports)
    assert reports[-1].text.startswith("charlie is in standby and empty")


async def failback(context):
    await confirm_and_run(await evacuation(context))
    await confirm_and_run(await propose_unstandby(context, "charlie"))
    return await propose_failback(context, "charlie")


async def test_a_failback_does_without_a_vm_that_was_stopped(context):
    proposal = await failback(context)
    last = proposal.migrations.verdicts[-1].vms[0]
    at_first_write(context.backend, stop(last))
    assert (await confirm_and_run(proposal))[-1].text.endswith(f"moved; skipped {last}")


async def test_a_latecomer_is_followed_and_counted(context):
    proposal = await evacuation(context)
    await confirm_and_run(await propose_move(context, ["web2"], "charlie"))
    reports = await confirm_and_run(proposal)
    assert any(each.vm == "web2" and each.migration for each in reports)
    assert "web2" in notes(reports) and "4 VMs moved live" in reports[-1].text


async def test_the_last_line_has_no_outdated_summary_if_the_copy_of_a_latecomer_fails(context):
    context = Context(context.backend, context.journal)
    context.backend.world.guest("web2").memory_bytes = 4096 * MiB
    proposal = await propose_evacuation(context, "charlie", EvacuationWay.STANDBY)
    await confirm_and_run(await propose_move(context, ["web2"], "charlie"))
    context.backend.world.fail_next_migration("web2")
    line = (await failure_of(confirm_and_run(proposal))).what
    assert line.startswith(
        "charlie is online; web2 keeps running on charlie; the migration of web2"
    )
    assert "has arrived there" not in line


def back_up(backend, vm, for_s):
    guest = backend.world.guest(vm)
    guest.job = "Backup"
    asyncio.get_running_loop().call_later(for_s, setattr, guest, "job", None)


@pytest.mark.parametrize("propose", [evacuation, moves, rolling_reboot])
@pytest.mark.parametrize("is_at_plan", [True, False], ids=["at the plan", "after it"])
async def test_a_vm_with_a_backup_moves_after_the_others(context, propose, is_at_plan):
    context = Context(context.backend, context.journal)
    if is_at_plan:
        back_up(context.backend, "build-7", 90)
    proposal = await propose(context)
    assert not proposal.stakes.stopped and not proposal.migrations.expected_failures
    assert any("build-7 has to wait" in each for each in proposal.briefing.warnings) == is_at_plan
    back_up(context.backend, "build-7", 90)
    reports = await confirm_and_run(proposal)
    arrivals = [each.vm for each in reports if each.result]
    assert arrivals.index("gitlab") < arrivals.index("build-7")
    assert any("waiting up to 15" in each.text for each in reports)


@pytest.mark.parametrize("is_at_plan", [True, False], ids=["at the plan", "after it"])
async def test_a_failback_moves_a_vm_with_a_backup_last(context, is_at_plan):
    proposal = await failback(context)
    first = proposal.migrations.verdicts[0].vms[0]
    back_up(context.backend, first, 90)
    if is_at_plan:
        proposal = await propose_failback(context, "charlie")
    *others, last = [each.vm for each in await confirm_and_run(proposal) if each.result]
    assert others and last == first and place(context.backend, first) == "charlie"


async def test_the_standby_waits_for_the_backup_of_a_latecomer(context):
    proposal = await evacuation(context)
    await confirm_and_run(await propose_move(context, ["web2"], "charlie"))
    back_up(context.backend, "web2", 90)
    assert "4 VMs moved live" in (await confirm_and_run(proposal))[-1].text


async def test_a_move_waits_for_the_backup_of_a_vm_that_moves_along(context):
    proposal = await propose_move(context, ["api"], "bravo")
    back_up(context.backend, "cache", 60)
    reports = await confirm_and_run(proposal)
    assert any(each.text.startswith("cache cannot migrate while") for each in reports)
    assert place(context.backend, "cache") == "bravo"


async def test_an_endless_backup_keeps_only_its_own_vm_on_the_node(context):
    proposal = await evacuation(context)
    back_up(context.backend, "build-7", 7200)
    with pytest.raises(WorkflowFailed) as raised:
        await run_proposal(proposal, proposal.stakes.full_consent, lambda _: None)
    assert raised.value.what == (
        "charlie is not in standby and has build-7 on it; "
        "build-7 cannot migrate while a backup job is running"
    )
