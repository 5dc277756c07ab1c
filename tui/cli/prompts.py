"""Shows the prompts of a login on the terminal, even if the output goes to a pipe."""

from __future__ import annotations

import asyncio
import os
import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from io import FileIO

from backends.model.prompts import Prompt
from tui.cli.output import literal

_LOCAL_MODES = 3
_LINE_BYTES = 4096


def has_terminal() -> bool:
    """Whether an operator can answer. A job in the background would be stopped if it asked."""
    if any(stream and stream.isatty() for stream in (sys.stdin, sys.stderr)):
        with suppress(OSError), FileIO("/dev/tty") as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    return False


async def ask_on_terminal(prompt: Prompt) -> str:
    """Unlike `getpass`, this can be cancelled, and other connections go on meanwhile."""
    lines = [*prompt.explanation.splitlines(), f"({prompt.host}) {prompt.question} "]
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    with suppress(OSError, termios.error), _open_terminal(echo=not prompt.is_secret) as terminal:
        terminal.write("\n".join(map(literal, lines)).encode())
        loop.add_reader(terminal, ready.set)
        try:
            await ready.wait()
        finally:
            loop.remove_reader(terminal)
        return terminal.read(_LINE_BYTES).decode(errors="replace").removesuffix("\n")
    return ""  # the terminal is gone


@contextmanager
def _open_terminal(*, echo: bool) -> Iterator[FileIO]:
    """What was typed before is no answer, and half a secret must not reach the shell afterwards:
    both are discarded."""
    with FileIO("/dev/tty", "r+") as terminal:
        original = termios.tcgetattr(terminal)
        modes = original.copy()
        if not echo:
            modes[_LOCAL_MODES] &= ~termios.ECHO
        termios.tcsetattr(terminal, termios.TCSAFLUSH, modes)
        try:
            yield terminal
        finally:
            with suppress(OSError, termios.error):
                termios.tcsetattr(terminal, termios.TCSAFLUSH, original)
                terminal.write(b"" if echo else b"\n")
