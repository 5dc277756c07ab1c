"""A job leaves bans and preferences as it found them. A move removes what stands in its way."""

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.journal.store import Journal
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.commands import constraint_commands, node_commands
from backends.model.errors import VmferryError
from backends.operations.planning.proposal import Context
from backends.operations.progress import Stage
from backends.operations.workflows.evacuation.abandoned import propose_revert
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.move.proposal import propose_move
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from support.operations.acts import clear, confirm, end_standby, evacuate, rolling_reboot, sparing
from support.operations.scene import boots, living, place, running_on, typed
from support.workflow_helpers import at, confirm_and_run, cut_short, is_copying, written

BAN = Constraint("cli-ban-web1-on-charlie", "web1", "charlie", ConstraintKind.BAN)
VM_BY_VM = EvacuationWay.VM_BY_VM


def home(vm, node="alpha", expires=None):
    return Constraint(f"cli-prefer-{vm}", vm, node, ConstraintKind.PREFER, expires)


async def add(backend, *constraints):
    for each in constraints:
        typed(backend, *constraint_commands.add_constraint(each).argv)
    await backend.refresh()


def list_constraints(backend):
    return {each for vm in backend.cluster.vms for each in vm.constraints}


def ignore(_progress):
    pass


@pytest.fixture
async def backend():
    """Four small VMs on each of three nodes, whose copies take some seconds."""
    async with living(SimulatedBackend(3, 12, 1, speed=0, scenario="calm")) as cluster:
        state = cluster.world.state
        for guest in state.guests.values():
            guest.after, guest.colocated_with, guest.apart_from = (), None, None
            guest.group, guest.companions, guest.preferences = None, (), {}
            guest.allow_migrate, guest.migration_speed_bytes_per_s = True, 40 * MiB
            guest.memory_bytes, guest.working_set_bytes = 256 * MiB, 8 * MiB
            guest.dirty_rate_bytes_per_s = MiB
            state.touch(guest)
        state.configured()
        await cluster.refresh()
        yield cluster


@pytest.fixture
async def site(backend):
    """Give each VM of alpha its home, and web1 a ban. Return these constraints."""
    await add(backend, BAN, *map(home, running_on(backend, "alpha")))
    return list_constraints(backend)


@pytest.fixture
def colleague(tmp_path):
    return Journal(tmp_path / "colleague")


async def test_evacuated_vms_come_home_by_themselves(backend, journal, site):
    before, residents = boots(backend), running_on(backend, "alpha")
    await evacuate(backend, "alpha", VM_BY_VM, journal, ignore)
    assert (list_constraints(backend), backend.cluster.records) == (site, ())
    assert place(backend, "web1") != BAN.node
    await end_standby(backend, "alpha", journal, ignore)
    assert (running_on(backend, "alpha"), boots(backend)) == (residents, before)
    assert (list_constraints(backend), backend.cluster.records) == (site, ())


async def test_vms_with_a_home_leave_in_one_write(backend, journal, site):
    residents = running_on(backend, "alpha")
    await evacuate(backend, "alpha", VM_BY_VM, journal, ignore)
    first = next(each for each in written(backend) if "cli-prefer-" in each)
    assert len(residents) > 2 and all(f"cli-prefer-{vm}" in first for vm in residents)


@pytest.mark.parametrize("expires", ["2099-01-01 00:00:00Z", "2001-01-01 00:00:00Z"])
async def test_a_preference_keeps_its_lifetime(backend, journal, expires):
    await add(backend, home("web1", expires=expires))
    await evacuate(backend, "alpha", VM_BY_VM, journal, ignore)
    assert list_constraints(backend) == {home("web1", expires=expires)}


async def test_a_preference_for_the_target_stays(backend, journal):
    backend.world.state.stickiness = 1_000_000
    await add(backend, home("web1", "bravo"))
    await evacuate(backend, "alpha", VM_BY_VM, journal, ignore)
    assert list_constraints(backend) == {home("web1", "bravo")}


