"""The views, in the order of their keys."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from tui.actions.services import Services
from tui.views.audit import AUDIT, AuditView
from tui.views.base import Tab, View
from tui.views.board import BOARD, BoardView
from tui.views.cluster import CLUSTER, ClusterView
from tui.views.commands import COMMANDS, CommandsView
from tui.views.doctor import DOCTOR, FindingsView
from tui.views.listing import LIST, ListView
from tui.views.logs import LOGS, LogsView
from tui.views.queue import QUEUE, MoveQueueView
from tui.views.resources import RESOURCES, ResourcesView
from tui.views.timeline import TIMELINE, TimelineView


class RegisteredView(NamedTuple):
    tab: Tab
    make: Callable[[Services], View]


VIEWS = (
    RegisteredView(BOARD, lambda services: BoardView(services.board, services.health_monitor)),
    RegisteredView(LIST, lambda services: ListView(services.board, services.health_monitor)),
    RegisteredView(CLUSTER, lambda services: ClusterView(services.health_monitor)),
    RegisteredView(
        TIMELINE,
        lambda services: TimelineView(
            services.session_events, services.session_history, services.health_monitor
        ),
    ),
    RegisteredView(DOCTOR, lambda services: FindingsView(services.doctor, services.health_monitor)),
    RegisteredView(COMMANDS, lambda services: CommandsView(services.runner.backend.commands)),
    RegisteredView(QUEUE, lambda services: MoveQueueView(services.queue)),
    RegisteredView(AUDIT, lambda services: AuditView(services.audits)),
    RegisteredView(LOGS, lambda services: LogsView(services.logs)),
    RegisteredView(RESOURCES, lambda services: ResourcesView(services.resource_settings)),
)
