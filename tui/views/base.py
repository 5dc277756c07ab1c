"""What a view is: a widget with a tab, a key and a cursor of its own."""

from __future__ import annotations

from typing import Generic, NamedTuple, Protocol, TypeVar, runtime_checkable

from msgspec import Struct
from textual.binding import Binding
from textual.content import Content
from textual.geometry import Offset
from textual.widget import Widget

from backends.model.cluster import Cluster
from widgets.base.marks import Tone
from widgets.base.selection import Selection

_GROUP = Binding.Group("Views", compact=True)
Count = tuple[str, Tone]


class Tab(NamedTuple):
    key: str
    name: str
    """The id of its widget."""
    title: str
    short: str
    """The title where there is little room."""
    tooltip: str

    def binding(self) -> Binding:
        return Binding(
            self.key,
            f"view('{self.name}')",
            self.title,
            id=f"view.{self.name}",
            group=_GROUP,
            show=False,  # the bar shows them
            tooltip=self.tooltip,
        )


class Opened(Struct, frozen=True):
    """Where Enter on a row leads: to the board, to a text, or both."""

    chosen: Selection = Selection()
    """What is selected on the board."""
    moment: float | None = None
    """The time that the board shows, epoch seconds; `None`: now."""
    title: str = ""
    text: Content | None = None


class View(Protocol):
    """Only the current view is drawn."""

    @property
    def widget(self) -> Widget: ...

    def draw(self, cluster: Cluster) -> None:
        """Update the widget."""

    def enter(self) -> None:
        """It is shown now: take the focus."""

    def highlighted(self) -> Selection:
        """The VM or node under its cursor; empty if there is none."""

    def cursor_at(self) -> Offset | None:
        """Where its cursor is on the screen, for a menu; `None`: in the middle."""

    def counts(self) -> tuple[Count, ...]:
        """What is worth knowing without opening the view."""


@runtime_checkable
class Opening(Protocol):
    """A view whose rows lead somewhere. A widget that handles Enter itself stops the message."""

    def opened(self) -> Opened:
        """Where the row under the cursor leads."""


class Filtered(Protocol):
    """A view that can be filtered."""

    @property
    def filter_text(self) -> str: ...

    @property
    def filters(self) -> tuple[str, ...]:
        """What hides something now, each as it is shown: its key, and what it lets through."""

    @property
    def found(self) -> int:
        """How many VMs or rows are left."""

    def filter(self, text: str) -> None: ...

    def show_all(self) -> None:
        """Remove every filter."""


def text_filter(text: str) -> tuple[str, ...]:
    """A typed filter as it is shown; nothing if it is empty."""
    return (f"/ {text}",) if text.strip() else ()


class FilteredWidget(Protocol):
    """A widget with rows that can be filtered."""

    @property
    def filter_text(self) -> str: ...

    @property
    def found(self) -> int: ...

    def filter(self, text: str) -> None: ...

    def focus(self) -> object: ...


W = TypeVar("W", bound=FilteredWidget)


class TableView(Generic[W]):
    """What all views with a table have in common."""

    def __init__(self, widget: W) -> None:
        self.widget = widget

    def enter(self) -> None:
        self.widget.focus()

    @property
    def filter_text(self) -> str:
        return self.widget.filter_text

    @property
    def filters(self) -> tuple[str, ...]:
        return text_filter(self.filter_text)

    @property
    def found(self) -> int:
        return self.widget.found

    def filter(self, text: str) -> None:
        self.widget.filter(text)

    def show_all(self) -> None:
        self.filter("")

    def cursor_at(self) -> Offset | None:
        return None

    def counts(self) -> tuple[Count, ...]:
        return ()