@pytest.mark.parametrize("with_home", [(0,), (1,), (0, 1)], ids=["leader", "follower", "both"])
async def test_colocated_vms_with_a_home_are_evacuated(backend, journal, with_home):
    pair = sorted(running_on(backend, "alpha"))[:2]
    backend.world.guest(pair[1]).colocated_with = pair[0]
    homes, before = {home(pair[each]) for each in with_home}, boots(backend)
    await add(backend, *homes)
    await evacuate(backend, "alpha", VM_BY_VM, journal, ignore)
    assert (running_on(backend, "alpha"), boots(backend)) == (set(), before)
    assert (list_constraints(backend), backend.cluster.records) == (homes, ())


async def test_an_evacuation_lifts_no_ban_for_room(backend, journal, site):
    for host in backend.world.state.hosts.values():
        if host.name not in ("alpha", BAN.node):
            host.memory_bytes = 1 << 20
    await backend.advance(5)
    proposal = await propose_evacuation(Context(backend, journal), "alpha")
    targets = {each.vm: each.node for each in proposal.plan.moves}
    assert BAN.node in targets.values() and targets["web1"] != BAN.node


@pytest.mark.parametrize("is_newer_than_plan", [True, False])
@pytest.mark.parametrize("shut_down", [[], ["web1"]])
async def test_a_rolling_reboot_keeps_them(backend, journal, is_newer_than_plan, shut_down):
    if shut_down:
        guest = backend.world.guest("web1")
        guest.allow_migrate = False
        backend.world.state.touch(guest)
    await add(backend, *(() if is_newer_than_plan else (BAN, home("web1"))))
    planned = await plan_rolling_reboot(backend, ["alpha"], shut_down=shut_down)
    await add(backend, BAN, home("web1"))
    await rolling_reboot(backend, planned, journal, ignore)
    assert (list_constraints(backend), place(backend, "web1")) == ({BAN, home("web1")}, "alpha")


async def test_a_return_keeps_the_preference_for_a_node_in_standby(backend, journal):
    typed(backend, *node_commands.standby("charlie", on=True).argv)
    await backend.advance(300)
    await add(backend, home("web1", "charlie"))
    await rolling_reboot(backend, await plan_rolling_reboot(backend, ["alpha"]), journal, ignore)
    assert list_constraints(backend) == {home("web1", "charlie")}
    assert place(backend, "web1") == "alpha"


async def kill_evacuation(backend, journal, when):
    await cut_short(when, evacuate, backend, "alpha", VM_BY_VM, journal)
    await backend.advance(300)
    assert any(each.is_abandoned and each.displaced for each in backend.cluster.records)


async def test_a_colleague_repeats_a_killed_evacuation(backend, journal, colleague, site):
    await kill_evacuation(backend, journal, is_copying)
    await evacuate(backend, "alpha", VM_BY_VM, colleague, ignore)
    assert (list_constraints(backend), backend.cluster.records) == (site, ())


async def test_a_repeat_that_fails_leaves_the_rest_to_the_next(backend, journal, colleague, site):
    await kill_evacuation(backend, journal, is_copying)
    backend.world.fail_next_migration(min(running_on(backend, "alpha")))
    with pytest.raises(VmferryError):
        await evacuate(backend, "alpha", VM_BY_VM, colleague, ignore)
    await backend.advance(60)
    await evacuate(backend, "alpha", VM_BY_VM, journal, ignore)
    assert (list_constraints(backend), backend.cluster.records) == (site, ())


async def test_a_colleague_finishes_one_that_was_killed_in_standby(
    backend, journal, colleague, site
):
    await kill_evacuation(backend, journal, at(Stage.CLEARING))
    await confirm_and_run(await propose_revert(Context(backend, colleague), "alpha"))
    assert (list_constraints(backend), backend.cluster.records) == (site, ())


