"""Chapters of keys and glyphs in a single widget, so that hundreds of lines open without delay."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache, lru_cache, partial
from itertools import zip_longest

from msgspec import Struct
from textual.content import Content
from textual.geometry import Size
from textual.reactive import reactive
from textual.strip import Strip
from textual.visual import Visual
from textual.widget import Widget

from widgets.base.content import styled
from widgets.base.marks import Tone
from widgets.base.text import escape_control, fit, widest, wrap

KEY_COLUMN = 14
_COLUMN = 22
_LONGEST_ALIGNED = len("Enter")
"""A longer key shifts only its own line, or the whole column would be cut off."""
_MOST_LINES = 9


class Entry(Struct, frozen=True):
    """A key or a glyph, and its meaning."""

    key: str
    words: str
    tone: Tone = Tone.ACCENT
    other_words: tuple[str, ...] = ()
    """What else it may be searched by."""

    def matches(self, parts: Sequence[str]) -> bool:
        text = " ".join((self.key, self.words, *self.other_words)).casefold()
        return all(part in text for part in parts)


class Chapter(Struct, frozen=True):
    title: str
    entries: tuple[Entry, ...]


def matching_chapters(chapters: Sequence[Chapter], search: str) -> tuple[Chapter, ...]:
    """The entries that contain every word of the search. If a chapter's title contains them, all of
    its entries are kept."""
    parts = search.casefold().split()
    shown: list[Chapter] = []
    for chapter in chapters:
        whole = all(part in chapter.title.casefold() for part in parts)
        entries = [entry for entry in chapter.entries if whole or entry.matches(parts)]
        if entries:
            shown.append(Chapter(chapter.title, tuple(entries)))
    return tuple(shown)


def lines(chapters: Sequence[Chapter], width: int) -> Iterator[Content]:
    """The headings and entries as lines. The text of an entry wraps beside its key."""
    for number, chapter in enumerate(chapters):
        if number:
            yield Content("")
        yield Content.styled(chapter.title, "bold $primary")
        for entry in chapter.entries:
            words = wrap(escape_control(entry.words), max(10, width - KEY_COLUMN - 2), _MOST_LINES)
            yield Content.assemble(
                styled(f" {fit(entry.key, KEY_COLUMN)} ", entry.tone), *words[:1]
            )
            yield from (Content(f"{'':{KEY_COLUMN + 2}}{more}") for more in words[1:])


def one_page(columns: Sequence[Sequence[Chapter]]) -> Iterator[Content]:
    """Columns of short entries side by side."""

    def cells(chapters: Sequence[Chapter]) -> Iterator[Content]:
        for chapter in chapters:
            keys = [entry.key for entry in chapter.entries]
            key_cells = widest(key for key in keys if len(key) <= _LONGEST_ALIGNED)
            yield Content.styled(chapter.title, "bold")
            for entry in chapter.entries:
                yield styled(f"{entry.key:<{key_cells}} ", entry.tone) + entry.words
            yield Content("")

    rows = list(zip_longest(*map(cells, columns), fillvalue=Content("")))
    for *first, last in rows[:-1]:
        yield Content.assemble(*(cell.truncate(_COLUMN, pad=True) for cell in first), last)


@lru_cache(maxsize=8)
def _laid_out(chapters: tuple[Chapter, ...], search: str, width: int) -> tuple[Content, ...]:
    shown = tuple(lines(matching_chapters(chapters, search), width))
    return shown or (styled("Nothing matches.", Tone.MUTED),)


class HelpText(Widget):
    """Its height follows from the lines that match the search."""

    DEFAULT_CSS = """
    HelpText { height: auto; }
    """

    search: reactive[str] = reactive("", layout=True)

    def __init__(self, page: Sequence[Content], chapters: Sequence[Chapter]) -> None:
        super().__init__()
        self._page = tuple(page)
        self.auto_links = False  # there are none, and Textual would style them for each line
        self._laid_out = cache(partial(_laid_out, tuple(chapters)))  # hashes the chapters once

    def _lines(self, width: int) -> tuple[Content, ...]:
        return self._laid_out(self.search, width) if self.search else self._page

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return len(self._lines(width))

    def render_line(self, y: int) -> Strip:
        """Render a line only when it becomes visible: most of them never do."""
        width = self.content_size.width
        laid = self._lines(width)
        if not 0 <= y < len(laid):
            return Strip.blank(width, self.rich_style)
        return Visual.to_strips(self, laid[y], width, 1, self.visual_style)[0]
