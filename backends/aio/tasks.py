"""Start a task whose caller has to store it before it runs."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine


def start_later(work: Coroutine[None, None, None]) -> asyncio.Task[None]:
    """Return a task that begins in the loop's next round, even if the loop's tasks are eager."""
    return asyncio.Task(work)
