"""The terminal of a guest: nothing that it writes acts outside, and nothing that was readable is
lost at once."""

from __future__ import annotations

import re

import pyte
import pytest
from hypothesis import given
from hypothesis import strategies as st
from textual.events import Key

from widgets.console.keys import sent_by
from widgets.console.terminal import COLUMNS, KEPT_LINES, LINES, GuestTerminal


def test_the_last_lines_stay_when_the_screen_is_cleared_after_a_panic() -> None:
    terminal = GuestTerminal()
    for number in range(KEPT_LINES * 2):
        terminal.feed(f"line {number}\r\n".encode())
    terminal.feed(b"Kernel panic - not syncing\r\n")
    for cleared in (b"\x1b[2J\x1b[H", b"\x1bc", b"\x1b[H\x1b[J", b"\x1b[3J"):
        terminal.feed(cleared + b"GRUB\r\n")
    lines = terminal.text().splitlines()
    assert "Kernel panic - not syncing" in lines
    assert KEPT_LINES <= len(lines) <= KEPT_LINES + LINES
    assert lines[-1].strip() == "GRUB" or lines[-2].strip() == "GRUB"


@pytest.mark.parametrize(
    "sequence",
    [
        *(b"\x1b[48m", b"\x1b[1;2'G", b"\x1b]0;title\x07", b"\x1b]52;c;aGk=\x07", b"\x1b[?1049h"),
        *(b"\x1b[999999999999999999999999A", b"\x1b" * 99, b"\x9b\x9d\x00", b"\x1b[6n", b"\x07"),
        *("e\N{COMBINING ACUTE ACCENT}".encode() * 3000, b"\x1b[?3h", b"\x1b[2;5r"),
    ],
    ids=repr,
)
def test_no_sequence_leaves_the_terminal_or_stops_it(sequence: bytes) -> None:
    terminal = GuestTerminal()
    terminal.feed(sequence + b"\r\nnext line\r\n")
    strips = [terminal.strip(y, cursor=True) for y in range(terminal.height)]
    assert any("next line" in strip.text for strip in strips)
    for strip in strips:
        assert strip.text.isprintable()
        assert strip.cell_length >= COLUMNS


def test_a_sequence_that_never_ends_is_given_up() -> None:
    terminal = GuestTerminal()
    terminal.feed(b"\x1b]" + b"x" * 200_000)
    terminal.feed(b"\r\nalive\r\n")
    assert "alive" in terminal.text()


SEQUENCES = (
    *("\r\n", "\n", "\r", "\t", "\x08", "\x1b[31m", "\x1b[0m", "\x1b[4h", "\x1b[4l", "\x1b[?7l"),
    *("\x1b[?7h", "\x1b[79C", "\x1b[5;70H", "\x1b[3;9r", "\x1b[K", "\x1b[?5h", "\x1b[?3h"),
)
PIECES = st.one_of(
    st.text(st.characters(codec="ascii", exclude_categories=["C"]), max_size=200),
    st.sampled_from(SEQUENCES),
)


@given(st.lists(PIECES, max_size=30))
def test_the_screen_is_the_one_that_pyte_would_draw(pieces: list[str]) -> None:
    written = "".join(pieces).encode()
    terminal, screen = GuestTerminal(), pyte.Screen(COLUMNS, LINES)
    terminal.feed(written)
    pyte.ByteStream(screen).feed(written)
    own = terminal._screen
    assert own.display == screen.display
    assert [own.buffer[y] for y in range(LINES)] == [screen.buffer[y] for y in range(LINES)]
    assert (own.cursor.x, own.cursor.y) == (screen.cursor.x, screen.cursor.y)


class CountingTerminal(GuestTerminal):
    """Notes how much it interprets at once."""

    def __init__(self) -> None:
        super().__init__()
        self.parts: list[int] = []

    def feed(self, data: bytes) -> None:
        self.parts.append(len(data))
        super().feed(data)


def test_a_flood_is_interpreted_in_small_parts_and_its_last_lines_stay() -> None:
    terminal = CountingTerminal()
    flood = [b"[   12.345678] line %d\r\n" % number for number in range(50_000)]
    terminal.receive(b"".join(flood))
    while terminal.interpret_part():
        pass
    shown = [int(number) for number in re.findall(r"line (\d+)", terminal.text())]
    assert shown[-KEPT_LINES:] == list(range(50_000 - KEPT_LINES, 50_000))
    assert max(terminal.parts) < 10_000
    assert sum(terminal.parts) < len(b"".join(flood)) / 10


def test_where_output_is_missing_a_line_says_so_and_earlier_sequences_have_ended() -> None:
    terminal = GuestTerminal()
    terminal.receive(b"\x1b[2;5r\x1b]0;a title without an end")
    terminal.interpret_part()
    terminal.receive(b"line\r\n" * 5 * KEPT_LINES)
    terminal.interpret_part()
    assert "some of its output is missing here" in terminal.text()
    while terminal.interpret_part():
        pass
    assert terminal.text().count("line") >= KEPT_LINES


def test_a_flood_without_any_line_is_limited_too() -> None:
    terminal = CountingTerminal()
    terminal.receive(b"\x1b[H" * 250_000 + b"end")
    while terminal.interpret_part():
        pass
    assert terminal.text().startswith("end")
    assert sum(terminal.parts) < 600_000


@pytest.mark.parametrize(
    ("key", "character", "sent"),
    [
        ("a", "a", b"a"),
        ("ctrl+c", "\x03", b"\x03"),
        ("ctrl+d", None, b"\x04"),
        ("enter", "\r", b"\r"),
        ("up", None, b"\x1b[A"),
        ("escape", "\x1b", b"\x1b"),
        ("udiaeresis", "ü", "ü".encode()),
        ("shift+f12", None, b""),
    ],
)
def test_keys_are_sent_as_a_terminal_sends_them(
    key: str, character: str | None, sent: bytes
) -> None:
    assert sent_by(Key(key, character)) == sent
