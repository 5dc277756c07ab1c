"""Textual's content for widgets made of text: tones as styles, and hanging indents."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from textual.content import Content
from textual.geometry import Size
from textual.reactive import reactive
from textual.widget import Widget

from widgets.base.marks import Mark, Tone
from widgets.base.text import escape_control, margin_of

MUTED = "$foreground 76%"
"""Secondary text. Textual's own `$text-muted` is `auto`, which content does not resolve."""

STYLES = {
    Tone.TEXT: "$foreground",
    Tone.STRONG: "bold",
    Tone.MUTED: MUTED,
    Tone.FAINT: "$foreground 35%",
    Tone.ACCENT: "$primary",
    Tone.OK: "$success",
    Tone.BUSY: "$primary",
    Tone.MOVING: "$accent",
    Tone.TREND: "$primary 70%",
    Tone.WARN: "$warning",
    Tone.BAD: "$error",
}


def styled(text: str, tone: Tone = Tone.TEXT) -> Content:
    """Text shown literally, wherever it comes from."""
    return Content.styled(escape_control(text), STYLES[tone])


def marked(mark: Mark) -> Content:
    """Glyph and word of a state."""
    return styled(f"{mark.glyph} {mark.word}", mark.tone)


def heading(text: str) -> tuple[Content, Content]:
    """An empty line and a heading."""
    return Content(""), Content.styled(text, "bold $primary")


class IndentedText(Widget):
    DEFAULT_CSS = "IndentedText { height: auto; }"

    content: reactive[Content] = reactive(Content(""), layout=True)

    def __init__(self, content: Content) -> None:
        super().__init__()
        self.set_reactive(IndentedText.content, content)

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return sum(1 for _ in _wrapped(self.content, width))

    def render(self) -> Content:
        return Content("\n").join(_wrapped(self.content, self.size.width))


def _wrapped(content: Content, width: int) -> Iterator[Content]:
    return wrap_lines(content.split(allow_blank=True), width)


def wrap_lines(lines: Iterable[Content], width: int) -> Iterator[Content]:
    """Further lines begin below the first word."""
    for line in lines:
        if line.cell_length <= width or width < 2:
            yield line
            continue
        margin = margin_of(line.plain, width)
        for number, part in enumerate(line[margin:].wrap(width - margin)):
            yield Content.assemble(" " * margin if number else line[:margin], part.rstrip())
