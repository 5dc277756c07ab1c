"""Shuts down properly on SIGTERM and SIGHUP: from a service manager, or from a closed terminal."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable
from contextvars import ContextVar


def on_termination(end: Callable[[], object], number: signal.Signals) -> None:
    """Call `end` once in the running loop, when this signal first arrives.

    A closed terminal causes two signals, one from the shell and one from the kernel. The second
    must not disturb the shutdown. A signal that is ignored stays ignored, as `nohup` needs it.
    """
    loop = asyncio.get_running_loop()

    def once() -> None:
        loop.add_signal_handler(number, _again)
        end()

    if signal.getsignal(number) is not signal.SIG_IGN:
        loop.add_signal_handler(number, once)


def _again() -> None:
    """Ignore a further signal: the shutdown has begun."""


class Interruption:
    """Cancels the task of a command on the first of SIGTERM and SIGHUP. After SIGHUP alone, the
    command may still wait for its migrations."""

    def __init__(self, task: asyncio.Task[object]) -> None:
        self._task = task
        self._is_cancelled = False
        self.may_wait = False
        self.is_waiting = False
        """Set by the command. Before that it calls off its moves, which no signal may disturb."""

    def hang_up(self) -> None:
        if not self._is_cancelled:
            self._is_cancelled = self.may_wait = True
            self._task.cancel()

    def terminate(self) -> None:
        if self.is_waiting or not self._is_cancelled:
            self._task.cancel()
        self._is_cancelled, self.may_wait = True, False


INTERRUPTION: ContextVar[Interruption | None] = ContextVar("interruption", default=None)
"""That of the running command."""
