"""Line filters for terminals that lack colours or characters, so that no widget has to care.

The font of `TERM=linux` has at most 512 characters; those of code page 437 are always there.
`NO_COLOR` turns everything grey, so trouble has to differ without a colour.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from rich.segment import Segment
from rich.style import Style
from textual.color import Color
from textual.filter import LineFilter
from textual.theme import Theme

_MISSING_GLYPHS = "●○◉◐◔◆△▽✖✔⚠⊘⊗‖⇄➜⇠⚑★◌◫◷▶▸▴▾✎…–╭╮╰╯━╸╌╎┏┓┗┛┃┠┨▁▂▃▅▆▇▏␣⇅‹›�↻"
_REPLACEMENTS = "•o@%.♦^vx√!/X║↔→←¶*°≡t►►^v~.-┌┐└┘═─-|╔╗╚╝║╟╢__▄▄██│_↕<>?↨"
_CONTROL_PICTURES = {0x2400 + code: "?" for code in range(0x22)}
CONSOLE_GLYPHS = {
    **dict(zip(map(ord, _MISSING_GLYPHS), _REPLACEMENTS, strict=True)),
    **_CONTROL_PICTURES,
}
"""One cell for one cell."""


class ConsoleGlyphs(LineFilter):
    """Replaces characters that the font of a Linux console lacks."""

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        return [
            segment
            if segment.text.isascii()
            else Segment(segment.text.translate(CONSOLE_GLYPHS), segment.style, segment.control)
            for segment in segments
        ]


class BoldErrorsAndWarnings(LineFilter):
    """Shows errors bold and reversed, and warnings bold, where there are no colours."""

    def __init__(self, errors: Collection[str], warnings: Collection[str]) -> None:
        super().__init__()
        self._errors = frozenset(errors)
        self._warnings = frozenset(warnings)

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        return [
            Segment(segment.text, self._emphasized(segment.style), segment.control)
            for segment in segments
        ]

    def _emphasized(self, style: Style | None) -> Style | None:
        colour = style.color.name if style is not None and style.color is not None else None
        if colour in self._errors:
            return (style or Style()) + Style(bold=True, reverse=True)
        return (style or Style()) + Style(bold=True) if colour in self._warnings else style


def filters(
    environment: Mapping[str, str], theme: Theme, variables: Mapping[str, str]
) -> Sequence[LineFilter]:
    """The filters that this terminal needs, by its environment."""
    found: list[LineFilter] = []
    if environment.get("TERM") == "linux":
        found.append(ConsoleGlyphs())
    if "NO_COLOR" in environment:
        found.append(BoldErrorsAndWarnings(_colours("error", theme, variables),
                                 _colours("warning", theme, variables)))  # fmt: skip
    return found


def _colours(name: str, theme: Theme, variables: Mapping[str, str]) -> set[str]:
    """The names under which a colour of the theme reaches a line: plain, and as text."""
    said = [variables.get(name), variables.get(f"text-{name}"), getattr(theme, name, None)]
    return {_hex(colour) for colour in said if colour}


def _hex(colour: str) -> str:
    return Color.parse(colour).rich_color.name
