"""An unexpected error ends the action that it interrupts, and is reported."""

from __future__ import annotations

from backends.backend import CommandResult, Writer
from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.plan import Command
from support.app_operator import at_the_app
from support.workflow_helpers import unfinished


class Broken(Writer):
    async def send(self, command: Command) -> CommandResult:
        raise RuntimeError(f"nobody thought of {command.argv[0]}")


async def test_an_act_that_ends_in_a_bug_is_not_under_way_any_more(journal: Journal) -> None:
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    backend.writer = Broken()
    async with at_the_app(backend, journal) as operator:
        node = next(n.name for n in backend.cluster.nodes if n.name != backend.cluster.vms[0].node)
        backend.world.execute(("crm_resource", "--ban", "-r", "web1", "-N", node))
        await backend.refresh()
        operator.board.select("web1")
        await operator.press("c")
        await operator.until_sees("Remove the constraints of web1")
        await operator.press("enter")
        await operator.until_sees("a bug in vmferry has interrupted this")
        assert any("at its next start" in each.message for each in operator.app._notifications)
        assert operator.controller.runner.under_way == []
    assert unfinished(journal) == ["clear"]
