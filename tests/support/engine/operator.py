"""Operators of the installed `vmferry` on the lab, each with a state directory of their own."""

from __future__ import annotations

import re
import shlex
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import NamedTemporaryFile

from lab import Lab
from support.paths import PROGRAM
from support.waiting import PATIENCE_S

DONE, FAILED, REFUSED = 0, 1, 4
OK, WARNING, CRITICAL = 0, 1, 2
"""The exit codes of `check`."""
QUESTION = re.compile(r"\[y/N\] $|Type (?P<word>\S+) to .*: $")


@dataclass(frozen=True)
class Running:
    """A command, and all that it prints."""

    lab: Lab
    process: subprocess.Popen[bytes]
    output: Path

    @property
    def said(self) -> str:
        return self.output.read_text()

    def until(self, condition: Callable[[], object], what: str) -> None:
        """Wait for a state of the cluster, which has to come before the command ends."""
        self.lab.wait(lambda: self.process.poll() is not None or condition(), PATIENCE_S, what)
        assert self.process.poll() is None, f"it has ended before {what}:\n{self.said}"

    def confirm(self) -> None:
        """Answer the question of an open plan."""
        word = QUESTION.search(self.said)["word"] or "y"
        self.process.stdin.write(f"{word}\n".encode())
        self.process.stdin.flush()

    def end(self) -> Ended:
        code = self.process.wait(2 * PATIENCE_S)
        return Ended(code, self.said)

    def press_ctrl_c(self) -> None:
        """Return once the command has said that it winds down."""
        self.process.send_signal(signal.SIGINT)
        self.until(lambda: "will start nothing new" in self.said, "its answer to Ctrl-C")

    def interrupt(self, by: signal.Signals = signal.SIGKILL) -> Ended:
        """End the command at once. With SIGINT, that takes two."""
        if by is signal.SIGINT:
            self.press_ctrl_c()
        self.process.send_signal(by)
        return self.end()


@dataclass(frozen=True)
class Ended:
    code: int
    said: str

    def expect(self, *codes: int) -> Ended:
        assert self.code in codes, f"exit code {self.code}:\n{self.said}"
        return self


@dataclass(frozen=True)
class Operator:
    lab: Lab
    home: Path

    @contextmanager
    def running(self, *words: str, on_terminal: bool = False) -> Iterator[Running]:
        """The command is killed if it outlives the block. A failed test shows what it printed."""
        self.home.mkdir(exist_ok=True)
        login = (*self.lab.login_options, *(f"--host={n}" for n in self.lab.hosts))
        if "--user" in words:  # Only the lab's own operator may sudo.
            login = tuple(word for word in login if word != "--sudo")
        argv = [str(PROGRAM), *words, *login]
        if on_terminal:
            command = f"TERM=dumb exec {shlex.join(argv)}"
            argv = ["script", "--quiet", "--return", "--command", command, "/dev/null"]
        with (
            NamedTemporaryFile() as output,
            subprocess.Popen(
                argv,
                env={"PATH": "/usr/bin:/bin", "HOME": str(self.home), "PYTHONUNBUFFERED": "1"},
                stdin=subprocess.PIPE if on_terminal else subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            ) as process,
        ):
            running = Running(self.lab, process, Path(output.name))
            try:
                yield running
            finally:
                process.kill()
                print(f"{self.home.name}$ vmferry", *words, f"\n{running.said}")  # noqa: T201

    @contextmanager
    def planning(self, *words: str) -> Iterator[Running]:
        """Run a command on a terminal, and leave its plan open until `Running.confirm`."""
        with self.running(*words, on_terminal=True) as running:
            running.until(lambda: QUESTION.search(running.said), "its question")
            yield running

    def run(self, *words: str) -> Ended:
        with self.running(*words) as running:
            return running.end()

    def insist(self, *words: str) -> Ended:
        """Run it again while it is refused: a killed vmferry counts as running for a while."""

        def accepted() -> Ended | None:
            ended = self.run(*words)
            return None if ended.code == REFUSED else ended

        return self.lab.wait(accepted, PATIENCE_S, f"`{' '.join(words)}` is not refused")

    def lose_state(self) -> None:
        shutil.rmtree(self.home)

    def wait_for_alarm(self) -> Ended:
        """An operation counts as abandoned only some time after its last sign of life."""

        def alarm() -> Ended | None:
            check = self.run("check")
            return check if check.code in (WARNING, CRITICAL) else None

        return self.lab.wait(alarm, PATIENCE_S, "`check` is not OK")
