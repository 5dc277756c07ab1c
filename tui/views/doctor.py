"""What keeps VMs from migrating live, and how to fix it."""

from __future__ import annotations

from textual import on

from backends.doctor.text import group_findings
from backends.model.cluster import Cluster
from backends.model.findings import Report, State
from tui.views.base import Tab, View
from widgets.bars.tabs import Count
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.doctor.view import DoctorView


class FindingsView(View[DoctorView]):
    NAME, TAB, TITLE = "doctor", Tab.HEALTH, "Doctor"
    ABOUT = "What prevents VMs from migrating live, and how to fix it"

    _counted: tuple[Report | None, Count | None] = (None, None)

    def make_widget(self) -> DoctorView:
        return DoctorView(self.services.clock)

    def draw(self, cluster: Cluster) -> None:
        mobilities = self.services.health_monitor.assessment.mobilities
        self.widget.show(self.services.doctor.examination, mobilities)

    def enter(self) -> None:
        super().enter()
        self.services.doctor.examine_when_old()

    def highlighted(self) -> Selection:
        return Selection(vm=self.widget.selected_vm, node=self.widget.selected_node)

    def open_row(self) -> None:
        """Show the whole finding. The widget itself opens groups and checklists."""
        self.show_text("Finding", self.widget.whole)

    @property
    def filters(self) -> tuple[str, ...]:
        return (*super().filters, *([f"VM {self.widget.vm}"] if self.widget.vm else []))

    def show_all(self) -> None:
        super().show_all()
        self.widget.vm = None

    def count(self) -> Count | None:
        """Counted once for each report, since every new state asks for it."""
        if self.services.health_monitor.assessment.health.is_at_rest:
            return None  # It would count what was stopped on purpose.
        report = self.services.doctor.report
        if report is not self._counted[0]:
            self._counted = (report, _count(report) if report is not None else None)
        return self._counted[1]

    @on(DoctorView.Wanted)
    def _examine(self) -> None:
        self.services.doctor.examine()

    @on(DoctorView.FixWanted)
    def _fix(self, event: DoctorView.FixWanted) -> None:
        self.services.fixing.propose(event.report)

    @on(DoctorView.CallOffWanted)
    def _call_off(self, event: DoctorView.CallOffWanted) -> None:
        self.services.fixing.cancel_waiting(event.waiting)

    @on(DoctorView.Useless)
    def _warn(self, event: DoctorView.Useless) -> None:
        self.services.runner.warn(event.reason)

    @on(DoctorView.ChecklistWanted)
    def _show_checklist(self, event: DoctorView.ChecklistWanted) -> None:
        self.widget.vm = event.vm
        if event.vm is None:
            self.services.runner.warn("Select a VM first, here or on the board.")


def _count(report: Report) -> Count | None:
    states = [alike[0].state for alike in group_findings(report.findings)]
    errors, warnings = states.count(State.WRONG), states.count(State.WARNING)
    return (
        Count(errors + warnings, Tone.BAD if errors else Tone.WARN) if errors or warnings else None
    )
