"""The keys of a move start nothing else if no VM was picked up."""

from __future__ import annotations

import pytest
from textual import events

from backends.clusters.simulated import SimulatedBackend
from support.app_operator import Operator, at_the_app
from support.app_scene import writes
from tui.views.registry import VIEWS


@pytest.fixture
def backend() -> SimulatedBackend:
    return SimulatedBackend(4, 24, 1, 0, "calm")


async def check_that_nothing_starts(operator: Operator, *keys: str) -> None:
    main = operator.main
    before = main.switcher.current_name, main.details_open, main.paused
    for key in (*keys, "enter", "enter"):
        await operator.press(key)
        assert operator.app.screen is main, key
        assert (main.switcher.current_name, main.details_open, main.paused) == before, key
    await operator.until_sees("No VM was picked up")
    assert not writes(operator)


@pytest.mark.parametrize(
    ("vm", "reason"), [(None, "Select a VM first"), ("staging", "staging is not running")]
)
async def test_on_the_board_the_reason_stays_and_no_name_acts(backend, journal, vm, reason) -> None:
    async with at_the_app(backend, journal, (80, 24)) as operator:
        operator.board.select(vm, "bravo")
        for key, name in [("m", "delta"), ("space", "Bravo"), ("m", "e"), ("m", "dwe2")]:
            await check_that_nothing_starts(operator, key, *name)
            assert operator.sees(reason)


async def test_no_name_acts_in_other_views(backend, journal) -> None:
    async with at_the_app(backend, journal) as operator:
        for view in VIEWS:
            await operator.open(view.NAME)
            await operator.press("m")
            if operator.board.dragging:
                await operator.press("escape")
            else:
                await check_that_nothing_starts(operator, *"delta")


async def test_no_name_acts_if_the_vm_leaves_the_hand_meanwhile(backend, journal) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.pick_up("web1")
        await operator.press("d")
        backend.world.execute(("crm_resource", "--move", "--resource", "web1", "--node", "bravo"))
        await operator.until(lambda: not operator.board.dragging, "taken away", step_s=1)
        await check_that_nothing_starts(operator, *"elta")


@pytest.mark.parametrize(
    ("first", "result"), [(("up",), "so nothing is moved"), (("2", "down"), " to delta")]
)
async def test_keys_that_arrive_at_once_do_the_same(backend, journal, first, result) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.press(*first)
        for key in (*"mdelta", "enter"):
            operator.app.post_message(events.Key(key, None))
        await operator.until_sees(result)


@pytest.mark.parametrize("keys", [("escape",), ("right",), ("d", "enter"), ("1",)])
async def test_afterwards_keys_act_again(backend, journal, keys) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.board.select(None, "charlie")
        await operator.press("m", *keys, "e")
        await operator.until_sees("d Details")
