"""What actions and views can use."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from tui.actions.fixes import FixAction
from tui.actions.move import MoveAction
from tui.session.audit import AuditService
from tui.session.doctor import DoctorService
from tui.session.events import SessionEvents
from tui.session.failback import FailbackService
from tui.session.guests import GuestService
from tui.session.health import HealthMonitor
from tui.session.history import SessionHistory
from tui.session.logs import LogService, LogSubject
from tui.session.power import PowerService
from tui.session.queue import QueueService
from tui.session.reboot import RebootService
from tui.session.resources import ResourceSettingsService
from tui.session.runner import ActionRunner
from widgets.board import Board


class Services(Struct, frozen=True):
    """Each action and each view is given the services it needs, by name."""

    runner: ActionRunner
    doctor: DoctorService
    audits: AuditService
    resource_settings: ResourceSettingsService
    queue: QueueService
    reboot: RebootService
    power: PowerService
    failback: FailbackService
    moving: MoveAction
    fixing: FixAction
    session_events: SessionEvents
    session_history: SessionHistory
    health_monitor: HealthMonitor
    guests: GuestService
    board: Board
    checklist: Callable[[str], None]
    """Opens the checklist of the VM with this name."""
    logs: LogService
    open_logs: Callable[[LogSubject], None]
    """Opens the view of the logs for this."""
    clock: Callable[[], float]
