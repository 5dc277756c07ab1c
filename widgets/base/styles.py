"""The theme's styles for widgets that paint their own lines."""

from __future__ import annotations

from rich.style import Style
from textual.widget import Widget

from widgets.base.lines import Background
from widgets.base.marks import Tone

_BLURRED = "on-cursor-blurred"
_UNCOLOURED = frozenset({Background.PLAIN, Background.MARKED, Background.REFUSED})
"""Backgrounds that are the terminal's own where there are 16 colours."""
_FAINT = frozenset({Tone.MUTED, Tone.FAINT})


def components(kind: str) -> set[str]:
    """The component classes that a style sheet has to define."""
    tones, grounds = (tone.value for tone in Tone), (f"on-{ground.value}" for ground in Background)
    return {f"{kind}--{name}" for name in (*tones, *grounds, _BLURRED)}


class ComponentStyles:
    """Looks a widget's component styles up, each once."""

    def __init__(self, widget: Widget, kind: str, *, own_labels: bool = False) -> None:
        """`own_labels`: backgrounds on which all text has one colour."""
        self._widget = widget
        self._kind = kind
        self._own_labels = own_labels
        self._styles: dict[tuple[Tone, Background], Style] = {}

    def forget(self) -> None:
        self._styles.clear()

    def style(self, tone: Tone, ground: Background) -> Style:
        style = self._styles.get((tone, ground))
        if style is None:
            names = (f"{self._kind}--{name}" for name in self._names(tone, ground))
            style = self._widget.get_visual_style(*names).rich_style
            self._styles[tone, ground] = style
        return style

    def _names(self, tone: Tone, ground: Background) -> tuple[str, ...]:
        """Classes in the order in which they apply; the last one's colour wins.

        With 16 colours, coloured text on a coloured background is hard to read: there the
        background decides.
        """
        if ground is Background.PLAIN:
            return (tone.value,)
        blurred = ground is Background.CURSOR and not self._widget.has_focus
        on = _BLURRED if blurred else f"on-{ground.value}"
        if ground in (Background.LABEL, Background.ALARM) and self._own_labels:
            return (on,)
        if ground in _UNCOLOURED or not self._widget.has_pseudo_class("ansi"):
            return (on, tone.value)
        return (on,) if tone in _FAINT else (tone.value, on)
