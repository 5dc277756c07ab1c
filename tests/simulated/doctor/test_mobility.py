"""How each VM could leave its node, with the same result wherever it is asked."""

from __future__ import annotations

import pytest

from backends.analysis.moves.mobility import MobilityKind
from backends.clusters.simulated import SCENARIOS, SimulatedBackend
from backends.doctor.examine import examine
from backends.doctor.mobility import assess_mobility
from backends.model.errors import VmferryError
from support.mobility_claims import contradictions


@pytest.mark.parametrize("scenario", SCENARIOS)
@pytest.mark.parametrize("after_s", [0, 20])
async def test_whatever_tells_of_a_vm_tells_the_same(scenario: str, after_s: int) -> None:
    async with SimulatedBackend(speed=0, scenario=scenario) as backend:
        await backend.advance(after_s)
        report = await examine(backend)
        if backend.cluster.stale_pacemaker() is not None:
            with pytest.raises(VmferryError):
                await assess_mobility(backend, report)
            return
        assert [each async for each in contradictions(backend, report)] == []


async def test_who_depends_on_what_must_stop_is_no_live_migration_whatever_its_attribute() -> None:
    async with SimulatedBackend(speed=0, scenario="calm") as backend:
        told = await assess_mobility(backend, await examine(backend))
        mail = backend.cluster.vm("mail")
        assert mail is not None
        assert mail.live_migration.possible
        assert told["mail"].kind is MobilityKind.REBOOT
        assert told["mail"].why
