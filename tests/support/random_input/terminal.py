"""Sends input as a terminal does. Unlike Textual's pilot, it does not wait for the app."""

from __future__ import annotations

import asyncio
import string

from textual import events
from textual.app import App
from textual.geometry import Size
from textual.keys import _character_to_key

Spot = tuple[int, int]
LEFT, RIGHT = 1, 3
_CHARACTERS = {_character_to_key(each): each for each in f"{string.punctuation} "}


def key(name: str) -> events.Key:
    if len(name) == 1:
        return events.Key(_character_to_key(name), name)
    return events.Key(name, _CHARACTERS.get(name))


def mouse(kind: type[events.MouseEvent], at: Spot, button: int = LEFT) -> events.MouseEvent:
    return kind(None, *at, 0, 0, button, False, False, False, *at)


def click(at: Spot, button: int = LEFT) -> list[events.MouseEvent]:
    return [mouse(events.MouseDown, at, button), mouse(events.MouseUp, at, button)]


def resize(width: int, height: int) -> events.Resize:
    return events.Resize(Size(width, height), Size(width, height))


def send(app: App[None], *burst: events.Event) -> None:
    for event in burst:
        if isinstance(event, events.Resize):
            app._driver._size = event.size
        app.post_message(event.set_sender(app))


async def pass_turns(turns: int) -> None:
    """Let the event loop go round. No time passes, so the app is caught in the middle of its work,
    as on a busy machine."""
    for _ in range(turns):
        await asyncio.sleep(0)
