"""A key acts on what the operator has in sight and in mind."""

from __future__ import annotations

import asyncio

from backends.clusters.simulated import SimulatedBackend
from support.app_operator import STRIDE_S, at_the_app
from support.app_scene import confirm, tell
from tui.dialogs.content import Answer, Confirmation, plain


async def test_the_cursor_stays_on_a_node_that_is_emptied(backend, journal):
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("e")
        await confirm(operator)
        await operator.until(
            lambda: operator.board.cluster.vm("web1").node != "alpha", "moved", step_s=STRIDE_S
        )
        assert operator.main.selection.node == "alpha"


async def test_the_menu_acts_on_the_node_that_it_names(backend, journal):
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("full_stop")
        await operator.until_sees("e Evacuate   ")
        x, y = operator.at("e Evacuate")
        assert operator.lines()[y - 1][x:].split()[0] == "alpha"
        tell(operator, "crm_resource", "--move", "--resource", "web1", "--node", "bravo")
        await operator.until(
            lambda: operator.main.selection.node == "bravo" and not backend.cluster.migrations,
            "moved",
            step_s=STRIDE_S,
        )
        await operator.press("e")
        await operator.until_sees("─ Evacuate ")
        assert operator.sees("─ Evacuate alpha")


async def test_a_filter_does_not_hide_the_problem_that_is_gone_to(journal):
    async with at_the_app(SimulatedBackend(3, 12, 1, 0, "failed"), journal) as operator:
        await operator.until_sees("web1 is blocked")
        await operator.press("slash", *"vpn", "enter", "n")
        assert operator.main.selection.vm == "web1"


async def test_an_event_of_the_past_brings_its_vm_into_sight(journal):
    backend = SimulatedBackend(4, 9, 1, 0, "night")
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await operator.press("4")
        await operator.until_sees("bravo is back")
        await operator.press("up", "up", "enter")
        await operator.until_sees("THE PAST")
        board = operator.app.screen.board
        await operator.until(lambda: board.selection.node == "delta" and board.cursor_at, "seen")


async def test_enter_does_not_confirm_a_variant_that_was_just_left(backend, journal):
    answered, confirmed = asyncio.Event(), []

    async def make(variant):
        if variant:
            await answered.wait()
        answer = Answer("Go", lambda: confirmed.append(variant))
        return Confirmation((plain(f"variant {variant}"),), answer, option="other")

    async with at_the_app(backend, journal) as operator:
        operator.controller.runner.propose("Move", make)
        await operator.until_sees("o other")
        await operator.press("o", "enter")
        assert not confirmed
        answered.set()
        await operator.until_sees("variant 1")
        await operator.until(lambda: not operator.app.screen.query(".-active"), "released")
        await confirm(operator)
        await operator.until(lambda: confirmed == [1], "carried out")


async def test_a_whole_name_selects_that_vm_and_not_a_longer_one(journal):
    async with at_the_app(SimulatedBackend(4, 24, 1, 0, "calm"), journal) as operator:
        for view in "12":
            await operator.press(view, "slash", *"cache-")
            assert operator.main.selection.vm == "cache-23"
            await operator.press("backspace", "enter")
            assert operator.main.selection.vm == "cache"


async def test_the_arrow_keys_choose_from_a_list_in_a_dialog(backend, journal):
    async def make(variant):
        return Confirmation((plain(f"variant {variant}"),), option="other", lists_variants=True)

    async with at_the_app(backend, journal) as operator:
        operator.controller.runner.propose("Undo", make)
        await operator.until_sees("o other")
        await operator.press("down")
        await operator.until_sees("variant 1")


async def test_abort_finds_the_only_vm_whose_migration_failed(journal):
    async with at_the_app(SimulatedBackend(3, 12, 1, 0, "failed"), journal) as operator:
        await operator.until_sees("web1 is blocked")
        operator.board.select("vpn")
        await operator.press("a")
        await operator.until_sees("Recover web1")


async def test_the_footer_suggests_no_evacuation_of_a_dead_node(backend, journal):
    async with at_the_app(backend, journal) as operator:
        operator.board.select(None, "charlie")
        await operator.until_sees("e Evacuate")
        backend.world.kill("charlie")
        await operator.until(lambda: not operator.sees("e Evacuate"), "withdrawn")
