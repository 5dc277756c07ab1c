"""What lists have in common that paint their own lines: colours, rows, and scrolling to a line.

Only lines on the screen are painted, so that thousands cost nothing.
"""

from __future__ import annotations

from typing import ClassVar

from textual.scroll_view import ScrollView

from widgets.base.lines import Background, Line, Span, row
from widgets.base.styles import ComponentStyles, components


class PaintedList(ScrollView, can_focus=True):
    """Lines below a heading that stays visible."""

    DEFAULT_CSS = """
    PaintedList {
        background: $background;
        color: $foreground;
        overflow-x: hidden;
        scrollbar-size: 1 1;
        scrollbar-color: $foreground 25%;
        scrollbar-background: $background;

        & > .list--strong { text-style: bold; }
        & > .list--muted { color: $foreground 76%; }
        & > .list--faint { color: $foreground 72%; }
        & > .list--accent { color: $text-primary; text-style: bold; }
        & > .list--ok { color: $text-success; }
        & > .list--busy, & > .list--trend { color: $text-primary; }
        & > .list--moving { color: $accent; }
        & > .list--warn { color: $text-warning; }
        & > .list--bad { color: $text-error; text-style: bold; }

        & > .list--on-label { background: $panel; }
        & > .list--on-cursor { background: $primary 24%; color: $foreground; }
        & > .list--on-cursor-blurred { background: $foreground 10%; }
        & > .list--on-marked { background: $primary 14%; }

        &:ansi {
            & > .list--muted, & > .list--faint { color: ansi_default; text-style: dim; }
            & > .list--on-label { background: ansi_default; text-style: underline; }
            & > .list--on-cursor { background: ansi_blue; color: ansi_bright_white; }
            & > .list--on-cursor-blurred { background: ansi_bright_black; color: ansi_black; }
            & > .list--on-marked { background: ansi_default; }
        }
    }
    """
    COMPONENT_CLASSES: ClassVar[set[str]] = components("list")

    def __init__(self) -> None:
        super().__init__()
        self._theme = ComponentStyles(self, "list")

    def _row(
        self, *spans: Span, ground: Background = Background.PLAIN, width: int | None = None
    ) -> Line:
        """A part of a line, `width` cells wide; without `width` a whole line."""
        cells = self.size.width if width is None else width
        return row(cells, spans, look=self._theme.style, ground=ground)

    def _scroll_to_line(self, at: int, *, below: int) -> None:
        """Scroll as little as needed to show this line below a heading of so many lines."""
        seen, top = max(1, self.size.height - below), self.scroll_offset.y
        if not top <= at < top + seen:
            self.scroll_to(y=max(0, at if at < top else at - seen + 1), animate=False, force=True)

    def notify_style_update(self) -> None:
        super().notify_style_update()
        self._theme.forget()

    def _refocused(self) -> None:
        """Without the focus, the cursor has another colour."""
        self._theme.forget()
        self.refresh()

    on_focus = on_blur = _refocused
