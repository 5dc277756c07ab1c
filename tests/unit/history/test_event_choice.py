"""Which event is explained, and what led to it."""

from __future__ import annotations

from backends.history.why.explain import chain_of
from backends.model.event_kind import EventKind
from backends.model.timeline import Entry, Severity

STARTED = Entry(1004, EventKind.STARTED, Severity.NEUTRAL, "web was started", "web", "bravo")
FAILED = Entry(
    1000, EventKind.MIGRATE_TO_FAILED, Severity.BAD, "it failed", "web", "alpha", effects=(STARTED,)
)
MOVED = Entry(1000, EventKind.PREFER, Severity.NEUTRAL, "told", "web", "bravo", effects=(FAILED,))
LOST = Entry(1100, EventKind.NODE_LOST, Severity.BAD, "charlie was lost", node="charlie")


def test_the_gravest_thing_of_the_vm_itself_is_asked_about_with_what_led_to_it() -> None:
    assert chain_of([MOVED, LOST], "web") == (MOVED, FAILED)


def test_of_a_node_what_happened_to_it() -> None:
    assert chain_of([MOVED, LOST], "charlie") == (LOST,)


def test_of_whom_nothing_is_recorded_nothing_is_said() -> None:
    assert chain_of([MOVED, LOST], "db") == ()
