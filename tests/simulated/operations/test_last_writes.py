"""The last writes of an operation obey the same rules as its first."""

from backends.clusters.simulated import SimulatedBackend
from backends.operations.execution import run_proposal
from backends.operations.planning.proposal import Context
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot
from support.operations.acts import move
from support.operations.scene import HookedWriter, typed
from support.workflow_helpers import carry_out, failure_of


async def test_a_rolling_reboot_removes_no_mark_during_the_copy_of_a_colleague(
    journal, monkeypatch
):
    async with SimulatedBackend(3, 5, 1, speed=200, scenario="calm") as backend:
        context, during_copy = Context(backend, journal), []
        for guest in backend.world.state.guests.values():
            guest.host, guest.history, guest.apart_from = "alpha", {}, None
            backend.world.state.touch(guest)
        await backend.refresh()

        async def move_by_hand(*_):
            if not backend.cluster.node("charlie").standby:
                typed(backend, "crm_resource", "--move", "--resource", "web1", "--node", "bravo")
                backend.world.advance(2)

        async def note(command):
            during_copy.extend(command.purpose for _ in backend.world.cluster().migrations)

        monkeypatch.setattr(
            "backends.operations.workflows.reboot.run.wait_for_libvirt", move_by_hand
        )
        backend.writer = HookedWriter(backend.writer, note)
        plan = await plan_rolling_reboot(backend, ["charlie"])
        proposal = await propose_reboot(context, plan)
        await run_proposal(proposal, proposal.stakes.full_consent, lambda _: None)
        assert backend.world.guest("web1").completed_job and not during_copy


async def test_a_recovery_writes_nothing_while_a_vm_that_had_made_room_returns(journal):
    async with SimulatedBackend(3, 5, 1, speed=1, scenario="calm") as backend:
        world, during_copy = backend.world, []
        mover = world.guest("web1")
        other = next(each for each in world.state.guests.values() if each.host != mover.host)
        home, other.allow_migrate, other.colocated_with = other.host, True, None
        other.apart_from, other.preferences = mover.id, {home: 500}
        mover.after = (other.id,)  # so the other one has its turn first
        await backend.refresh()

        async def note(command):
            if mover.maintenance and other.activity and other.activity.copy and other.host != home:
                during_copy.append(command.purpose)

        backend.writer = HookedWriter(backend.writer, note)
        world.fail_next_migration(mover.id)
        await failure_of(carry_out(move, backend, mover.id, home, journal))
        assert other.completed_job and other.host == home and not during_copy
