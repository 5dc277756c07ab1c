"""The losses that were simulated, and what becomes of each VM."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.node_loss_text import reasons
from backends.model.node_loss import Audit, Fate, LossReport, VMFate
from widgets.state_marks import Tone
from widgets.table import Cell, KeyedTable, Row

_TONES = {Fate.STARTED: Tone.OK, Fate.MOVED: Tone.OK, Fate.RESTARTED: Tone.WARN}


class LossTable(KeyedTable):
    """A row for each VM that a loss concerns; the worst first."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002
        super().__init__("if lost", " ", "VM", "runs on", "what would happen", "why", id=id)
        self._subjects: dict[str, tuple[str | None, str]] = {}

    def show_audit(self, audit: Audit | None, now: float, failure: str | None = None) -> None:
        """Draw this; without an audit, say that there is none, and why."""
        rows: dict[str, Row] = {}
        self._subjects = {}
        for report in audit.reports if audit is not None else ():
            for vm, row in _rows(report, now):
                key = f"{report.loss} {vm}"
                rows[key] = row
                self._subjects[key] = vm, report.loss.nodes[0]
        for doubt in audit.doubts if audit is not None else filter(None, [failure]):
            rows[doubt] = _row("", Tone.WARN, what="not known", why=doubt)
        self.show(rows or {"": _row("", Tone.MUTED, what="not simulated yet")})

    @property
    def selected(self) -> tuple[str | None, str | None]:
        """The VM under the cursor, and the node that is lost."""
        return self._subjects.get(self.selected_key or "", (None, None))


def _rows(report: LossReport, now: float) -> Iterator[tuple[str | None, Row]]:
    without = str(report.loss)
    if not report.vms:
        yield None, _row(without, Tone.OK, what="no VM is affected")
    for each in sorted(report.vms, key=lambda fate: (not fate.fate.is_bad, not fate.fails_first)):
        yield each.vm, _of_vm(without, each, now)


def _of_vm(without: str, fate: VMFate, now: float) -> Row:
    why = "; ".join(reasons(fate, now))
    if fate.fails_first:
        what = f"starts only after failing on {fate.target}"
        return _row(without, Tone.WARN, fate.vm, fate.node, what, why)
    where = f": {fate.target}" if fate.target is not None else ""
    what = f"{fate.fate.value}{where}"
    return _row(without, _TONES.get(fate.fate, Tone.BAD), fate.vm, fate.node, what, why)


def _row(
    without: str, tone: Tone, vm: str = "", node: str = "", what: str = "", why: str = ""
) -> Row:
    glyph = {Tone.OK: "✔", Tone.WARN: "⚠", Tone.BAD: "✖"}.get(tone, "")
    return (
        Cell(without),
        Cell(glyph, tone),
        Cell(vm),
        Cell(node, Tone.MUTED),
        Cell(what, tone),
        Cell(why, Tone.MUTED),
    )
