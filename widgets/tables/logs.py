"""The merged log of all nodes."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from msgspec import Struct
from textual.binding import Binding, BindingType
from textual.events import Click
from textual.geometry import Size
from textual.message import Message
from textual.strip import Strip

from backends.logs.merge import FoldedLine
from backends.model.logs import Level
from backends.model.text import moment_text
from widgets.base.lines import Background, Span
from widgets.base.marks import Tone
from widgets.base.painted_list import PaintedList
from widgets.base.text import cut, escape_control, widest

_TONES = {Level.ERROR: Tone.BAD, Level.WARNING: Tone.WARN, Level.NOTICE: Tone.TEXT}
_MOST_GAPS = 3
_WIDEST_NODE = 12
_PROGRAM = 14


class LogContents(Struct, frozen=True):
    """What the view shows. `title`: which lines these are. `gaps`: what cannot be read, and why.
    `vm`: lines that name it stand out."""

    lines: Sequence[FoldedLine] = ()
    title: str = ""
    gaps: tuple[str, ...] = ()
    empty: str = ""
    """What to read where there are no lines."""
    vm: str | None = None
    near: float | None = None
    """The cursor goes to the line at this time (epoch seconds), until somebody moves it."""
    now: float = 0.0


class LogView(PaintedList):
    """Stays at the newest line as long as the cursor is there."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "step(-1)", "Up", show=False, id="log.up", tooltip="The line above"),
        Binding("down,j", "step(1)", "Down", show=False, id="log.down", tooltip="The line below"),
        Binding("pageup", "page(-1)", "Page up", show=False, id="log.page_up",
                tooltip="One page up"),
        Binding("pagedown", "page(1)", "Page down", show=False, id="log.page_down",
                tooltip="One page down"),
        Binding("home", "end(0)", "First", show=False, id="log.first", tooltip="The oldest line"),
        Binding("end", "end(-1)", "Newest", show=False, id="log.last",
                tooltip="Go to the newest line, and follow the log"),
        Binding("enter", "open", "Whole line", id="log.open",
                tooltip="Show the whole line, with the lines around it"),
        Binding("o", "change('source')", "Source", id="log.source",
                tooltip="Show only one log, such as Pacemaker's or the kernel's, or all of them"),
        Binding("d", "change('level')", "Density", id="log.detail",
                tooltip="Switch the log level between warnings, notices and everything"),
        Binding("minus", "change('period')", "Earlier", id="log.earlier", key_display="-",
                tooltip="Read four times as far back"),
        Binding("y", "copy", "Copy", show=False, id="log.copy",
                tooltip="Copy the line, through the terminal (OSC 52)"),
    ]  # fmt: skip

    class Highlighted(Message):
        """The cursor is on another line."""

    class Opened(Message):
        """Show the line under the cursor in full."""

    @dataclass
    class Changed(Message):
        """Show another `source`, `level` or `period`."""

        what: str

    @dataclass
    class Watched(Message):
        """The view is on the screen now, or no longer."""

        on: bool

    def __init__(self) -> None:
        super().__init__()
        self._shown = LogContents()
        self._cursor = -1
        self._moved = False
        """Whether somebody has moved the cursor."""
        self._widths = (12, 4)

    # What is shown

    def show(self, contents: LogContents) -> None:
        """Draw this. The cursor stays on its line, or goes to the newest if it was there."""
        before, old = self.selected, self._cursor
        self._moved &= bool(contents.lines) and contents.near == self._shown.near
        near = contents.near if not self._moved else None
        at_end = self.at_end
        top = self.scroll_offset.y
        self._shown = contents
        self._widths = (
            widest(_moment(line, contents.now) for line in contents.lines[:1]) or 12,
            min(_WIDEST_NODE, widest({line.line.node for line in contents.lines})),
        )
        last = len(contents.lines) - 1
        if near is not None:
            self._cursor = min(last, self._at(near))
        elif before is None or at_end:
            self._cursor = last
        else:
            self._cursor = min(last, self._place_of(before))
        self.virtual_size = Size(self.size.width, len(contents.lines) + self._head)
        if near is None and not at_end:  # the lines on the screen stay where they are
            self.scroll_to(y=max(0, top + self._cursor - old), animate=False, force=True)
        self._follow(centred=near is not None)
        self.refresh()

    @property
    def selected(self) -> FoldedLine | None:
        """The line under the cursor."""
        lines = self._shown.lines
        return lines[self._cursor] if 0 <= self._cursor < len(lines) else None

    @property
    def at_end(self) -> bool:
        """Whether the cursor is on the newest line, and goes on to newer ones."""
        return self._cursor >= len(self._shown.lines) - 1

    @property
    def count(self) -> int:
        """The number of lines that are shown."""
        return len(self._shown.lines)

    def around(self, count: int) -> Sequence[FoldedLine]:
        """So many lines before and after the cursor, and its own."""
        return self._shown.lines[max(0, self._cursor - count) : self._cursor + count + 1]

    def _at(self, moment: float) -> int:
        return bisect_left(self._shown.lines, moment, key=_at)

    def _place_of(self, folded: FoldedLine) -> int:
        """Where the line is now. It may have been folded into an earlier one."""
        lines, line = self._shown.lines, folded.line
        first, end = self._at(line.at), bisect_right(lines, line.at, key=_at)
        return next((place for place in range(first, end) if lines[place].line == line), first)

    # Painting

    @property
    def _head(self) -> int:
        """The number of lines above the log, which stay visible."""
        return 1 + min(_MOST_GAPS, len(self._shown.gaps))

    def render_line(self, y: int) -> Strip:
        if y == 0:
            line = self._row((f" {self._shown.title}", Tone.MUTED), ground=Background.LABEL)
        elif y < self._head:
            line = self._row((f" ⚠ {self._gap(y - 1)}", Tone.WARN))
        elif not self._shown.lines and y == self._head:
            line = self._row((f"  {self._shown.empty}", Tone.TEXT))
        else:
            at = y - self._head + self.scroll_offset.y
            known = at < len(self._shown.lines)
            ground = Background.CURSOR if known and at == self._cursor else Background.PLAIN
            spans = self._spans(self._shown.lines[at]) if known else []
            line = self._row(*spans, ground=ground)
        return Strip(line, self.size.width)

    def _gap(self, number: int) -> str:
        gaps = self._shown.gaps
        more = len(gaps) - _MOST_GAPS if number == _MOST_GAPS - 1 else 0
        return f"{gaps[number]} (and {more} more)" if more > 0 else gaps[number]

    def _spans(self, folded: FoldedLine) -> list[Span]:
        line, (time_width, node_width) = folded.line, self._widths
        program = line.program.removeprefix("pacemaker-")
        tone = _TONES.get(line.level, Tone.MUTED)
        if tone is Tone.TEXT and self._shown.vm is not None and self._shown.vm in line.vms:
            tone = Tone.STRONG
        return [
            (f" {_moment(folded, self._shown.now):>{time_width}} ", Tone.MUTED),
            (f" {_column(line.node, node_width)} ", Tone.ACCENT),
            (f" {_column(program, _PROGRAM)} ", Tone.MUTED),
            (f" {line.text}", tone),
            (folded.ending, Tone.MUTED),
        ]

    def on_show(self) -> None:
        self.post_message(self.Watched(True))

    def on_hide(self) -> None:
        self.post_message(self.Watched(False))

    def on_resize(self) -> None:
        self._follow()

    # The cursor

    def _go(self, at: int) -> None:
        at = max(0, min(at, len(self._shown.lines) - 1))
        if self._shown.lines and at != self._cursor:
            self._cursor, self._moved = at, True
            self._follow()
            self.refresh()
            self.post_message(self.Highlighted())

    def _follow(self, *, centred: bool = False) -> None:
        """Scroll so that the cursor is visible."""
        if centred:
            seen = max(1, self.size.height - self._head)
            self.scroll_to(y=max(0, self._cursor - seen // 2), animate=False, force=True)
        else:
            self._scroll_to_line(self._cursor, below=self._head)

    def action_step(self, by: int) -> None:
        self._go(self._cursor + by)

    def action_page(self, by: int) -> None:
        self._go(self._cursor + by * max(1, self.size.height - self._head - 1))

    def action_end(self, which: int) -> None:
        self._go(0 if which == 0 else len(self._shown.lines) - 1)

    def action_open(self) -> None:
        self.post_message(self.Opened())

    def action_change(self, what: str) -> None:
        self.post_message(self.Changed(what))

    def action_copy(self) -> None:
        """Copy the line by OSC 52; a terminal may refuse that silently."""
        if (folded := self.selected) is not None:
            line = folded.line
            words = (_moment(folded, self._shown.now), line.node, line.program, line.text)
            text = escape_control(" ".join(words))
            self.app.copy_to_clipboard(text)
            self.notify(text, title="Copied", markup=False)

    def on_click(self, event: Click) -> None:
        if event.y >= self._head:
            self._go(event.y - self._head + self.scroll_offset.y)


def _at(folded: FoldedLine) -> float:
    return folded.line.at


def _moment(folded: FoldedLine, now: float) -> str:
    """With milliseconds, which tell cause and effect apart."""
    return moment_text(folded.line.at, now, precise=True)


def _column(text: str, width: int) -> str:
    return cut(escape_control(text), width).ljust(width)
