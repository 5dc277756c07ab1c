"""Sees running migrations to their end once the board has closed, or the terminal is gone."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from backends.backend import Backend
from backends.journal.store import Journal, JournalEntry
from backends.model.errors import VmferryError
from backends.operations.progress import Progress, Stage
from backends.operations.resume import describe, find_under_way, resume
from tui.bugs import describe_bug, save_bug

if TYPE_CHECKING:
    from tui.app import VmferryApp

log = logging.getLogger(__name__)

SUPERVISING = "vmferry will start nothing new, wait for its running migrations, and then clean up."
_ARRIVES_WITHIN_S = 3.0
"""For how long a write that was interrupted on its way may still reach the CIB."""


async def supervise_without_screen(app: VmferryApp) -> list[str]:
    """Wait until the app loses its screen, and then finish what it has under way. Return the
    results, which are also logged."""
    await app.screen_lost.wait()
    await app.wait_for_actions()
    return await finish_under_way(app.backend, app.journal) if app.can_have_acted else []


async def finish_under_way(
    backend: Backend, journal: Journal, spared: Collection[Path] = ()
) -> list[str]:
    """Finish the interrupted operations without beginning anything new. Return the results, which
    are also logged. `spared`: the journal entries to leave alone."""
    if all(path in spared for path, _ in journal.unfinished(backend.cluster)):
        return []
    results: list[str] = []

    def add_result(text: str) -> None:
        if text not in results:  # A quick move can report its arrival twice.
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
            operations.create_task(_finish(backend, _release_spared(entries, spared), add_result))
    for path, intent in journal.unfinished(backend.cluster):
        if path not in spared:
            add_result(f"not finished: {describe(intent)}")
    return results


def _release_spared(
    entries: Sequence[JournalEntry], spared: Collection[Path]
) -> list[JournalEntry]:
    """Unlock the entries that are spared, and return the others."""
    for entry in entries:
        if entry.path in spared:
            entry.release()
    return [entry for entry in entries if entry.path not in spared]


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
            if error.ending:
                add_result(error.ending)
        except Exception as error:  # noqa: BLE001  the other guests still need their supervision
            add_result(f"{describe_bug(error)}; {save_bug(error)}")
