"""The last writes of an operation obey the same rules as its first."""

from backends.clusters.simulated import SimulatedBackend
from backends.operations.core.proposal import Context
from backends.operations.reboot.plan import plan_rolling_reboot
from backends.operations.reboot.proposal import propose_reboot
from backends.operations.runner import run_proposal
from support.operations.scene import HookedWriter, typed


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

        monkeypatch.setattr("backends.operations.reboot.run.wait_for_libvirt", move_by_hand)
        backend.writer = HookedWriter(backend.writer, note)
        plan = await plan_rolling_reboot(backend, ["charlie"])
        proposal = await propose_reboot(context, plan)
        await run_proposal(proposal, proposal.full_consent, lambda _: None)
        assert backend.world.guest("web1").completed_job and not during_copy
