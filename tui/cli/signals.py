"""Hears the signals that end vmferry: Ctrl-C, SIGTERM, and the hang-up of its terminal."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable

_SAME_EVENT_S = 0.5
"""timeout(1) sends SIGTERM twice. systemd sends it with SIGHUP, which may be delivered first."""


def on_termination(
    wind_down: Callable[[], object], interrupt: Callable[[], object] | None = None
) -> None:
    """Call `wind_down` in the running loop at the first SIGHUP or SIGTERM. Call `interrupt` at each
    Ctrl-C, and at each SIGTERM that follows an earlier signal.

    Without `interrupt`, Ctrl-C is left to Python, which can also break into blocking code. A
    further SIGHUP does nothing, since a closed terminal causes two. A signal that is ignored stays
    ignored, as `nohup` needs it.
    """
    loop = asyncio.get_running_loop()
    first_at: float | None = None

    def hear(number: signal.Signals) -> None:
        nonlocal first_at
        is_first = first_at is None
        if first_at is None:
            first_at = loop.time()
        is_insistent = number is signal.SIGTERM and loop.time() - first_at > _SAME_EVENT_S
        if interrupt is not None and (number is signal.SIGINT or is_insistent):
            interrupt()
        elif is_first:
            wind_down()

    for number in (signal.SIGHUP, signal.SIGTERM, *([signal.SIGINT] if interrupt else [])):
        if signal.getsignal(number) is not signal.SIG_IGN:
            loop.add_signal_handler(number, hear, number)
