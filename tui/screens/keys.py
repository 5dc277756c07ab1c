"""The keys of the screen of a connected cluster, and which of them the last line shows."""

from __future__ import annotations

from textual.binding import Binding
from textual.screen import Screen

from backends.model.cluster import Cluster
from tui.actions.registry import ACTIONS, SPECS
from tui.screens.controller import Controller
from tui.views.base import Tab
from tui.views.registry import VIEWS
from widgets.bars.keys import Key
from widgets.base.selection import Selection


def _binding(tab: Tab) -> Binding:
    pages = [view for view in VIEWS if tab is view.TAB]
    about = ", ".join(page.TITLE for page in pages) if pages[1:] else pages[0].ABOUT
    action = f"view('{pages[0].NAME}')"
    return Binding(tab.value, action, tab.title, id=f"tab.{tab.name}", show=False, tooltip=about)


KEYS: tuple[Binding, ...] = (
    Binding("slash", "filter", "Filter", key_display="/", id="filter",
            tooltip="Show only what matches, in this view"),
    Binding("i", "details", "Details", id="details", show=False,
            tooltip="Open or close the details of what is selected"),
    Binding("J", "scroll_details(3)", "Details down", id="details.down", show=False,
            tooltip="Scroll the details down"),
    Binding("K", "scroll_details(-3)", "Details up", id="details.up", show=False,
            tooltip="Scroll the details up"),
    *map(_binding, Tab),
    Binding("tab", "page(1)", "Next page", id="page.next", tooltip="The next page of this tab"),
    Binding("shift+tab", "page(-1)", "Previous page", id="page.before", show=False,
            tooltip="The previous page of this tab"),
    Binding("t", "view('queue')", "Queue", id="queue", show=False,
            tooltip="The queue of moves: reorder it, or take moves out"),
    Binding("z", "stop_queue", "Stop queue", id="queue.stop", show=False,
            tooltip="Cancel the rest of the queue; running moves finish"),
    Binding("Z", "pause_queue", "Pause queue", id="queue.pause", show=False,
            tooltip="Pause or resume the queue; running moves continue"),
    *(action.spec.binding() for action in ACTIONS if action.spec.key),
    Binding("n", "problem(1)", "Problem", id="problem.next",
            tooltip="Go to the next problem, the most serious first"),
    Binding("N", "problem(-1)", "Problem", id="problem.before", show=False,
            tooltip="Go to the previous problem"),
    Binding("A", "acknowledge", "Seen", id="acknowledge", show=False,
            tooltip="Mark all events as read, and remove the REBOOTED marks"),
    Binding("full_stop", "menu", "Menu", key_display=".", id="menu", show=False,
            tooltip="Actions for the selection, and why others cannot be used"),
    Binding("left_square_bracket", "app.step_history(-1)", "Earlier", key_display="[",
            id="past.earlier", show=False,
            tooltip="Back into the past: the board before the last change"),
    Binding("right_square_bracket", "app.step_history(1)", "Later", key_display="]",
            id="past.later", show=False,
            tooltip="Forward again: the board after the next change"),
    Binding("left_curly_bracket", "app.incident(-1)", "Earlier incident", key_display="{",
            id="past.incident.earlier", show=False,
            tooltip="Back into the past: the board at the previous incident"),
    Binding("right_curly_bracket", "app.incident(1)", "Later incident", key_display="}",
            id="past.incident.later", show=False,
            tooltip="Forward again: the board at the next incident"),
    Binding("escape", "unfilter", "All", id="unfilter", show=False,
            tooltip="Close a notice, remove the filter, close the details, return from the past"),
    Binding("p", "pause", "Pause", id="pause", show=False,
            tooltip="Pause the display, or resume it"),
    Binding("r", "refresh", "Refresh", id="refresh", show=False,
            tooltip="Read the cluster again now"),
)  # fmt: skip


_TO_MOVE = frozenset({"mark", "pick_up"})
"""Keys of views that begin a move."""


def offered(
    screen: Screen[None], controller: Controller, cluster: Cluster, chosen: Selection
) -> tuple[Key, ...]:
    """The keys that do something with the selection. The others work too, and say why they do
    nothing."""

    past = cluster.history_position is not None

    def label(binding: Binding) -> str | None:
        name = (binding.id or "").rpartition(".")[2]
        if past and (name in _TO_MOVE or (name in SPECS and SPECS[name].changes)):
            return None
        if binding.id not in SPECS:
            return binding.description
        return controller.label(binding.id, cluster, chosen)

    shown: dict[str, Binding] = {}
    for active in screen.active_bindings.values():
        if active.binding.show:
            shown.setdefault(active.binding.action, active.binding)
    named = [(binding, label(binding)) for binding in shown.values()]
    return tuple(
        Key(binding.key, screen.app.get_key_display(binding), name)
        for binding, name in named
        if name is not None
    )
