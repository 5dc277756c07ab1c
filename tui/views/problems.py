"""What is wrong now, the failures that Pacemaker remembers, and constraints of moves and bans."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from textual.content import Content

from backends.analysis.health.problems import Grade, Health, Problem, ProblemKind
from backends.model.cluster import Cluster, Failure
from backends.model.failures import OperationError
from backends.model.text import moment_text
from tui.views.base import Tab, View
from widgets.bars.tabs import Count
from widgets.base.facts import constraint_text
from widgets.base.marks import CONSTRAINT_LEFT, GRADE_MARKS, HAS_FAILED, Mark, Tone
from widgets.base.selection import Selection
from widgets.base.table import Cell, KeyedTable
from widgets.base.text import escape_control

_FAILURE = Mark(HAS_FAILED.glyph, "failure", Tone.MUTED)
_CONSTRAINT = Mark(CONSTRAINT_LEFT.glyph, "constraint", Tone.MUTED)
_Row = tuple[Mark, str, Selection]


class ProblemsView(View[KeyedTable]):
    NAME, TAB, TITLE = "problems", Tab.HEALTH, "Problems"
    ABOUT = "What is wrong now, failed operations, and constraints of moves and bans"

    def make_widget(self) -> KeyedTable:
        self._rows: dict[str, _Row] = {}
        return KeyedTable(" ", "what", lines=4)

    def draw(self, cluster: Cluster) -> None:
        errors = self.services.session_history.errors_of(cluster)
        self._rows = dict(_rows(cluster, self.services.health_monitor.assessment.health, errors))
        self.widget.show(
            {
                key: (Cell(f"{mark.glyph} {mark.word}", mark.tone), Cell(text))
                for key, (mark, text, _) in self._rows.items()
            }
        )

    def highlighted(self) -> Selection:
        row = self._rows.get(self.widget.selected_key or "")
        return row[2] if row is not None else Selection()

    def open_row(self) -> None:
        """Show the whole text, and go to what it concerns."""
        if (row := self._rows.get(self.widget.selected_key or "")) is not None:
            mark, text, chosen = row
            self.show_text(mark.word.capitalize(), Content(escape_control(text)), chosen)

    def count(self) -> Count | None:
        urgent = self.services.health_monitor.assessment.health.urgent
        return Count(len(urgent), GRADE_MARKS[urgent[0].grade].tone) if urgent else None


def _rows(
    cluster: Cluster, health: Health, errors: Mapping[Failure, OperationError | None]
) -> Iterator[tuple[str, _Row]]:
    """By keys that stay the same while a text counts down."""
    if not health.urgent:
        text = "No problem was found. Tab shows what could go wrong."
        yield "fine", (GRADE_MARKS[Grade.FINE], text, Selection())
    for problem in (*health.urgent, *filter(_is_note, health.problems)):
        key = problem.text if _is_note(problem) else problem.fault or problem.text
        text = _with_error(problem, errors)
        yield key, (GRADE_MARKS[problem.grade], text, Selection(problem.node, problem.vm))
    for failure in cluster.failures:
        key = (
            f"{moment_text(failure.at, cluster.taken_at)} {failure.task} of {failure.resource} on "
            f"{failure.node}, exit code {failure.rc}: {failure.reason or 'no reason is recorded'}"
        )
        text = error.added_to(key) if (error := errors.get(failure)) else key
        if cluster.vm(failure.resource) is not None:
            yield key, (_FAILURE, text, Selection(failure.node, failure.resource))
        else:
            yield key, (_FAILURE, text, Selection(failure.node, resource=failure.resource))
    for vm in cluster.vms:
        for constraint in vm.constraints:
            text = f"{vm.id}: {constraint_text(constraint)} ({constraint.id})"
            yield constraint.id, (_CONSTRAINT, text, Selection(vm.node, vm.id))


def _with_error(problem: Problem, errors: Mapping[Failure, OperationError | None]) -> str:
    """Its text, with the real error of the failure that it quotes."""
    for failure, error in errors.items():
        words = (failure.reason, failure.task, failure.node)
        if error and failure.resource == problem.vm and all(w and w in problem.text for w in words):
            return problem.text.replace(failure.reason, error.added_to(failure.reason), 1)
    return problem.text


def _is_note(problem: Problem) -> bool:
    """Failures and constraints have rows of their own."""
    has_row = problem.kind in (ProblemKind.FAILURE, ProblemKind.CONSTRAINT)
    return problem.grade is Grade.NOTE and not has_row
