"""The events as a table."""

from __future__ import annotations

from textual.app import App, ComposeResult

from backends.analysis.health.events import Event
from backends.model.event_kind import EventKind
from backends.model.timeline import Severity
from widgets.tables.timeline import Timeline


class TimelineApp(App[None]):
    def compose(self) -> ComposeResult:
        yield Timeline()


async def test_who_did_it_is_in_sight_at_eighty_columns() -> None:
    text = "web1 was banned from charlie (cli-ban-web1-on-charlie) (by carl with crm_resource)"
    event = Event(1000.0, EventKind.BAN, Severity.WARNING, text, "web1", "charlie")
    app = TimelineApp()
    async with app.run_test(size=(80, 24)) as pilot:
        app.query_one(Timeline).show_events([event], 0, [], 1000.0)
        await pilot.pause()
        lines = [strip.text for strip in app.screen._compositor.render_strips()]
        assert text in " ".join(" ".join(lines).split())
        await pilot.resize_terminal(120, 24)
        await pilot.pause()
        assert any(text in strip.text for strip in app.screen._compositor.render_strips())


async def test_the_cursor_stays_on_an_event_that_moves_below_another_cause():
    first, second, third = (
        Event(1000.0 + at, EventKind.MIGRATED, Severity.GOOD, f"{vm} migrated", vm, "alpha")
        for at, vm in ((0, "web1"), (1, "web2"), (1, "web2"))
    )
    app = TimelineApp()
    async with app.run_test() as pilot:
        timeline = app.query_one(Timeline)
        timeline.show_events([first, second, third], 0, [], 1000.0)
        await pilot.press("up", "up")
        assert timeline.selected_event == first
        timeline.show_events([second, first, third], 0, [], 1000.0)
        assert (timeline.selected_event, timeline.found) == (first, 3)
