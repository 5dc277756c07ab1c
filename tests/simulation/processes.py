"""Several vmferrys in one event loop, each as if it were a process on its operator's machine.

A command line is synchronous, so each gets a thread. Only one thread runs at any time: what it
gives to `asyncio.run` becomes a task of the loop, and the loop stands still while the thread works.
"""

from __future__ import annotations

import asyncio
import io
import json
import os
import shutil
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar, copy_context
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from queue import SimpleQueue
from threading import Thread
from typing import Any
from unittest.mock import patch

from backends.backend import Backend
from tui.cli.entry import run_command_line

_CURRENT: ContextVar[Process] = ContextVar("process")


@dataclass
class Operator:
    name: str
    state: Path
    """The directory of the journal."""


class Process:
    """`vmferry WORDS…`. Its `code` is `None` while it runs, and after it was killed."""

    quits_at_once = False
    """Whether `interrupt` ends it without winding down, even the first time."""

    def __init__(
        self, operator: Operator, words: Sequence[str], connect: Callable[[Process], Backend]
    ) -> None:
        self.operator, self.words, self.state = operator, tuple(words), operator.state
        self.code: int | None = None
        self.output = {"stdout": "", "stderr": ""}
        self.ended = asyncio.Event()
        self._connect = connect
        self._task: asyncio.Task[Any] | None = None
        self._to_loop: SimpleQueue[Coroutine[Any, Any, Any] | int] = SimpleQueue()
        self._to_thread: SimpleQueue[asyncio.Future[Any]] = SimpleQueue()

    def __str__(self) -> str:
        return f"{self.operator.name}'s `{' '.join(w for w in self.words if w != '--json')}`"

    def events(self, kind: str) -> list[dict[str, Any]]:
        """What `--json` has printed."""
        lines = (line for line in self.output["stdout"].splitlines() if line.startswith("{"))
        candidates = (line for line in lines if f'"{kind}"' in line)
        return [each for each in map(json.loads, candidates) if each["event"] == kind]

    @property
    def last_line(self) -> str:
        """Its error with the advice, or else its last report."""
        _, has_failed, error = f"\n{self.output['stderr']}".rpartition("\nvmferry: ")
        if has_failed:
            return " ".join(error.split())
        texts = [each["text"] for each in self.events("progress")] if self.code == 0 else []
        lines = (self.output["stderr"] or self.output["stdout"]).splitlines()
        said = texts if texts and self.events("plan") else lines
        return said[-1] if said else ""

    async def run(self) -> None:
        context = copy_context()
        context.run(_CURRENT.set, self)
        Thread(target=context.copy().run, args=(self._main,), daemon=True).start()
        while not isinstance(request := self._to_loop.get(), int):
            self._task = task = asyncio.create_task(request, context=context.copy())
            while not task.done():
                try:
                    await asyncio.wait([task])
                except asyncio.CancelledError:
                    task.cancel()
            self._to_thread.put(task)
        if not self.ended.is_set():
            self.code = request
            self.ended.set()

    def interrupt(self) -> None:
        """Ctrl-C. After the first, a command sees its migrations to their end."""
        if self._task is not None:
            self._task.cancel()

    def kill(self) -> None:
        """Nothing that it does from now on has any effect: its operator goes on with a copy of the
        journal as it is now, and its connection has to check `ended`."""
        operator = self.operator
        operator.state = self.state.with_name(f"{self.state.name}+")
        if self.state.exists():
            shutil.copytree(self.state, operator.state)
        self.ended.set()
        self.interrupt()
        self.interrupt()

    def _main(self) -> None:
        code = 1
        try:
            code = self._execute()
        finally:
            self._to_loop.put(code)

    def _execute(self) -> int:
        return run_command_line(
            self.words, lambda _: self._connect(self), lambda _: self._connect(self).record
        )

    def wait_for(self, work: Coroutine[Any, Any, Any]) -> Any:
        """In its thread: have the loop run this."""
        self._to_loop.put(work)
        return self._to_thread.get().result()


def get_current_process() -> Process:
    return _CURRENT.get()


def get_current_user() -> str | None:
    """Return the operator of the vmferry that calls this, or `None` outside any."""
    process = _CURRENT.get(None)
    return None if process is None else process.operator.name


class _Stream(io.TextIOBase):
    encoding, errors = "utf-8", "strict"

    def __init__(self, name: str) -> None:
        self._name = name

    def write(self, text: str) -> int:
        if not isinstance(text, str):
            raise TypeError("a stream of text")
        process = _CURRENT.get(None)
        if process is not None and not process.ended.is_set():
            process.output[self._name] += text
        return len(text)


@contextmanager
def own_machines(home: Path) -> Iterator[None]:
    """Give each process its output, its name and its journal, and take chance away from all."""
    numbers = count()
    environment = {k: v for k, v in os.environ.items() if not k.startswith(("XDG_", "VMFERRY"))}
    replaced = {
        "asyncio.run": lambda work: _CURRENT.get().wait_for(work),
        "sys.stdin": io.StringIO(),
        "sys.stdout": _Stream("stdout"),
        "sys.stderr": _Stream("stderr"),
        "platformdirs.user_state_path": lambda *_: _CURRENT.get().state,
        "getpass.getuser": get_current_user,
        "socket.gethostname": lambda: f"desk-of-{get_current_user()}",
        "secrets.token_hex": lambda size: f"{next(numbers):0{2 * size}x}",
        "time.thread_time": lambda: 0.0,
        "os.fsync": lambda _: None,
        "tui.cli.group.is_known_host": lambda *_: False,
        "tui.cli.context.on_termination": lambda *_: None,
    }
    with ExitStack() as patches:
        patches.enter_context(patch.dict(os.environ, environment | {"HOME": str(home)}, clear=True))
        for name, value in replaced.items():
            patches.enter_context(patch(name, value))
        yield
