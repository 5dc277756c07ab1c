"""Text whose long lines go on below their first word, not at the left edge."""

from __future__ import annotations

from collections.abc import Iterator

from textual.content import Content
from textual.geometry import Size
from textual.reactive import reactive
from textual.widget import Widget

from widgets.base.text import margin_of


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
    for line in content.split(allow_blank=True):
        if line.cell_length <= width or width < 2:
            yield line
            continue
        margin = margin_of(line.plain, width)
        for number, part in enumerate(line[margin:].wrap(width - margin)):
            yield Content.assemble(" " * margin if number else line[:margin], part.rstrip())