async def test_a_colleague_reboots_the_node_of_a_killed_evacuation(
    backend, journal, colleague, site
):
    residents = running_on(backend, "alpha")
    await kill_evacuation(backend, journal, is_copying)
    await rolling_reboot(backend, await plan_rolling_reboot(backend, ["alpha"]), colleague, ignore)
    assert (list_constraints(backend), backend.cluster.records) == (site, ())
    assert running_on(backend, "alpha") == residents


async def test_a_home_outlasts_a_failed_return(backend, journal, colleague, site):
    before = boots(backend)
    await evacuate(backend, "alpha", VM_BY_VM, journal, ignore)
    backend.world.fail_next_migration("web1")
    with pytest.raises(VmferryError, match="web1 keeps running on bravo"):
        await end_standby(backend, "alpha", journal, ignore)
    await backend.advance(60)
    await clear(backend, "web1", colleague, ignore)
    assert (list_constraints(backend), backend.cluster.records) == (site, ())
    assert (place(backend, "web1"), boots(backend)) == ("alpha", before)


async def test_a_colleague_completes_a_partial_evacuation(backend, journal, colleague, site):
    guest = backend.world.guest("web1")
    guest.allow_migrate = False
    backend.world.state.touch(guest)
    await backend.refresh()
    await confirm(sparing(await propose_evacuation(Context(backend, journal), "alpha")), ignore)
    assert running_on(backend, "alpha") == {"web1"}
    await backend.advance(60)
    await confirm_and_run(await propose_evacuation(Context(backend, colleague), "alpha"))
    assert (list_constraints(backend), backend.cluster.records) == (site, ())


async def test_clear_after_a_kill_removes_only_what_that_has_left(
    backend, journal, colleague, site
):
    await kill_evacuation(backend, journal, at(Stage.CLEARING))
    await clear(backend, "web1", colleague, ignore)
    assert (list_constraints(backend), backend.cluster.records) == (site, ())


async def test_a_move_names_and_removes_only_what_is_in_its_way(backend, journal, site):
    proposal = await propose_move(Context(backend, journal), ["web1"], "bravo")
    [warning] = [each for each in proposal.briefing.warnings if "cli-" in each]
    assert "cli-prefer-web1 will be removed" in warning
    await confirm_and_run(proposal)
    assert (list_constraints(backend), place(backend, "web1")) == (site - {home("web1")}, "bravo")


async def test_a_move_that_fails_restores_the_preference(backend, journal, site):
    backend.world.fail_next_migration("web1")
    with pytest.raises(VmferryError):
        await confirm_and_run(await propose_move(Context(backend, journal), ["web1"], "bravo"))
    assert (list_constraints(backend), place(backend, "web1")) == (site, "alpha")


async def test_a_guest_that_has_arrived_is_not_sent_home_by_its_recovery(backend, journal, site):
    backend.world.fail_next_migration("web1", "migrate_from")
    with pytest.raises(VmferryError, match="reached bravo"):
        await confirm_and_run(await propose_move(Context(backend, journal), ["web1"], "bravo"))
    assert (list_constraints(backend), place(backend, "web1")) == (site - {home("web1")}, "bravo")


async def test_a_move_removes_no_preference_that_is_newer_than_its_plan(backend, journal):
    proposal = await propose_move(Context(backend, journal), ["web1"], "bravo")
    await add(backend, home("web1"))
    with pytest.raises(VmferryError, match="cli-prefer-web1"):
        await confirm_and_run(proposal)
    assert (list_constraints(backend), place(backend, "web1")) == ({home("web1")}, "alpha")


async def test_the_verdict_counts_on_a_ban_from_another_node(backend):
    backend.world.guest("web1").preferences = {BAN.node: 500}
    await add(backend, BAN, home("web1"))
    verdicts = await backend.preview(["web1"])
    assert verdicts["bravo"].returns_to is None
    assert verdicts[BAN.node].lifted == (BAN.id,)
