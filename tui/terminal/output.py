"""Writes to the terminal from a thread, so that a closed or stalled one cannot block the program.

Textual queues 30 writes. After that it blocks the event loop until the terminal takes more, and for
ever if a write has failed. A blocked loop watches no migration, and handles no signal.
"""

from __future__ import annotations

import io
import os
import select
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

STALLED_S = 1.0
"""A terminal that takes nothing for this long is not waited for."""
MOST_PENDING_BYTES = 1024 * 1024
"""If more waits for a stalled terminal, it is dropped. The next full redraw repairs the screen."""
_CHUNK_BYTES = 4096
_CANCEL = b"\x18"
"""Ends an escape sequence whose rest was dropped."""


class TerminalOutput(io.TextIOBase):
    """A text stream whose writes never fail. `on_lost` is called in the thread if the terminal is
    gone."""

    def __init__(self, descriptor: int, encoding: str, on_lost: Callable[[], object]) -> None:
        self._descriptor = descriptor
        self._encoding = encoding
        self._on_lost = on_lost
        self._changed = threading.Condition()
        self._pending = bytearray()
        self._writing_since: float | None = None
        self._is_over = False
        threading.Thread(target=self._run, name="terminal output", daemon=True).start()

    def fileno(self) -> int:
        return self._descriptor

    def isatty(self) -> bool:
        return os.isatty(self._descriptor)

    def write(self, text: str) -> int:
        with self._changed:
            if len(self._pending) > MOST_PENDING_BYTES:
                self._pending[:] = _CANCEL
            self._pending += text.encode(self._encoding, errors="replace")
            self._changed.notify_all()
        self.flush()  # a slow terminal slows the drawing down
        return len(text)

    def flush(self) -> None:
        """Wait until everything is written, as long as the terminal takes it."""
        with self._changed:
            while not self._is_over and (self._pending or self._writing_since is not None):
                now = time.monotonic()
                left_s = (self._writing_since or now) + STALLED_S - now
                if left_s <= 0:
                    return
                self._changed.wait(left_s)

    def close(self) -> None:
        super().close()
        self._end()

    def _end(self) -> None:
        with self._changed:
            self._is_over = True
            self._changed.notify_all()

    def _run(self) -> None:
        try:
            while chunk := self._next_chunk():
                _write_all(self._descriptor, chunk)
        except OSError:
            with self._changed:
                if not self._is_over:  # once it is closed, nobody waits for the news
                    self._on_lost()
                self._end()

    def _next_chunk(self) -> bytes:
        """Wait for something to write; empty once the stream is closed."""
        with self._changed:
            self._writing_since = None
            if not self._pending:
                self._changed.notify_all()
                self._changed.wait_for(lambda: self._pending or self._is_over)
            chunk = b"" if self._is_over else bytes(self._pending[:_CHUNK_BYTES])
            del self._pending[:_CHUNK_BYTES]
            self._writing_since = time.monotonic()
            return chunk


def _write_all(descriptor: int, data: bytes) -> None:
    while data:
        try:
            data = data[os.write(descriptor, data) :]
        except BlockingIOError:  # another program has left the terminal in non-blocking mode
            select.select([], [descriptor], [])


@contextmanager
def textual_output(on_lost: Callable[[], object]) -> Iterator[TerminalOutput]:
    """Replace `sys.__stderr__`, which is the stream that Textual draws on."""
    original = sys.__stderr__ or sys.stderr
    with TerminalOutput(original.fileno(), original.encoding, on_lost) as output:
        vars(sys)["__stderr__"] = output
        try:
            yield output
        finally:
            vars(sys)["__stderr__"] = original
