"""What becomes of the bytes that terminals send."""

from __future__ import annotations

import random

import pytest
from textual import constants
from textual.events import Key, MouseDown, Paste

from tui.terminal.input import InputParser


@pytest.fixture(autouse=True)
def each_pause_is_long(monkeypatch):
    monkeypatch.setattr(constants, "ESCAPE_DELAY", 0)


def parse(*chunks: bytes):
    """There is a pause after each chunk."""
    parser = InputParser()
    return [message for chunk in chunks for message in (*parser.feed(chunk), *parser.tick())]


def list_keys(*chunks: bytes) -> list[str]:
    return [each.key for each in parse(*chunks) if isinstance(each, Key)]


@pytest.mark.parametrize(
    ("data", "keys"),
    [
        (b"m[1\r", ["m", "left_square_bracket", "1", "enter"]),
        (b"\x1b", ["escape"]),
        (b"\x1b\x1b[A", ["escape", "up"]),
        ("ä".encode(), ["ä"]),
        (b"j\xe4k", ["j", "replacement_character", "k"]),
        (b"\x1b[57441;2u\x1b[100;2;68u", ["D"]),
    ],
)
def test_keys_arrive(data, keys):
    assert list_keys(data) == keys


NO_KEYS = {
    "old mouse": b"\x1b[MCq*",
    "old mouse past column 95": b"\x1b[MC\x84*",
    "old mouse that looks like UTF-8": b"\x1b[MC\xc3\xa4",
    "old mouse, truncated": b"\x1b[MCq",
    "mouse, truncated": b"\x1b[<35;10;",
    "mouse, truncated by another report": b"\x1b[<35;1\x1b[I",
    "mouse without a size in pixels": b"\x1b[48;24;80;0;0t\x1b[<0;5;5M",
    "Shift": b"\x1b[57441;2u",
    "AltGr": b"\x1b[57453u",
    "Caps Lock": b"\x1b[57358;65u",
    "alternate key": b"\x1b[97:65;2u",
    "no code point": b"\x1b[99999999u",
    "unknown report": b"\x1b[0 q",
    "paste in Latin-1": b"\x1b[200~\xe4q\r\x1b[201~",
    "paste with colours": b"\x1b[200~\x1b[31mqe\r\x1bq\x1b[201~",
}


@pytest.mark.parametrize("name", NO_KEYS)
def test_what_is_no_key_types_nothing_and_costs_no_key(name):
    assert list_keys(NO_KEYS[name], b"\x1b[Bj") == ["down", "j"]


def test_a_letter_may_arrive_in_two_parts():
    assert list_keys(b"\xc3", b"\xa4") == ["ä"]


def test_a_paste_survives_a_byte_that_is_not_utf8():
    (paste,) = parse(b"\x1b[200~w\xe4b\x1b[201~")
    assert isinstance(paste, Paste) and paste.text == "w\ufffdb"


def test_the_mouse_keeps_its_scale_after_an_unreadable_sequence():
    *_, click = parse(b"\x1b[48;24;80;480;800t", NO_KEYS["no code point"], b"\x1b[<0;101;41M")
    assert isinstance(click, MouseDown) and (click.x, click.y) == (10, 2)


def test_no_bytes_raise_an_error():
    parts = [*NO_KEYS.values(), b"\x1b[", *(bytes([each]) for each in b"\x1b<;:-09uM~t\0\x80\xf0")]
    chance = random.Random(1)
    for _ in range(300):
        parse(*(b"".join(chance.choices(parts, k=6))[: chance.randrange(40)] for _ in range(3)))
