"""Delivers keys that come faster than they act: typed ahead on a slow line, or pasted.

Textual gives a key to the widget that has the focus when it arrives, before earlier keys have
acted. A key after that of a view or of the filter would go to the previous widget: `3 ↓` would move
the board's cursor, `/web1` would lose its letters. Here a key waits until the one before it has
acted. It never leaves the screen on which it was typed: nobody confirms a dialog that was not there
to be read. Only letters that follow the key of a search are looked for there, and Esc always
arrives.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any, Protocol, runtime_checkable

from textual import events
from textual.app import App
from textual.dom import DOMNode
from textual.message import Message
from textual.screen import Screen

PATIENCE_S = 0.5
"""How long a key may hold up the next one, if it has closed its dialog or opened one."""
_MOST_WAITS = 10
"""So many times as long otherwise: on a busy machine, keys must stay in order, too."""


class Acted(Message):
    """Follows a key on its way: where it arrives, the key has acted."""

    def __init__(self, key: events.Key) -> None:
        super().__init__()
        self.key = key


@runtime_checkable
class WithholdsKeys(Protocol):
    """A screen that sees each key before its widgets and bindings do."""

    def withholds(self, key: events.Key) -> bool:
        """Return whether the key must not act."""


class TypedAhead:
    """Keys that have not acted yet, the first of them on its way.

    `pass_on` gives a key to the widget with the focus, and returns that widget. `searches`: screens
    on which letters do nothing but search.
    """

    def __init__(
        self,
        app: App[None],
        pass_on: Callable[[events.Key], Awaitable[DOMNode]],
        searches: tuple[type[Screen[Any]], ...] = (),
    ) -> None:
        self._app = app
        self._pass_on = pass_on
        self._searches = searches
        self._keys: deque[tuple[events.Key, Screen[object]]] = deque()
        """With the screen on which each was typed."""
        self._receiver: DOMNode | None = None
        """The widget that got the first key, until `Acted` has come back from it."""

    async def take(self, key: events.Key) -> None:
        """Deliver a key when its turn comes."""
        self._keys.append((key, self._app.screen))
        if len(self._keys) == 1:
            await self._pass_first_on()

    def acted(self, key: events.Key) -> None:
        """The key has acted. The next one follows after what that has started, such as a focus
        change."""
        receiver, self._receiver = self._receiver, None
        has_next = len(self._keys) > 1 and len(self._app.screen_stack) == 1
        # A binding may only have posted a message, as the List's `m` does. Follow that, too.
        if has_next and receiver is not None and receiver.post_message(Acted(key)):
            return
        self._app.call_later(self._acted, key)

    async def _acted(self, key: events.Key) -> None:
        if self._keys and self._keys[0][0] is key:
            _, closed = self._keys.popleft()
            stack = self._app.screen_stack
            if key.key == "escape" and stack and closed not in stack and not stack[-1].is_modal:
                # Who closes a dialog means the screen below it with the next keys.
                self._keys = deque((k, stack[-1] if on is closed else on) for k, on in self._keys)
            while self._keys and not self._is_for_current_screen(*self._keys[0]):
                self._keys.popleft()
            if self._keys:
                await self._pass_first_on()

    def _is_for_current_screen(self, key: events.Key, typed_on: Screen[object]) -> bool:
        return any(
            typed_on is current
            or key.key == "escape"
            or (key.is_printable and isinstance(current, self._searches))
            for current in self._app.screen_stack[-1:]  # an app that ends has none
        )

    async def _pass_first_on(self) -> None:
        (key, _), screen = self._keys[0], self._app.screen
        if isinstance(screen, WithholdsKeys) and screen.withholds(key):
            self._app.call_later(self._acted, key)
            return
        receiver = await self._pass_on(key)
        self._receiver = None if screen.is_modal else receiver
        receiver.post_message(Acted(key))

        async def give_up(waits: int) -> None:
            waiting = bool(self._keys) and self._keys[0][0] is key
            on_its_way = receiver.is_attached and screen in self._app.screen_stack[-1:]
            if waiting and on_its_way and waits < _MOST_WAITS:
                self._app.set_timer(PATIENCE_S, lambda: give_up(waits + 1))
            else:
                await self._acted(key)

        self._app.set_timer(PATIENCE_S, lambda: give_up(1))
