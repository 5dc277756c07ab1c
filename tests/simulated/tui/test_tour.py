"""The tour plays to its end, and any key takes over."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from typing import ClassVar

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.mains import Mains
from support.app_operator import Operator
from support.app_scene import boots, writes
from support.paths import ROOT
from tui.actions.why import ExplainAction
from tui.tour import Caption, TourApp


@asynccontextmanager
async def touring(journal, size, stop_at, rest_s=0.01, go_on=None):
    """A tour without pauses, which waits for `go_on` whenever `stop_at` is true."""
    go_on = go_on or asyncio.Event()

    class Hurried(TourApp):
        CSS_PATH: ClassVar = [ROOT / "tui" / path for path in TourApp.CSS_PATH]

        async def rest(self, seconds):
            await asyncio.sleep(rest_s)
            if stop_at(self):
                await go_on.wait()
                go_on.clear()

    backend = SimulatedBackend(4, 24, 1, 0, "calm")
    backend.power_switches = Mains(backend.world.state)
    app = Hurried(backend, journal)
    async with app.run_test(size=size, notifications=True) as pilot:
        yield Operator(app, pilot, app.backend)


@pytest.mark.parametrize("size", [(80, 24), (132, 36)])
async def test_it_moves_refuses_a_reboot_evacuates_and_explains_a_failure(
    journal, size, monkeypatch
):
    async def fetch_and_tell(*args):
        await fetch(*args)
        is_answered.set()

    fetch, is_answered = ExplainAction._fetch_answers, asyncio.Event()
    monkeypatch.setattr(ExplainAction, "_fetch_answers", fetch_and_tell)

    def shows_menu_or_why(app):
        said = "".join(str(caption.content) for caption in app.screen.query(Caption))
        return "What if" in said or "to see why" in said

    go_on = asyncio.Event()
    async with touring(journal, size, shows_menu_or_why, go_on=go_on) as operator:
        state, before = operator.backend.world.state, boots(operator)
        homes = {name: guest.host for name, guest in state.guests.items()}
        await operator.until(lambda: state.guests["web1"].host == "bravo", "moved", step_s=3)
        await operator.until(lambda: state.guests["api"].host != "charlie", "left", step_s=5)
        await operator.until(lambda: operator.sees("What if a node fails?"), "back", step_s=5)
        assert boots(operator) == before
        assert {name: g.host for name, g in state.guests.items()} == homes | {"web1": "bravo"}
        go_on.set()
        await operator.until_sees("to see why", step_s=5)
        assert is_answered.is_set()
        await operator.until_sees("gitlab went down with delta", step_s=5)
        go_on.set()
        await operator.until(lambda: not operator.app.is_playing, "played", step_s=5)
        assert all(node.can_host for node in operator.main.cluster.nodes)
        assert operator.controller.health_monitor.assessment.health.worst is None


async def test_it_reaches_the_plan_even_if_it_is_faster_than_the_screen(journal):
    def shows_plan(app):
        return bool(app.screen.query("#confirm:focus"))

    async with touring(journal, (80, 24), shows_plan, rest_s=0.001) as operator:
        await operator.until_sees("Move web1 to bravo")


async def test_a_key_takes_over_in_the_middle_of_the_drag_and_does_nothing_else(journal):
    def is_under_way(app):
        return app.get_default_screen().board.target not in (None, "alpha")

    async with touring(journal, (132, 36), is_under_way) as operator:
        await operator.until(lambda: is_under_way(operator.app), "dragged")
        await operator.until_sees("Press any key to take over")
        await operator.press("enter")
        await operator.until_sees("m Move (or drag)")
        assert not operator.board.dragging and not writes(operator)
        await operator.press("2")
        await operator.until_sees("if moved")
