"""Sees the board's migrations to their end after a hang-up or a bug has taken its screen."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from backends.backend import Backend
from backends.journal.store import JournalEntry
from backends.model.errors import VmferryError
from backends.operations.progress import Progress, Stage
from backends.operations.resume import describe, find_under_way, resume
from tui.app import VmferryApp
from tui.bugs import describe_bug, save_bug

log = logging.getLogger(__name__)

_ARRIVES_WITHIN_S = 3.0
"""For how long a write that was interrupted on its way may still reach the CIB."""


async def supervise_without_screen(app: VmferryApp) -> list[str]:
    """Wait until the app loses its screen, and then finish what it has under way. Return the
    results, which are also logged."""
    await app.screen_lost.wait()
    backend, journal = app.backend, app.journal
    await app.wait_for_actions()
    if not app.can_have_acted or not any(journal.unfinished(backend.cluster)):
        return []
    results: list[str] = []

    def add_result(text: str) -> None:
        log.info("%s", text)
        results.append(text)

    log.info("the screen is lost, so only what is under way is finished")
    if journal.commands_since(time.time() - _ARRIVES_WITHIN_S):
        await asyncio.sleep(_ARRIVES_WITHIN_S)
    with suppress(VmferryError):  # Each operation waits for a silent cluster itself.
        await backend.refresh()  # In an older state, the last write would seem not to be sent.
    # Side by side, as on the board. One that waits must not leave another's migration unwatched.
    async with asyncio.TaskGroup() as operations:
        for entries in find_under_way(backend, journal):
            operations.create_task(_finish(backend, entries, add_result))
    for _, intent in journal.unfinished(backend.cluster):
        add_result(f"not finished: {describe(intent)}")
    return results


async def _finish(
    backend: Backend, entries: Sequence[JournalEntry], add_result: Callable[[str], None]
) -> None:
    """Finish the journal entries of one operation, even if some of them fail."""

    def report(progress: Progress) -> None:
        if progress.stage is Stage.DONE:
            add_result(progress.text)

    for entry in entries:
        try:
            await resume(backend, entry, report)
        except VmferryError as error:
            add_result(str(error))
        except Exception as error:  # noqa: BLE001  the other guests still need their supervision
            add_result(f"{describe_bug(error)}; {save_bug(error)}")
