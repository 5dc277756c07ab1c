"""A pseudo-terminal with a program in it: its output, its screen, and typing."""

from __future__ import annotations

import codecs
import fcntl
import os
import pty
import select
import signal
import subprocess
import termios
import time
import tty
from collections.abc import Callable, Mapping, Sequence
from types import TracebackType
from typing import Self

import pyte

from support.waiting import PATIENCE_S


class Terminal:
    """Start with `with`; at its end a program that still runs is killed."""

    def __init__(
        self,
        argv: Sequence[str | os.PathLike[str]],
        environment: Mapping[str, str],
        *,
        columns: int = 120,
        lines: int = 40,
    ) -> None:
        self.screen = pyte.Screen(columns, lines)
        self._stream = pyte.ByteStream(self.screen)
        self._argv = argv
        self._environment = {"TERM": "xterm-256color", "LANG": "C.UTF-8", **environment}
        self._written = bytearray()
        self._undrawn = bytearray()

    def __enter__(self) -> Self:
        self._ours, theirs = pty.openpty()
        termios.tcsetwinsize(theirs, (self.screen.lines, self.screen.columns))
        self.process = subprocess.Popen(
            self._argv,
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
            env=self._environment,
            preexec_fn=_take_terminal,
        )
        self._device = os.ttyname(theirs)
        os.close(theirs)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.close(self._ours)

    @property
    def written(self) -> str:
        """All that was read since the start, escape sequences included."""
        decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")
        return decoder.decode(self._written)  # of a letter that is half read: nothing yet

    @property
    def text(self) -> str:
        """What stands on the screen."""
        return "\n".join(self.screen.display)

    @property
    def echoes(self) -> bool:
        """Whether the terminal shows what is typed, as a shell expects it to."""
        return bool(termios.tcgetattr(self._ours)[tty.LFLAG] & termios.ECHO)

    def at(self, text: str) -> tuple[int, int]:
        """Column and line where this stands, counted from 1 as terminals do."""
        for y, line in enumerate(self.screen.display, 1):
            if text in line:
                return line.index(text) + 1, y
        raise AssertionError(f"no {text!r} on the screen:\n{self.text}")

    def type(self, text: str | bytes) -> None:
        os.write(self._ours, text.encode() if isinstance(text, str) else text)

    def read(self, within_s: float) -> bool:
        """Take in what is written next; whether there was anything."""
        self._undrawn.clear()
        chunk = self.take(within_s)
        self.catch_up()
        return bool(chunk)

    def catch_up(self) -> None:
        """Draw what `take` has returned since the last `read`."""
        self._written += self._undrawn
        self._stream.feed(bytes(self._undrawn))
        self._undrawn.clear()

    def take(self, within_s: float) -> bytes:
        """What is written next, without drawing it; nothing, where nothing comes."""
        if not select.select([self._ours], [], [], max(0.0, within_s))[0]:
            return b""
        try:
            chunk = os.read(self._ours, 65536)
        except OSError:  # the program has gone
            return b""
        self._undrawn += chunk
        return chunk

    def quiet(self, for_s: float) -> None:
        """Read until nothing was written for a while."""
        while self.read(for_s):
            pass

    def until(self, true: Callable[[str], bool], what: str, within_s: float = PATIENCE_S) -> None:
        """Read until this is true of the screen."""
        end = time.monotonic() + within_s
        while not true(self.text):
            more = self.read(end - time.monotonic())
            assert more, f"waited in vain for {what}; on the screen:\n{self.text}"

    def until_sees(self, text: str) -> None:
        """Read until this stands on the screen."""
        self.until(lambda now: text in now, repr(text))

    def until_writes(self, text: str) -> None:
        """Read until this was written, whatever has become of it since."""
        end = time.monotonic() + PATIENCE_S
        while text not in self.written:
            assert self.read(end - time.monotonic()), f"no {text!r} in {self.written!r}"

    def stall(self) -> None:
        """Take no more output, as a connection that hangs."""
        theirs = os.open(self._device, os.O_WRONLY | os.O_NOCTTY)
        termios.tcflow(theirs, termios.TCOOFF)
        os.close(theirs)

    def close(self) -> None:
        """Go away, as a lost connection does."""
        os.close(self._ours)
        self._ours = os.open(os.devnull, os.O_RDONLY)

    def hang_up(self) -> int:
        """Close the terminal; the exit code of the program."""
        self.close()
        return self.process.wait(timeout=PATIENCE_S)

    def end(self) -> int:
        """Read to the end; the exit code."""
        until = time.monotonic() + PATIENCE_S
        while self.read(until - time.monotonic()):
            pass
        return self.process.wait(timeout=max(0.1, until - time.monotonic()))


def _take_terminal() -> None:
    """Make the terminal on stdin the one that Ctrl-C comes from."""
    os.setsid()
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)
    signal.signal(signal.SIGINT, signal.default_int_handler)
