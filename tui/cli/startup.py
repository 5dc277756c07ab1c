"""Keeps Python's garbage collector from examining the loaded modules again and again.

With Python's defaults that takes a tenth of the time until `status` has the cluster's state.
"""

from __future__ import annotations

import gc

THRESHOLD = 50_000
"""Allocations before the collector examines new objects. Python's default is 700."""


def begin_loading() -> None:
    """Modules leave little garbage, so the collector can wait."""
    gc.set_threshold(10 * THRESHOLD)


def end_loading() -> None:
    """What was made since `begin_loading()` is never examined. A second call does nothing."""
    if gc.get_threshold()[0] > THRESHOLD:
        gc.freeze()
        gc.set_threshold(THRESHOLD)
