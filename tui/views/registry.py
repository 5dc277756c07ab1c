"""The views. The key of a tab opens the first of its views."""

from __future__ import annotations

from tui.views.audit import FailoverView
from tui.views.base import AnyView
from tui.views.board import BoardView
from tui.views.commands import CommandsView
from tui.views.doctor import FindingsView
from tui.views.listing import NodesView, VMsView
from tui.views.logs import LogsView
from tui.views.problems import ProblemsView
from tui.views.queue import QueueView
from tui.views.resources import ResourcesView
from tui.views.timeline import EventsView

VIEWS: tuple[type[AnyView], ...] = (
    BoardView,
    VMsView,
    NodesView,
    ResourcesView,
    QueueView,
    ProblemsView,
    FindingsView,
    FailoverView,
    EventsView,
    CommandsView,
    LogsView,
)
