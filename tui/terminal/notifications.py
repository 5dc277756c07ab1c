"""Escape sequences that reach the operator outside the screen: desktop notices, and the progress
that a terminal shows on its tab."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.analysis.moves.queue import ItemState, QueueState
from backends.model.cluster import Migration
from widgets.base.text import cut, escape_control

_LONGEST = 200
_WITHOUT_OSC = ("linux", "dumb", "")
"""Values of TERM. The Linux console prints what it does not know."""
_WITH_PROGRESS = ("WezTerm", "ghostty")
"""Values of TERM_PROGRAM. Other terminals may show a progress as a notice."""

NO_PROGRESS = "\x1b]9;4;0\x07"


def desktop_notice(text: str, environment: Mapping[str, str]) -> str:
    """The sequence that shows this text on the desktop (OSC 9); empty where the terminal would
    print it."""
    if environment.get("TERM", "") in _WITHOUT_OSC:
        return ""
    return f"\x1b]9;vmferry: {cut(escape_control(text), _LONGEST)}\x07"


def shows_progress(environment: Mapping[str, str]) -> bool:
    """Whether the terminal is known to show a progress (OSC 9;4)."""
    return (
        "WT_SESSION" in environment
        or environment.get("ConEmuANSI") == "ON"
        or environment.get("TERM_PROGRAM") in _WITH_PROGRESS
    )


def progress_of(migrations: Sequence[Migration], queue: QueueState | None) -> str:
    """The sequence that shows how far all moves together are; `NO_PROGRESS` if nothing moves."""
    moving = {migration.vm for migration in migrations}
    items = queue.items if queue is not None and not queue.finished else ()
    waiting = {item.vm for item in items if item.state is ItemState.QUEUED} - moving
    if not moving and not waiting:
        return NO_PROGRESS
    done = sum(item.state is ItemState.DONE and item.vm not in moving for item in items)
    copied = sum((migration.percent or 0.0) / 100 for migration in migrations)
    percent = 100 * (done + copied) / (done + len(moving) + len(waiting))
    return f"\x1b]9;4;1;{percent:.0f}\x07"
