"""Less is written to the terminal than Textual would write, with the same result."""

from __future__ import annotations

from collections.abc import Sequence
from io import StringIO

import pyte
import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.console import Console
from rich.segment import Segment
from rich.style import Style
from textual._compositor import ChopsUpdate, LayoutUpdate
from textual.geometry import Region
from textual.strip import Strip

from tui.terminal.diff import DiffOutput

WIDTH, LINES = 24, 3
MIXED = (
    *("on blue", "red on blue", "green on blue", "bold green on blue", "green"),
    *("reverse red on blue", "underline red on blue", "strike green on blue"),
)
STYLES = (Style(), Style(bold=True), Style(color="red"), *map(Style.parse, MIXED))
CONSOLE = Console(file=StringIO(), color_system="256", force_terminal=True)

texts = st.text("ab ▁虚", min_size=1, max_size=6)
segments = st.builds(lambda text, style: Segment(text, style), texts, st.sampled_from(STYLES))
cut_points = st.sampled_from([(WIDTH,), (10, WIDTH), (4, 10, WIDTH)])


@st.composite
def painted(draw: st.DrawFn) -> tuple[tuple[int, ...], list[list[Strip]]]:
    """How widgets cut the lines, and what they painted there."""
    ends = draw(cut_points)
    widths = [end - start for start, end in zip((0, *ends), ends, strict=False)]
    strips = [
        [Strip(draw(st.lists(segments, max_size=5))).adjust_cell_length(w) for w in widths]
        for _ in range(LINES)
    ]
    return ends, strips


def partly(ends: Sequence[int], strips: Sequence[Sequence[Strip]]) -> ChopsUpdate:
    starts = (0, *ends[:-1])
    chops = [dict(zip(starts, line, strict=True)) for line in strips]
    return ChopsUpdate(chops, [(y, 0, WIDTH) for y in range(LINES)], [list(ends)] * LINES)


def wholly(strips: Sequence[Sequence[Strip]]) -> LayoutUpdate:
    return LayoutUpdate([list(line) for line in strips], Region(0, 0, WIDTH, LINES))


@given(st.lists(st.tuples(painted(), st.booleans()), min_size=1, max_size=8))
def test_the_terminal_shows_what_textual_would_have_written(updates):
    ours, theirs = pyte.Screen(WIDTH, LINES), pyte.Screen(WIDTH, LINES)
    output = DiffOutput()
    for (ends, strips), whole in updates:
        update = wholly(strips) if whole else partly(ends, strips)
        in_full = update.render_segments(CONSOLE)
        output.shorten(update)
        for screen, text in ((ours, update.render_segments(CONSOLE)), (theirs, in_full)):
            pyte.Stream(screen).feed(text.replace("\n", "\r\n"))
        assert visible(ours) == visible(theirs)


def visible(screen):
    """The cells of a screen. A plain blank shows neither its colour nor whether it is bold."""
    cells = (screen.buffer[y][x] for y in range(LINES) for x in range(WIDTH))
    return [
        cell.bg
        if cell.data == " " and not (cell.reverse or cell.underscore or cell.strikethrough)
        else cell
        for cell in cells
    ]


def test_blanks_between_words_do_not_change_the_colour():
    red, green = Style.parse("red on blue"), Style.parse("green on blue")
    strips = [[Strip([Segment("web01", red), Segment(" ", green)] * 4)]] * LINES
    assert written(DiffOutput(), strips).count("web01 web01 web01 web01 ") == LINES


@pytest.mark.parametrize("other", ["reverse red on blue", "underline red on blue", "red on green"])
def test_a_blank_that_looks_different_has_its_own_style(other):
    red = Style.parse("red on blue")
    strips = [[Strip([Segment("web01", red), Segment(" ", Style.parse(other))] * 4)]] * LINES
    screen = pyte.Screen(WIDTH, LINES)
    pyte.Stream(screen).feed(written(DiffOutput(), strips))
    letter, blank = screen.buffer[0][4], screen.buffer[0][5]
    assert letter._replace(data=" ") != blank


def test_what_the_terminal_shows_already_is_not_written():
    output = DiffOutput()
    strips = [[Strip([Segment(" 42%  "), Segment("web01", STYLES[1]), Segment(" " * 13)])]] * LINES
    assert "web01" in written(output, strips)
    assert written(output, strips) == ""
    busier = [[Strip([Segment(" 43%  "), Segment("web01", STYLES[1]), Segment(" " * 13)])]]
    assert written(output, [*busier, *strips[1:]]) == "\x1b[1;3H3"
    restyled = [[Strip([Segment(" 43%  "), Segment("web01", STYLES[2]), Segment(" " * 13)])]]
    assert "web01" in written(output, [*restyled, *strips[1:]])


def test_a_full_update_writes_every_cell_and_does_not_repeat_the_background():
    output = DiffOutput()
    red, green = Style.parse("red on blue"), Style.parse("green on blue")
    strips = [[Strip([Segment("web1", red), Segment("web2", green)] * 3)]] * LINES
    for _ in range(2):
        update = wholly(strips)
        output.shorten(update)
        text = update.render_segments(CONSOLE)
        assert text.count("web") == 6 * LINES
        assert text.count("44m") == 1
    assert written(output, strips) == ""


def written(output, strips, ends=(WIDTH,)):
    update = partly(ends, strips)
    output.shorten(update)
    return update.render_segments(CONSOLE)


def test_a_line_that_is_cut_otherwise_is_written_in_full():
    output = DiffOutput()
    beside = Strip([Segment("details of web")], 14)
    cut = [[Strip([Segment("the board ")], 10), beside]] * LINES
    uncut = [[Strip([Segment("a board without details ")], WIDTH)]] * LINES
    assert "details" in written(output, cut, (10, WIDTH))
    assert "without" in written(output, uncut, (WIDTH,))
    assert "details" in written(output, cut, (10, WIDTH))


def _renamed(update):
    del update.chop_ends


def _emptied(update):
    update.chop_ends = []


def _of_other_types(update):
    update.chops = [list(line) for line in update.chops]


@pytest.mark.parametrize("change", [_renamed, _emptied, _of_other_types])
def test_all_is_written_where_textual_has_changed_its_updates(change):
    output = DiffOutput()
    strips = [[Strip([Segment("web01"), Segment(" " * 19)])]] * LINES
    for _ in range(2):
        update = partly((WIDTH,), strips)
        update.render_segments = lambda console: "all"
        change(update)
        output.shorten(update)
        assert update.render_segments(CONSOLE) == "all"
