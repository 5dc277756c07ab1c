"""A long text of which a few lines change each second."""

from __future__ import annotations

from collections.abc import Sequence

from textual.content import Content
from textual.geometry import Region, Size
from textual.strip import Strip
from textual.visual import Visual
from textual.widget import Widget

from widgets.base.content import wrap_lines


class ChangingText(Widget):
    """Only lines that differ are drawn again. `Static` would lay the whole screen out."""

    DEFAULT_CSS = "ChangingText { height: auto; }"

    def __init__(self) -> None:
        super().__init__()
        self.auto_links = False  # there are none, and Textual would style them for each line
        self.paragraphs: Sequence[Content] = ()
        self._lines: list[Content] = []

    def show(self, paragraphs: Sequence[Content]) -> None:
        before, width = self._lines, self.size.width
        self.paragraphs, self._lines = paragraphs, list(wrap_lines(paragraphs, width))
        if len(before) != len(self._lines):
            self.refresh(layout=True)
        for y, (old, new) in enumerate(zip(before, self._lines, strict=False)):
            if not old.is_same(new):
                self.refresh(Region(0, y, width, 1))

    def on_resize(self) -> None:
        self.show(self.paragraphs)

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return sum(1 for _ in wrap_lines(self.paragraphs, width))

    def render_line(self, y: int) -> Strip:
        line = self._lines[y] if y < len(self._lines) else Content("")
        return Visual.to_strips(self, line, self.size.width, 1, self.visual_style, pad=True)[0]
