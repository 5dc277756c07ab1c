"""An abort that comes after the switch-over leaves nothing behind."""

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import Phase
from backends.operations.supervising.rescue.mode import RescueMode
from support.operations.acts import rescue
from support.operations.scene import (
    HookedWriter,
    boots,
    left_behind,
    living,
    place,
    rebooted,
    typed,
)


@pytest.mark.parametrize(("vm", "ends_on"), [("web1", "bravo"), ("vpn", "alpha")])
async def test_a_vm_that_has_arrived_does_not_stay_in_maintenance(vm, ends_on, tmp_path):
    """vpn prefers alpha, so Pacemaker migrates it back."""
    backend = SimulatedBackend(speed=0, scenario="calm")
    async with living(backend):
        before, told = boots(backend), []

        async def copy_ends_first(command):
            while "domjobabort" in command.argv and backend.world.state.guests[vm].host != "bravo":
                backend.world.advance(0.25)

        backend.writer = HookedWriter(backend.writer, copy_ends_first)
        typed(backend, "crm_resource", "--move", "--resource", vm, "--node", "bravo")
        while not ((copy := backend.cluster.migration(vm)) and copy.phase is Phase.COPYING):
            await backend.advance(0.25)
        await rescue(backend, vm, RescueMode.ABORT, Journal(tmp_path), told.append)
        assert "too late" in told[-1].text and place(backend, vm) == ends_on
        assert not left_behind(backend) and not rebooted(backend, before)
