"""Shows the terminal of a guest, with all lines that are kept."""

from __future__ import annotations

from textual.geometry import Size
from textual.strip import Strip
from textual.widget import Widget

from widgets.console.terminal import GuestTerminal


class ConsoleText(Widget):
    """As high as the text: what contains it scrolls."""

    DEFAULT_CSS = """
    ConsoleText {
        height: auto;
    }
    """

    def __init__(self, terminal: GuestTerminal) -> None:
        super().__init__()
        self._terminal = terminal
        self.styles.width = terminal.columns
        self._height = terminal.height

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return self._height

    def draw_again(self) -> None:
        """Draw what the guest has written since."""
        height = self._terminal.height
        grown, self._height = height != self._height, height
        self.refresh(layout=grown)

    def render_line(self, y: int) -> Strip:
        if y >= self._terminal.height:
            return Strip.blank(self._terminal.columns, self.rich_style)
        return self._terminal.strip(y, cursor=True).apply_style(self.rich_style)
