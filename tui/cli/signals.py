"""Shuts down properly on SIGTERM and SIGHUP: from a service manager, or from a closed terminal."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable, Sequence

ENDING = (signal.SIGTERM, signal.SIGHUP)


def on_termination(end: Callable[[], object], signals: Sequence[signal.Signals] = ENDING) -> None:
    """Call `end` once in the running loop, on the first of these signals.

    A closed terminal causes two signals, one from the shell and one from the kernel. The second
    must not disturb the shutdown. Signals that are ignored stay ignored, as `nohup` needs it.
    """
    loop = asyncio.get_running_loop()
    heard = [each for each in signals if signal.getsignal(each) is not signal.SIG_IGN]

    def once() -> None:
        for number in heard:
            loop.add_signal_handler(number, _again)
        end()

    for number in heard:
        loop.add_signal_handler(number, once)


def _again() -> None:
    """Ignore a further signal: the shutdown has begun."""
