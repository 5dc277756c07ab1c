"""Messages to the app and its screens."""

from __future__ import annotations

from dataclasses import dataclass, field

from textual.message import Message

from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from widgets.base.selection import Selection


@dataclass
class Redraw(Message, bubble=False):
    """Something that the screen shows has changed; several are drawn as one."""

    def can_replace(self, message: Message) -> bool:
        return isinstance(message, Redraw)


@dataclass
class Finished(Message, bubble=False):
    """An action has ended without a failure."""

    text: str
    is_whole: bool = True


@dataclass
class Connected(Message):
    """The backend is open."""


@dataclass
class ConnectFailed(Message):
    """The backend could not be opened, or was lost for good."""

    error: VmferryError


@dataclass
class ClusterUpdated(Message):
    """A new state of the cluster; only the newest one that waits counts."""

    cluster: Cluster

    def can_replace(self, message: Message) -> bool:
        return isinstance(message, ClusterUpdated)


@dataclass
class HistoryRequested(Message):
    """Show another moment: the change before the shown one (−1) or after it (1), `at` (epoch
    seconds), or with `home` the present."""

    towards: int = 0
    at: float | None = None
    home: bool = False
    chosen: Selection = field(default=Selection())
    """What is to be selected there."""


class CommandsChanged(Message):
    """The list of commands that were sent has changed."""

    def can_replace(self, message: Message) -> bool:
        return isinstance(message, CommandsChanged)


@dataclass
class Notice(Message):
    """A short text for the message line, where it covers no card."""

    text: str
    is_warning: bool
    timeout_s: float | None
