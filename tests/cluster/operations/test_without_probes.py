"""A cluster without probes: vmferry never clears the history of a running VM."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from backends.journal.store import Journal
from backends.model.errors import Refused
from backends.operations.supervising.rescue.mode import RescueMode
from lab import Lab
from lab.pace import held
from support.engine.acting import copied, move, moving, rescue
from support.engine.aftermath import Aftermath
from support.engine.fixtures import Connect
from support.waiting import until
from support.workflow_helpers import found


@pytest.fixture
def without_probes(settled_lab: Lab) -> Iterator[None]:
    settled_lab.run("alpha", "crm_attribute", "-n", "enable-startup-probes", "-v", "false")
    yield
    settled_lab.run("alpha", "crm_attribute", "-n", "enable-startup-probes", "-v", "true")


@pytest.mark.usefixtures("without_probes")
async def test_a_move_arrives_and_an_abort_is_refused_before_anything_is_touched(
    connect: Connect, aftermath: Aftermath, lab: Lab, journal: Journal
) -> None:
    """The second move goes to where the guest was before: that history is cleared, unprobed."""
    async with connect() as backend:
        plan = await backend.plan(["web1"], "bravo")
        assert any("enable-startup-probes is false" in risk for risk in plan.warnings)
        await move(backend, "web1", "bravo", journal)
        async with moving(backend, "web1", "alpha", journal) as task:
            with held(lab, "web1"):
                await copied(backend, "web1")
                with pytest.raises(Refused, match="enable-startup-probes is false"):
                    await rescue(backend, "web1", RescueMode.ABORT, journal)
            await task
        writes = [sent.command for sent in backend.commands.sent if sent.writes]
        assert not any("maintenance" in command for command in writes)
        await until(lambda: found(backend, "web1").node == "alpha", "it back")
    assert not list(journal.interrupted())
    aftermath.check()
