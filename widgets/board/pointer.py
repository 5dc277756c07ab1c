"""Tells a mouse that is in use from one that was left lying over the board."""

from __future__ import annotations

from textual.geometry import Offset

PARKED_S = 60.0


class Pointer:
    """A terminal does not report that the mouse has left it, so time has to tell."""

    def __init__(self) -> None:
        self._position = Offset()
        self._used_at: float | None = None

    def is_in_use(self, position: Offset, now: float, *, is_waiting: bool) -> bool:
        """Return whether it has moved lately. The time spent waiting for moves does not count."""
        if position != self._position:
            self._position, self._used_at = position, now
        if self._used_at is None or now - self._used_at > PARKED_S:
            return False
        if is_waiting:
            self._used_at = now
        return True
