"""The first theme suits the background of the terminal."""

import pytest

from support.app_operator import at_the_app
from tui.themes import choose_theme


@pytest.mark.parametrize(
    ("colours", "theme"),
    [
        ("0;15", "ansi-light"),
        ("0;default;7", "ansi-light"),
        ("15;0", "ansi-dark"),
        ("", "ansi-dark"),
    ],
)
def test_sixteen_colours_suit_the_background(colours, theme):
    assert choose_theme({"COLORFGBG": colours}, has_16_colours=True) == theme


async def test_a_light_terminal_gets_the_light_theme(backend, journal, monkeypatch):
    monkeypatch.setenv("COLORFGBG", "0;15")
    async with at_the_app(backend, journal) as operator:
        assert operator.app.theme == "vmferry-light"
