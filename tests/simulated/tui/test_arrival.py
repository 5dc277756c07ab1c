"""A migration grows into the free lines, and its arrival is marked on the card."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.model.migration import pause_text
from support.app_operator import at_the_app
from tui.session import arrivals


def move_by_hand(backend, vm):
    target = next(n.name for n in backend.cluster.nodes if n.name != backend.cluster.vm(vm).node)
    backend.world.execute(("crm_resource", "--move", "--resource", vm, "--node", target))


async def test_panel_hides_no_card_and_the_arrival_is_marked_for_a_while(
    backend, journal, monkeypatch
):
    monkeypatch.setattr(arrivals, "SHOWN_S", 3600)
    async with at_the_app(backend, journal) as operator:
        board = operator.board

        def locate_cards():
            columns = enumerate(board.viewport.scene.columns[:3])
            return {
                card.vm.id: board.viewport.place(column, index)
                for column, content in columns
                for index, card in enumerate(content.cards)
                if not card.arriving
            }

        before, height = locate_cards(), board.size.height
        move_by_hand(backend, "web1")
        await operator.until_sees("● copy")
        await operator.until(lambda: board.size.height < height - 5, "grown", step_s=0)
        assert locate_cards() == before
        assert all(board.viewport.count_hidden(column) == (0, 0) for column in range(3))

        await operator.until_sees("s, downtime")
        result = operator.controller.health_monitor.assessment.arrivals["web1"].result
        x, y = operator.at("✔ web1", below=2)
        figures = f"{result.duration}, downtime {pause_text(result.pause_ms)}"
        assert figures in operator.lines()[y + 1][x:]

        monkeypatch.setattr(arrivals, "SHOWN_S", 0)
        await operator.until_sees("● web1", step_s=0)
        assert board.size.height == height


async def test_failed_migration_is_no_arrival(journal):
    backend = SimulatedBackend(nodes=3, vms=12, seed=1, speed=0, scenario="arrival-fails")
    async with at_the_app(backend, journal) as operator:
        monitor = operator.controller.health_monitor

        def has_ended():
            assert not monitor.assessment.arrivals
            return not backend.cluster.migrations and backend.cluster.failures

        move_by_hand(backend, "web1")
        await operator.until_sees("● copy")
        await operator.until(has_ended, "failed", step_s=3)
        assert not operator.sees("arrived")
