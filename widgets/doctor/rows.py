"""The doctor's findings as rows of a table. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from msgspec import Struct, field

from backends.doctor.advice import FRESH_S
from backends.doctor.text import group_findings, place, places
from backends.doctor.throttle import pause_after
from backends.model.findings import TROUBLE, Finding, Report, State
from backends.model.keys import own_key
from widgets.base.marks import MARKS, Mark, Tone
from widgets.base.table import Cell, Row
from widgets.base.text import cut, escape_control

WAITS = Mark("◷", "waits", Tone.BUSY)
"""A confirmed fix that is applied when its VM stops."""
MEANINGS = {
    State.WRONG: "a live migration would fail or reboot the guest, or data is at risk",
    State.UNKNOWN: "it could not be checked",
    State.WARNING: "it works, but you should know about it",
    State.OK: "nothing to do",
    State.NOT_USED: "this cluster does not use it",
}
ASK_AGAIN_S = 60.0
"""After so many seconds a report with unknown results counts as old: a node under load does not
answer everything in time, but may do so later."""
WHERE = 28
"""The width of the column in cells: a long name must not push what was seen off the screen."""


class PendingFix(Struct, frozen=True):
    """A confirmed fix that waits until its VM stops. `at`: when it was confirmed, epoch seconds."""

    key: str
    vm: str
    what: str
    commands: tuple[str, ...]
    at: float


class Examination(Struct, frozen=True):
    """The last examination of the cluster, and what has changed since the one before. Times are
    those of the screen's clock."""

    report: Report | None = None
    at: float | None = None
    running_since: float | None = None
    stale_since: float | None = None
    """When a change of the cluster's configuration was noticed."""
    failed: str = ""
    """Why the last examination failed; `report` is then from an earlier one."""
    before: float | None = None
    """When the examination took place that `new` and `gone` compare with."""
    new: frozenset[Finding] = field(default_factory=frozenset)
    gone: int = 0
    waiting: tuple[PendingFix, ...] = ()

    def is_old(self, now: float) -> bool:
        """Whether the cluster should be examined again before the report is used."""
        if self.report is None or self.at is None or self.failed:
            return True
        if self.rests_for_s(now) > 0:
            return False
        age_s = now - self.at
        if self.stale_since is not None:
            return True
        unknown = any(finding.state is State.UNKNOWN for finding in self.report.findings)
        return age_s > (ASK_AGAIN_S if unknown else FRESH_S)

    def rests_for_s(self, now: float) -> float:
        """How many seconds to wait before the next examination, given the CPU time of the
        last one."""
        if self.report is None or self.at is None:
            return 0.0
        return max(0.0, self.at + pause_after(self.report.worked_s) - now)

    @property
    def waits(self) -> frozenset[str]:
        """The commands of all waiting fixes."""
        return frozenset(command for waiting in self.waiting for command in waiting.commands)


def new_and_gone(before: Report | None, now: Report) -> tuple[frozenset[Finding], int]:
    """The problems that are new, and how many are gone."""
    if before is None:
        return frozenset(), 0
    old, new = _troubles(before), _troubles(now)
    return frozenset(new[key] for key in new.keys() - old.keys()), len(old.keys() - new.keys())


def _troubles(report: Report) -> dict[tuple[str | None, ...], Finding]:
    """The problems by a key without `seen`: that text may differ a little each time."""
    return {
        (each.topic, each.check, each.state, each.node, each.vm): each
        for each in report.findings
        if each.state in TROUBLE
    }


class Entry(Struct, frozen=True):
    """A row: one finding, or a group of similar ones."""

    key: str
    findings: tuple[Finding, ...] = ()
    folded: bool | None = None
    """`None` if the row cannot be folded."""
    inner: bool = False
    """Whether it belongs to the group above it."""
    waiting: PendingFix | None = None

    @property
    def state(self) -> State:
        return self.findings[0].state

    @property
    def vm(self) -> str | None:
        """The VM that all of it is about, if it is a single one."""
        if self.waiting is not None:
            return self.waiting.vm
        vms = {finding.vm for finding in self.findings}
        return vms.pop() if len(vms) == 1 else None

    @property
    def node(self) -> str | None:
        """The node that all of it is about, if it is a single one."""
        nodes = {finding.node for finding in self.findings}
        return nodes.pop() if len(nodes) == 1 else None

    def fixable(self, report: Report) -> bool:
        """Whether vmferry can apply a fix itself."""
        return bool(self.commands(report))

    def commands(self, report: Report) -> tuple[str, ...]:
        """The commands that vmferry would send to fix it."""
        return tuple(
            str(fix.command)
            for finding in self.findings
            if finding.state in TROUBLE and finding.vm is not None
            for fix in report.fixes(finding)
            if fix.command is not None
        )


