"""The line of a plan that says which moves go first."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.content import Content

from backends.model.replace import replace
from tui.dialogs.content import Confirmation, Line
from widgets.base.content import styled
from widgets.base.marks import Tone

if TYPE_CHECKING:
    from tui.session.queue import QueueService


def with_wait(dialog: Confirmation, queue: QueueService) -> Confirmation:
    """Return the dialog of moves for the queue with a line on what they wait for, if anything."""

    def describe() -> Content:
        return styled(queue.describe_wait() or "Starts at once.", Tone.WARN)

    can_be_confirmed = dialog.enter is not None or dialog.typed is not None
    if not can_be_confirmed or queue.describe_wait() is None:
        return dialog
    return replace(dialog, status=Line(describe(), renew=describe))
