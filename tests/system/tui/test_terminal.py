"""The demo in a pseudo-terminal, with the bytes that a real mouse sends."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from support.console_font import IN_EVERY_FONT
from support.paths import PROGRAM
from support.terminal import Terminal
from tui.terminal.filters import CONSOLE_GLYPHS

Start = Callable[..., Terminal]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    with ExitStack() as started:

        def run(*arguments: str, **environment: str) -> Terminal:
            known = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}
            terminal = Terminal([PROGRAM, *arguments], {**known, **environment})
            return started.enter_context(terminal)

        yield run


DEMO = ("demo", "--seed", "1", "--scenario", "calm", "--nodes", "3", "--vms", "12", "--speed", "20")


def test_the_mouse_is_released_to_the_terminal_and_taken_back(start: Start) -> None:
    terminal = start(*DEMO)
    terminal.until_sees("● web1")
    terminal.type("M")
    terminal.until_sees("mouse released")
    assert not terminal.screen.mode & {1000 << 5, 1003 << 5, 1006 << 5}, "the terminal has it"
    terminal.type("M")
    terminal.until(lambda _: 1003 << 5 in terminal.screen.mode, "taken back")


def test_no_bytes_from_a_terminal_end_the_board(start: Start) -> None:
    terminal = start(*DEMO)
    terminal.until_sees("● web1")
    terminal.type(b"\xe4\xff\xc3")  # Latin-1
    for column in (60, 81, 100, 163):  # the old mouse encoding, where column 81 is a `q`
        terminal.type(b"\x1b[M" + bytes([32 + 35, 32 + column, 32 + 10]))
    terminal.type(b"\x1b[<35;10\x1b[<0;0;0M\x1b[<35;9999;9999M")
    terminal.type(b"\x1b[97:65;2u\x1b[99999999u")
    terminal.type(b"\x1b[200~\xe4\x1b[31mq\x1b[201~")
    terminal.type("/web1\rmbr\r")
    terminal.until_sees("Move web1 to bravo")


def in_kittys_protocol(text: str) -> str:
    """Shift is a key of its own there."""
    shift = "\x1b[57441;2u"
    return "".join(
        f"{shift}\x1b[{ord(letter.lower())};2;{ord(letter)}u"
        if letter.isupper()
        else f"\x1b[{ord(letter)};;{ord(letter)}u"
        for letter in text
    )


def test_shift_does_not_let_the_name_of_a_node_act(start: Start) -> None:
    terminal = start(*DEMO)
    terminal.until_sees("● web1")
    terminal.type("\x1b[A" * 5)  # to the header of a node, where `m` picks up nothing
    terminal.type(in_kittys_protocol("mCharlie") + "\x1b[13u" * 2 + in_kittys_protocol("M"))
    terminal.until_sees("mouse released")  # A dialog would have taken that key.


def test_what_is_typed_at_once_is_taken_in_its_order(start: Start) -> None:
    terminal = start(*DEMO)
    terminal.until_sees("● web1")
    terminal.type("jmcha\r")
    terminal.until_sees("Move cache to charlie")


def test_a_notice_goes_away_by_itself_and_leaves_nothing(start: Start) -> None:
    terminal = start(*DEMO)
    terminal.until_sees("● web1")
    terminal.type("c")
    terminal.until_sees("no move has left a constraint")
    terminal.until(lambda text: "no move has left" not in text, "gone")


@pytest.mark.parametrize(
    "environment",
    [{"NO_COLOR": "1"}, {"TERM": "linux"}, {"TERM": "tmux-256color", "COLORTERM": "truecolor"}],
    ids=["no-color", "16-colours", "true-colour"],
)
def test_states_are_glyphs_and_words_whatever_the_terminal_can(
    start: Start, environment: dict[str, str]
) -> None:
    terminal = start(*DEMO, **environment)
    console = environment.get("TERM") == "linux"
    for text in ("✔ quorum", "● alpha", "online", "⊘"):
        terminal.until_sees(text.translate(CONSOLE_GLYPHS) if console else text)
    if console:
        colours = {char.fg for row in terminal.screen.buffer.values() for char in row.values()} | {
            char.bg for row in terminal.screen.buffer.values() for char in row.values()
        }
        assert all(not _is_hex(colour) for colour in colours), colours
    terminal.type("\x03")
    terminal.end()


def _is_hex(colour: str) -> bool:
    return len(colour) == 6 and all(digit in "0123456789abcdef" for digit in colour)


def test_a_linux_console_is_sent_nothing_that_its_font_lacks(start: Start) -> None:
    terminal = start(*DEMO, TERM="linux")
    terminal.until_sees("• web1")
    assert {each for each in terminal.written if ord(each) > 126} <= IN_EVERY_FONT


def test_without_colours_an_error_is_bold_and_reversed(start: Start) -> None:
    terminal = start("demo", "--scenario", "failed", "--speed", "20", NO_COLOR="1")
    terminal.until_sees("✖ web1 is blocked")
    x, y = terminal.at("✖ web1 is blocked")
    cell = terminal.screen.buffer[y - 1][x - 1]
    assert cell.bold and cell.reverse


@pytest.mark.parametrize("size", [(80, 24), (120, 40)], ids=str)
def test_the_first_board_stays_where_it_is(tmp_path: Path, size: tuple[int, int]) -> None:
    argv = [PROGRAM, *DEMO]
    with Terminal(argv, {"HOME": str(tmp_path)}, columns=size[0], lines=size[1]) as terminal:
        terminal.until_sees("● web1")
        first = terminal.at("● web1")
        terminal.until_sees("N+1 OK")
        assert terminal.at("● web1") == first
