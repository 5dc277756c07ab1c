"""What keeps VMs from migrating live, and how to fix it."""

from __future__ import annotations

from backends.doctor.text import group_findings
from backends.model.cluster import Cluster
from backends.model.findings import Report, State
from tui.session.doctor import DoctorService
from tui.session.health import HealthMonitor
from tui.views.base import Count, Opened, Tab, TableView
from widgets.base.marks import MARKS
from widgets.base.selection import Selection
from widgets.doctor.view import DoctorView

DOCTOR = Tab(
    "5", "doctor", "Doctor", "Doc", "What keeps VMs from migrating live, and how to fix it"
)


class FindingsView(TableView[DoctorView]):
    def __init__(self, doctor: DoctorService, health_monitor: HealthMonitor) -> None:
        super().__init__(DoctorView(doctor.clock, id=DOCTOR.name))
        self._doctor = doctor
        self._health_monitor = health_monitor
        self._counted: tuple[Report | None, tuple[Count, ...]] = (None, ())

    def draw(self, cluster: Cluster) -> None:
        self.widget.show(self._doctor.examination, self._health_monitor.assessment.mobilities)

    def enter(self) -> None:
        self.widget.focus()
        self._doctor.examine_when_old()

    def highlighted(self) -> Selection:
        return Selection(vm=self.widget.selected_vm, node=self.widget.selected_node)

    def opened(self) -> Opened:
        """The whole finding. The widget itself opens groups and checklists."""
        return Opened(title="Finding", text=self.widget.whole)

    def counts(self) -> tuple[Count, ...]:
        """Counted once for each report, since every new state asks for it."""
        report = self._doctor.report
        if report is not self._counted[0]:
            self._counted = (report, _counts(report) if report is not None else ())
        return self._counted[1]


def _counts(report: Report) -> tuple[Count, ...]:
    told = [alike[0].state for alike in group_findings(report.findings)]
    found = {state: told.count(state) for state in State}
    shown = (state for state in (State.WRONG, State.WARNING) if found[state])
    return tuple((f"{MARKS[s].glyph}{found[s]}", MARKS[s].tone) for s in shown)
