"""The keys of the board."""

from __future__ import annotations

from textual import events
from textual.binding import Binding, BindingType

from widgets.base.keymap import bound_key
from widgets.board import drag

KEYS: list[BindingType] = [
    Binding("up,k", "step('UP')", "Up", show=False, id="board.up", tooltip="Select the card above"),
    Binding("down,j", "step('DOWN')", "Down", show=False, id="board.down",
            tooltip="Select the card below"),
    Binding("left,h", "step('LEFT')", "Left", show=False, id="board.left",
            tooltip="Go left; while moving a VM, choose the target with the arrows or by name"),
    Binding("right,l", "step('RIGHT')", "Right", show=False, id="board.right",
            tooltip="Go right, or from a node's row to its VMs"),
    Binding("pageup", "page('UP')", "Page up", show=False, id="board.page_up",
            tooltip="One page up"),
    Binding("pagedown", "page('DOWN')", "Page down", show=False, id="board.page_down",
            tooltip="One page down"),
    Binding("home", "to_end(0)", "First", show=False, id="board.first",
            tooltip="Select the first VM of the node"),
    Binding("end", "to_end(1)", "Last", show=False, id="board.last",
            tooltip="Select the last VM of the node"),
    Binding("m,space", "pick_up", "Move (or drag)", id="board.pick_up",
            tooltip="Move the selected or the marked VMs to another node"),
    Binding("enter", "confirm", "Details", id="board.details",
            tooltip="Show the details; while moving a VM, choose this target"),
    Binding("x,shift+space", "mark", "Mark", id="board.mark",
            tooltip="Mark the VM; marked VMs move, stop or start together"),
    Binding("ctrl+a", "mark_all", "Mark all", show=False, id="board.mark_all",
            tooltip="Mark all VMs that the filter shows, or unmark them"),
    Binding("d", "dense", "Density", show=False, id="board.detail",
            tooltip="Switch between one and two lines per VM"),
    Binding("tab", "targets", "Targets", show=False, id="board.targets",
            tooltip="While moving a VM, show or hide the list of targets, best first"),
    Binding("escape", "put_back", "Back", show=False, id="board.put_back",
            tooltip="Cancel the drag, or remove all marks"),
]  # fmt: skip

_ACTIONS = {binding.key: binding.action for binding in Binding.make_bindings(KEYS)}
"""By key. Textual's `active_bindings` would check every action of the screen for each key."""


def find_action(key: str) -> str | None:
    """Find what a pressed key does on the board."""
    return next((action for default, action in _ACTIONS.items() if bound_key(default) == key), None)


def typed_in(event: events.Key) -> str | None:
    """What a key adds to or removes from a typed node name."""
    if event.key == "backspace":
        return drag.ERASE
    return event.character if event.is_printable and event.character != " " else None


def possible(action: str, *, dragging: bool) -> bool:
    """Whether a key does anything now."""
    if action in ("page", "to_end", "mark", "mark_all", "dense"):
        return not dragging
    return dragging if action == "targets" else True
