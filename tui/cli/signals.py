"""Hears the signals that end vmferry: Ctrl-C, SIGTERM, and the hang-up of its terminal."""

from __future__ import annotations

import asyncio
import math
import signal
from collections.abc import Callable

_REPEATED_WITHIN_S = 1.0
"""timeout(1) sends SIGTERM to its command, and then again to the whole process group."""


def on_termination(
    interrupt: Callable[[], object],
    *,
    on_hang_up: Callable[[], object] | None = None,
    takes_ctrl_c: bool = True,
) -> None:
    """Call `interrupt` in the running loop for each request to end. The first one asks vmferry to
    wind down, and a further one to leave at once.

    A hang-up is never a further request. A closed terminal causes two, and systemd sends one after
    SIGTERM. `on_hang_up` takes its place if the first request may also come by another way. A
    signal that is ignored stays ignored, as `nohup` needs it.

    Without `takes_ctrl_c`, SIGINT is left to Python, which can also interrupt blocking code.
    """
    loop = asyncio.get_running_loop()
    heard_at: dict[signal.Signals, float] = {}

    def hear(number: signal.Signals) -> None:
        if number is signal.SIGHUP and heard_at:
            return
        since_s = loop.time() - heard_at.get(number, -math.inf)
        if number is signal.SIGTERM and since_s < _REPEATED_WITHIN_S:
            return
        heard_at[number] = loop.time()
        if number is signal.SIGHUP and on_hang_up is not None:
            on_hang_up()
        else:
            interrupt()

    numbers = [signal.SIGHUP, signal.SIGTERM, *([signal.SIGINT] if takes_ctrl_c else [])]
    for number in numbers:
        if signal.getsignal(number) is not signal.SIG_IGN:
            loop.add_signal_handler(number, hear, number)