def entries(found: Examination, vm: str | None, unfolded: frozenset[str]) -> Iterator[Entry]:
    """All rows in their order; with `vm`, the checklist of that VM."""
    for waiting in found.waiting:
        if vm in (None, waiting.vm):
            yield Entry(waiting.key, waiting=waiting)
    if found.report is None:
        return
    if vm is not None:
        checklist = sorted(found.report.affecting(vm), key=partial(_rank_in_checklist, vm))
        yield from _single(checklist, "", inner=False)
        return
    for alike in group_findings(found.report.findings):
        yield from _group(alike, unfolded)
    for state in (State.OK, State.NOT_USED):
        findings = tuple(each for each in found.report.findings if each.state is state)
        if findings:
            yield Entry(state.value, findings)


def is_about(vm: str, finding: Finding) -> bool:
    """Return whether a finding of the VM's checklist is its own, or hinders its migration."""
    return finding.vm == vm or (finding.state in TROUBLE and finding.hinders)


def _rank_in_checklist(vm: str, finding: Finding) -> tuple[int, ...]:
    """Problems come first, and among them those that are about this VM."""
    is_fine = finding.state not in TROUBLE
    is_general = not is_about(vm, finding)
    return is_fine, is_general, finding.state.rank, finding.vm != vm, finding.topic.rank


def _group(alike: tuple[Finding, ...], unfolded: frozenset[str]) -> Iterator[Entry]:
    first = alike[0]
    key = "\n".join((first.state, first.topic, first.check, first.why))
    if len(alike) == 1:
        yield Entry(key, alike)
        return
    folded = key not in unfolded
    yield Entry(key, alike, folded)
    if not folded:
        yield from _single(alike, key, inner=True)


def _single(findings: Sequence[Finding], prefix: str, *, inner: bool) -> Iterator[Entry]:
    for number, each in enumerate(findings):
        key = "\n".join((prefix, each.topic, each.check, place(each), str(number)))
        yield Entry(key, (each,), inner=inner)


def row(entry: Entry, found: Examination, *, checklist: bool, narrow: bool = False) -> Row:
    """The cells: state, key that applies a fix, what, where, what was seen. `narrow`: leave more
    room for the last."""
    if entry.waiting is not None:
        what = Cell("for its next stop", Tone.STRONG)
        return (_state(WAITS), Cell(""), what, _cut(entry.waiting.vm), Cell(entry.waiting.what))
    trouble = entry.state in TROUBLE
    if not trouble and not checklist:
        checks, do = ("checks", "do") if entry.findings[1:] else ("check", "does")
        unused = f" {do} not apply" if entry.state is State.NOT_USED else ""
        count = Cell(f"{len(entry.findings)} {checks}{unused}")
        return (_state(MARKS[entry.state]), Cell(""), count, Cell(""), _topics(entry))
    state, what = _state(MARKS[entry.state]), _check(entry.findings[0], narrow=narrow)
    if entry.inner:
        state = what = Cell("")
    return (
        state,
        _fix(entry, found),
        what,
        _cut(_where(entry), WHERE // 2 if narrow else WHERE),
        Cell(_seen(entry)),
    )


def _check(finding: Finding, *, narrow: bool) -> Cell:
    tone = Tone.STRONG if finding.state in TROUBLE else Tone.MUTED
    return Cell(finding.check if narrow else f"{finding.topic}: {finding.check}", tone)


def _cut(where: str, width: int = WHERE) -> Cell:
    return Cell(cut(escape_control(where), width))


def _state(mark: Mark) -> Cell:
    return Cell(f"{mark.glyph} {mark.word}", mark.tone)


def _fix(entry: Entry, found: Examination) -> Cell:
    own = entry.commands(found.report) if found.report is not None else ()
    if own:
        waits = found.waits.issuperset(own)
        return Cell(WAITS.glyph, WAITS.tone) if waits else Cell(own_key("f"), Tone.ACCENT)
    typed = entry.state in TROUBLE and any(finding.fixes for finding in entry.findings)
    return Cell("→" if typed else "", Tone.MUTED)


def _where(entry: Entry) -> str:
    where = places(entry.findings)
    if entry.folded is None:
        return f"  {place(entry.findings[0])}" if entry.inner else ", ".join(where)
    of_vms, of_nodes = (
        all(getattr(each, name) is None for each in entry.findings) for name in ("node", "vm")
    )
    noun = "VMs" if of_vms else "nodes" if of_nodes else "places"
    return f"{'▸' if entry.folded else '▾'} {len(where)} {noun}"


def _seen(entry: Entry) -> str:
    """What was seen. If that differs between the findings, the reason that they have in common."""
    first = entry.findings[0]
    same = all(finding.seen == first.seen for finding in entry.findings)
    return first.seen if same else first.why or f"{first.seen} …"


def _topics(entry: Entry) -> Cell:
    used = entry.state is State.OK
    words = dict.fromkeys(
        each.topic.value if used else f"{each.topic} ({each.check})" for each in entry.findings
    )
    return Cell(", ".join(words), Tone.MUTED)
