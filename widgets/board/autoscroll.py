"""Scrolls the board while VMs are dragged to its edge."""

from __future__ import annotations

from collections.abc import Callable

from textual.geometry import Offset
from textual.scroll_view import ScrollView
from textual.timer import Timer

_BELOW = 2
"""Lines of the lower edge."""
_TICK_S = 0.06


class AutoScroll:
    """Goes on scrolling while the pointer stays at the edge."""

    def __init__(self, view: ScrollView, scrolled: Callable[[], None]) -> None:
        self._view = view
        self._scrolled = scrolled
        self._way = 0
        self._timer: Timer | None = None

    @property
    def scrolling(self) -> bool:
        return self._timer is not None

    def point(self, at: Offset) -> None:
        self._way = (at.y >= self._view.size.height - _BELOW) - (at.y < 1)
        if self._way == 0:
            self.leave()
        elif self._timer is None:
            self._timer = self._view.set_interval(_TICK_S, self._scroll)

    def leave(self) -> None:
        """Stop: the pointer has left the edge, or nothing is dragged."""
        if self._timer is not None:
            self._timer.stop()
            self._timer = None

    def _scroll(self) -> None:
        self._view.scroll_relative(y=self._way, animate=False, immediate=True)
        self._scrolled()
