"""The header of the doctor's view: a summary of the findings, and how old they are."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from textual.content import Content
from textual.message import Message
from textual.reactive import reactive
from textual.widget import Widget

from backends.analysis.moves.mobility import UNKNOWN, Mobility
from backends.doctor.text import total, verdict
from backends.model.findings import TROUBLE, Finding, State
from backends.model.keys import own_key
from backends.model.text import duration_text, moment_text
from widgets.base.content import styled
from widgets.base.marks import MARKS, MOBILITY_MARKS, Tone
from widgets.doctor.rows import Examination


class DoctorHead(Widget):
    """One or more lines. The age of the examination is updated every second."""

    DEFAULT_CSS = """
    DoctorHead { height: auto; padding: 0 1; }
    """

    found: reactive[Examination] = reactive(Examination(), layout=True)
    vm: reactive[str | None] = reactive(None, layout=True)
    mobility: reactive[Mobility] = reactive(UNKNOWN, layout=True)
    """How the VM can leave its node, according to the scheduler and the doctor."""

    @dataclass
    class Clicked(Message):
        """The operator asks for a new examination."""

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        super().__init__()
        self._clock = clock

    def on_mount(self) -> None:
        self._age_timer = self.set_interval(1, self.refresh, pause=True)

    def on_show(self) -> None:
        self._age_timer.resume()

    def on_hide(self) -> None:
        """Stop the timer: to refresh a hidden widget would make Textual lay out the whole screen
        again."""
        self._age_timer.pause()

    def on_resize(self) -> None:
        self.refresh(layout=True)

    def on_click(self) -> None:
        self.post_message(self.Clicked())

    def show(self, found: Examination, vm: str | None, mobility: Mobility = UNKNOWN) -> None:
        """Show this examination. With `vm`, it is the header of that VM's checklist."""
        self.found, self.vm, self.mobility = found, vm, mobility

    def render(self) -> Content:
        return Content("\n").join([*self._flowing(self._sum()), *self._more()])

    def _flowing(self, parts: Iterable[Content]) -> Iterator[Content]:
        """Put the parts side by side as long as they fit. Lines break only between parts."""
        line = Content("")
        for part in parts:
            room = self.content_size.width - line.cell_length - 2
            if line and self.content_size.width and part.cell_length > room:
                yield line
                line = Content("")
            line = Content.assemble(line, "  ", part) if line else part
        yield line

    def _sum(self) -> Iterator[Content]:
        found, vm = self.found, self.vm
        yield styled("Doctor" if vm is None else vm, Tone.STRONG)
        if found.report is not None:
            findings = found.report.findings if vm is None else found.report.affecting(vm)
            if vm is not None:
                said = verdict(findings, self.mobility)
                yield styled(said, MOBILITY_MARKS[self.mobility.kind].tone)
            yield styled(total(findings), _tone(findings) if vm is None else Tone.MUTED)
        if found.running_since is not None:
            yield styled(f"examining … {self._age(found.running_since)}", Tone.BUSY)
        elif found.at is not None:
            at = f"examined {moment_text(found.at, self._clock())}, {self._age(found.at)} ago"
            yield styled(at, Tone.MUTED)
        elif not found.failed:
            yield styled(f"not examined yet; press {own_key('r')}", Tone.MUTED)

    def _more(self) -> Iterator[Content]:
        found = self.found
        if found.failed:
            yield styled(f"✖ not examined: {found.failed}", Tone.BAD)
        if found.stale_since is not None and found.running_since is None:
            since = moment_text(found.stale_since, self._clock())
            text = f"⚠ the configuration changed at {since}; press {own_key('r')} to examine again"
            yield styled(text, Tone.WARN)
        if found.before is not None and (found.new or found.gone):
            counts = {"new": len(found.new), "resolved": found.gone}
            told = ", ".join(f"{count} {word}" for word, count in counts.items() if count)
            yield styled(f"since {moment_text(found.before, self._clock())}: {told}", Tone.ACCENT)

    def _age(self, moment: float) -> str:
        return duration_text(self._clock() - moment)


def _tone(findings: Iterable[Finding]) -> Tone:
    worst = min(findings, key=lambda each: each.state.rank, default=None)
    return MARKS[worst.state if worst and worst.state in TROUBLE else State.OK].tone
