"""The strip of events: a line each, so that the newest is always in sight."""

from __future__ import annotations

from textual.app import App, ComposeResult

from backends.analysis.health.events import Event
from backends.model.timeline import Severity
from support import screen_text
from widgets.bars.events import EventStrip

NOW = 1000.0
LONG = "a long text " * 20


def event(text: str) -> Event:
    return Event(NOW, "report", Severity.NEUTRAL, text)


async def test_long_events_leave_room_for_the_newest_and_one_is_shown_whole() -> None:
    class Screen(App[None]):
        def compose(self) -> ComposeResult:
            yield EventStrip()

    app = Screen()
    async with app.run_test(size=(60, 12)) as pilot:
        strip = app.query_one(EventStrip)
        strip.show([event(f"{LONG} one"), event(f"{LONG} two"), event("the newest")], NOW)
        await pilot.pause()
        assert "the newest" in screen_text.text(app)
        strip.styles.height = 8
        strip.whole = event(f"{LONG} its end")
        await pilot.pause()
        assert "its end" in screen_text.text(app)
