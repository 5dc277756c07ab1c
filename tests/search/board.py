"""The board in a terminal: one that stays open, and one on which an evacuation is paused."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from threading import Event, Thread

from support.terminal import Terminal
from support.waiting import PATIENCE_S

Headers = list[tuple[float, str]]
"""Each first line that the board has shown, and since when."""

_COLUMNS, _LINES, _CLOCK_COLUMNS = 200, 24, 10
_PAUSE_S = 4
_TASK = "Evacuating "


@contextmanager
def keep_open(argv: Sequence[object], environment: Mapping[str, str]) -> Iterator[Headers]:
    """Yield a list that grows while the board is open."""
    headers: Headers = []
    done = Event()

    def follow() -> None:
        while not done.is_set():
            terminal.read(0.3)
            if terminal.take(0.02):  # It is in the middle of a frame.
                terminal.catch_up()
                continue
            row = terminal.screen.buffer[0]
            text = "".join(row[x].data for x in range(_COLUMNS - _CLOCK_COLUMNS)).strip()
            if not headers or headers[-1][1] != text:
                headers.append((time.time(), text))
            if terminal.process.poll() is not None:
                headers.append((time.time(), f"✖ the board has ended: {terminal.text.strip()}"))
                return

    with Terminal(argv, environment, columns=_COLUMNS, lines=_LINES) as terminal:
        thread = Thread(target=follow, daemon=True)
        thread.start()
        try:
            yield headers
        finally:
            done.set()
            thread.join()


def evacuate_with_pause(
    terminal: Terminal, node: str, is_copying: Callable[[], bool], hurry: Callable[[], None]
) -> None:
    """Pause during the first copy, let the running copies end with `hurry`, and resume."""

    def read_until(is_true: Callable[[], bool], within_s: float = PATIENCE_S) -> bool:
        end = time.monotonic() + within_s
        while time.monotonic() < end:
            if is_true():
                return True
            terminal.read(0.3)
            terminal.quiet(0.02)
        return False

    terminal.until_sees("✔ quorum")
    terminal.type(":")
    terminal.until_sees("🔎")
    terminal.type(f"evacuate {node}")
    terminal.until_sees(f"Evacuate: {node}")
    read_until(lambda: False, 1)
    terminal.type("\r")
    terminal.until(lambda text: "d details" in text.lower(), "the plan")
    read_until(lambda: False, 1)
    terminal.type("\r")
    terminal.until_sees(_TASK)
    read_until(lambda: is_copying() or _TASK not in terminal.text)
    read_until(lambda: False, _PAUSE_S)
    terminal.type("Z")
    read_until(lambda: False, _PAUSE_S)
    hurry()
    read_until(lambda: not is_copying())
    terminal.type("Z")
    has_ended = read_until(lambda: _TASK not in terminal.text, 2 * PATIENCE_S)
    assert has_ended, f"the evacuation does not end:\n{terminal.text}"
