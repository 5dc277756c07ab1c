"""The request for a context menu, from any widget."""

from __future__ import annotations

from dataclasses import dataclass

from textual.geometry import Offset
from textual.message import Message

MENU_BUTTON = 3
"""The right mouse button, as terminals number them."""


@dataclass
class ContextMenuRequested(Message):
    """Open the menu of actions for what is selected, at this place of the screen."""

    at: Offset
