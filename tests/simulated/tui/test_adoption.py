"""Adopting and fixing on the board."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import Operator, at_the_app
from support.app_scene import confirm


async def until_done_without_alarm(operator: Operator) -> None:
    def is_done() -> bool:
        assert "✖" not in operator.lines()[0]
        return not operator.controller.runner.under_way

    await operator.until(is_done, "its end", step_s=0.3)


async def test_a_released_vm_keeps_the_cursor(journal: Journal) -> None:
    async with at_the_app(SimulatedBackend(3, 4, 1, 0, "calm"), journal) as operator:
        operator.board.select("web2")
        operator.controller.begin("release", operator.board.selection)
        await operator.until_sees("cannot be undone")
        await confirm(operator)
        await until_done_without_alarm(operator)
        await operator.until(lambda: operator.board.selection.domain == "web2", "on its dim card")


async def test_a_dim_card_is_adopted_and_keeps_the_cursor(journal: Journal) -> None:
    backend = SimulatedBackend(3, 4, 1, 0, "by-hand")
    async with at_the_app(backend, journal) as operator:
        await operator.until_sees("· wiki")
        await operator.pilot.click(offset=operator.at("· wiki"))
        await operator.press("up", "down")
        await operator.until_sees("I Adopt")
        await operator.press("I")
        await operator.until_sees("wiki keeps running on charlie")
        await confirm(operator)
        await until_done_without_alarm(operator)
        await operator.until(lambda: operator.board.selected_vm == "wiki", "a card of a VM")
        guest = backend.world.guest("wiki")
        assert (guest.host, guest.boots, guest.maintenance) == ("charlie", 1, False)


async def test_a_dim_card_says_why_it_cannot_be_moved(journal: Journal) -> None:
    async with at_the_app(SimulatedBackend(3, 4, 1, 0, "by-hand"), journal) as operator:
        await operator.until_sees("· wiki")
        await operator.drag("· wiki", "alpha")
        await operator.until_sees("wiki has no resource")
        operator.app.clear_notifications()
        await operator.until(lambda: not operator.sees("wiki has no resource"), "no notice")
        await operator.press("m")
        await operator.until_sees("wiki has no resource")


async def test_the_palette_adopts_the_selected_domain(journal: Journal) -> None:
    async with at_the_app(SimulatedBackend(3, 4, 1, 0, "by-hand"), journal) as operator:
        await operator.until_sees("· wiki")
        await operator.pilot.click(offset=operator.at("· wiki"))
        await operator.press("colon", *"adopt")
        await operator.until_sees("Adopt: wiki")
        await operator.press("enter")
        await operator.until_sees("wiki keeps running on charlie")


async def test_f_fixes_the_selected_vm(journal: Journal) -> None:
    backend = SimulatedBackend(3, 10, 1, 0, "by-hand")
    async with at_the_app(backend, journal) as operator:
        operator.board.select("legacy-erp")
        await operator.press("f")
        await operator.until_sees("migration_transport=ssh on migrate_to")
        await confirm(operator)
        await operator.until(lambda: backend.world.guest("legacy-erp").allow_migrate, "the fix")
