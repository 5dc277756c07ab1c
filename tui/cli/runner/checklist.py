"""Shows the checklist of a running operation on a terminal, or in a log."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence

from backends.backend import Backend
from backends.model.checklist import Status, count_done
from backends.operations.checklist.summary import summarize
from backends.operations.checklist.tracking import Checklist, advance, close, is_notice, observe
from backends.operations.progress import Progress, Stage
from tui.cli.formats.checklist import format_closed, format_items, format_running
from tui.cli.output import Cell, Tone
from tui.cli.runner.region import Region

_TICK_S = 0.2
LONG_WAIT_S = 10.0
"""A log that has been silent for this long is told what the operation waits for."""
_REMINDS_EVERY_S = 30.0


class ChecklistPrinter:
    """Draws from its creation until `end`. A log gets each line once, when it has ended."""

    def __init__(
        self, checklist: Checklist, backend: Backend, region: Region, *, verbose: bool
    ) -> None:
        self._checklist = checklist
        self._backend = backend
        self._region = region
        self._verbose = verbose
        self._logged = 0
        self._last_said: dict[str, str] = {}
        self._reminder_at = time.monotonic() + LONG_WAIT_S
        self._timer = asyncio.get_running_loop().call_later(_TICK_S, self._tick)

    def take(self, progress: Progress) -> None:
        step = self._checklist.step
        self._checklist = advance(self._checklist, progress, self._backend.cluster)
        if self._checklist.step not in ("", step):
            self._reminder_at = min(self._reminder_at, time.monotonic() + LONG_WAIT_S)
        self._log_news()
        if progress.is_output:
            self.say([Cell(progress.line)])
        elif is_notice(progress):
            self._say_once(progress, Tone.WARNING)
        elif self._verbose and not _is_in_checklist(progress):
            self._say_once(progress, Tone.QUIET)

    def say(self, lines: Sequence[Cell]) -> None:
        """Print lines that stay, and the checklist below them."""
        self._reminder_at = time.monotonic() + LONG_WAIT_S
        rows = []
        if self._region.redraws:
            columns, height = self._region.size
            now = self._backend.cluster.taken_at
            rows = format_running(self._checklist, now, columns, height - 1)
        self._region.draw(rows, lines)

    def discard(self) -> None:
        """Erase the checklist of an operation that has not begun."""
        self._timer.cancel()
        self._region.draw(())

    def end(self, *, has_failed: bool) -> None:
        """Print the lines as they have ended, the summary, and the operation's own result."""
        self.discard()
        cluster = self._backend.cluster
        self._checklist = checklist = close(self._checklist, cluster, has_failed=has_failed)
        self._log_news()
        lines = format_closed(checklist) if self._region.redraws else []
        last = filter(None, (summarize(checklist, cluster.taken_at), checklist.result))
        self._region.draw((), [*lines, *map(Cell, last)])

    def _tick(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(_TICK_S, self._tick)
        self._checklist = observe(self._checklist, self._backend.cluster)
        self._log_news()
        if self._region.redraws:
            self.say(())
        elif time.monotonic() >= self._reminder_at:
            self._log_wait()

    def _say_once(self, progress: Progress, tone: Tone) -> None:
        """Print a report, unless it repeats the last one about its VM."""
        if self._last_said.get(progress.vm) != progress.line:
            self._last_said[progress.vm] = progress.line
            self.say([Cell(progress.line, tone)])

    def _log_news(self) -> None:
        news = self._checklist.log[self._logged :]
        self._logged += len(news)
        if news and not self._region.redraws:
            self.say(format_items(self._checklist, news))

    def _log_wait(self) -> None:
        checklist = self._checklist
        active = [vm for vm in checklist.vms if vm.status is Status.ACTIVE]
        lines = format_items(checklist, active)
        if checklist.step or not lines:
            lines.append(Cell(checklist.step or f"still working, {count_done(checklist.items)}"))
        self.say(lines)
        self._reminder_at = time.monotonic() + _REMINDS_EVERY_S


def _is_in_checklist(progress: Progress) -> bool:
    return bool(progress.migration or progress.turn) or progress.stage is Stage.DONE
