"""The losses that were simulated, and what becomes of each VM."""

from __future__ import annotations

from collections.abc import Iterator

from backends.audit.text import describe_costs, describe_precaution, reasons
from backends.model.audit import Audit, Fate, LossReport, VMFate
from backends.model.text import some_of, with_reason
from widgets.base.marks import Tone
from widgets.base.table import Cell, KeyedTable, Row

_TONES = {Fate.STARTED: Tone.OK, Fate.MOVED: Tone.OK, Fate.RESTARTED: Tone.WARN}


class LossTable(KeyedTable):
    """A row for each loss, then one for each VM that it concerns; the worst first."""

    def __init__(self) -> None:
        super().__init__("if it fails", " ", "VM", "runs on", "what would happen", lines=5)
        self._subjects: dict[str, tuple[str | None, str]] = {}

    def show_audit(
        self, audit: Audit | None, now: float, failure: str | None = None, *, passing: bool = True
    ) -> None:
        """Draw this; without an audit, say that there is none, and why. `passing`: with the VMs
        that would fail over."""
        rows: dict[str, Row] = {}
        self._subjects = {}
        reports = sorted(audit.reports if audit is not None else (), key=lambda r: r.is_survived)
        for report in reports:
            rows[str(report.loss)] = _of_loss(report)
            self._subjects[str(report.loss)] = None, report.loss.nodes[0]
        for report in reports:
            for vm, row in _rows(report, now):
                if not passing and row[-1].tone is Tone.OK:
                    continue
                key = f"{report.loss} {vm}"
                rows[key] = row
                self._subjects[key] = vm, report.loss.nodes[0]
        for caveat in audit.caveats if audit is not None else ():
            rows[caveat] = _row("", Tone.WARN, what=caveat)
        for doubt in audit.doubts if audit is not None else filter(None, [failure]):
            rows[doubt] = _row("", Tone.WARN, what="unknown", why=doubt)
        self.show(rows or {"": _row("", Tone.MUTED, what="not simulated yet")})

    @property
    def selected(self) -> tuple[str | None, str | None]:
        """The VM under the cursor, and the node that is lost."""
        return self._subjects.get(self.selected_key or "", (None, None))


def _of_loss(report: LossReport) -> Row:
    tone, what = Tone.OK, "all would fail over" if report.vms else "no VM is affected"
    if wrong := [each.vm for each in report.with_wrong_data]:
        tone, what = Tone.BAD, f"would start with wrong data: {some_of(wrong)}"
    elif report.down:
        tone, what = Tone.BAD, f"would stay down: {some_of([each.vm for each in report.down])}"
    elif losers := [each.vm for each in report.vms if each.loses]:
        tone, what = Tone.WARN, f"all would fail over, but {some_of(losers)} would lose state"
    elif any(each.fails_first or each.failed_start for each in report.vms):
        tone, what = Tone.WARN, "all would fail over, some after a failed start"
    return _row(
        str(report.loss), tone, f"{len(report.vms)} VM{'s' * (len(report.vms) != 1)}", what=what
    )


def _rows(report: LossReport, now: float) -> Iterator[tuple[str | None, Row]]:
    without = str(report.loss)
    for each in sorted(report.vms, key=lambda fate: (not fate.fate.is_bad, not fate.fails_first)):
        yield each.vm, _of_vm(without, each, now)


def _of_vm(without: str, fate: VMFate, now: float) -> Row:
    why = "; ".join((*reasons(fate, now), *describe_costs(fate)))
    if fate.fails_first:
        what = f"would start only after failing on {fate.target}"
        return _row(without, Tone.WARN, fate.vm, fate.node, what, why)
    if fate.fate is Fate.WRONG_DATA:
        what = f"{with_reason(fate.conditional, why)}; {describe_precaution(fate)}"
        return _row(without, Tone.BAD, fate.vm, fate.node, what)
    where = f" ({fate.target})" if fate.target is not None else ""
    what = f"{fate.fate.conditional}{where}"
    tone = _TONES.get(fate.fate, Tone.BAD)
    return _row(
        without, Tone.WARN if why and tone is Tone.OK else tone, fate.vm, fate.node, what, why
    )


def _row(
    without: str, tone: Tone, vm: str = "", node: str = "", what: str = "", why: str = ""
) -> Row:
    glyph = {Tone.OK: "✔", Tone.WARN: "⚠", Tone.BAD: "✖"}.get(tone, "")
    return (
        Cell(without),
        Cell(glyph, tone),
        Cell(vm),
        Cell(node, Tone.MUTED),
        Cell(with_reason(what, why), tone),
    )
