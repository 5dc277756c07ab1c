"""The tour plays to its end, and any key takes over."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from typing import ClassVar

import pytest

from backends.clusters.simulated import SimulatedBackend
from support.app_operator import Operator
from support.app_scene import boots, writes
from support.paths import ROOT
from tui.tour import TourApp


@asynccontextmanager
async def touring(journal, size, stop_at, rest_s=0.01):
    """A tour without pauses, but for an endless one as soon as `stop_at` is true."""

    class Hurried(TourApp):
        CSS_PATH: ClassVar = [ROOT / "tui" / path for path in TourApp.CSS_PATH]

        async def rest(self, seconds):
            await asyncio.sleep(rest_s)
            if stop_at(self):
                await asyncio.Event().wait()

    app = Hurried(SimulatedBackend(4, 24, 1, 0, "calm"), journal)
    async with app.run_test(size=size, notifications=True) as pilot:
        yield Operator(app, pilot, app.backend)


@pytest.mark.parametrize("size", [(80, 24), (132, 36)])
async def test_it_moves_a_vm_loses_a_node_and_hands_over(journal, size):
    async with touring(journal, size, lambda app: False) as operator:
        before = boots(operator)
        await operator.until(
            lambda: operator.backend.world.guest("web1").host == "charlie", "moved"
        )
        await operator.until(lambda: not operator.app.is_playing, "played")
        assert boots(operator)["web1"] == before["web1"]
        assert boots(operator)["web2"] == before["web2"] + 1
        await operator.until_sees("w Why")


async def test_it_reaches_the_plan_even_if_it_is_faster_than_the_screen(journal):
    def shows_plan(app):
        return bool(app.screen.query("#confirm:focus"))

    async with touring(journal, (80, 24), shows_plan, rest_s=0.001) as operator:
        await operator.until_sees("Move web1 to charlie")


async def test_a_key_takes_over_in_the_middle_of_the_drag_and_does_nothing_else(journal):
    def is_under_way(app):
        return app.get_default_screen().board.target not in (None, "alpha")

    async with touring(journal, (132, 36), is_under_way) as operator:
        await operator.until(lambda: is_under_way(operator.app), "dragged")
        await operator.until_sees("Any key takes over")
        await operator.press("enter")
        await operator.until_sees("m Move (or drag)")
        assert not operator.board.dragging and not writes(operator)
        await operator.press("2")
        await operator.until_sees("if moved")
