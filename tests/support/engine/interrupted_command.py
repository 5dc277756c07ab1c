"""vmferry's command line on the lab, in a process that a test can hold or kill at a chosen point.

A point is `before` or `after`, and a regular expression for a command that changes the cluster.
"""

# ruff: noqa: T201
from __future__ import annotations

import asyncio
import json
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from backends.backend import CommandResult
from backends.clusters.live.writer import LiveWriter
from backends.journal.store import Journal
from backends.model.plan import Command
from backends.operations.workflows import fence_test
from backends.operations.workflows.reboot import boot_id
from lab import Lab
from support.paths import ROOT
from tui import cli

SHORT_S = 10.0


def moves(vm: str = r"\w+", node: str = r"\w+") -> str:
    """Matches the command that sets the constraint of a move."""
    constraint = rf'<rsc_location id="cli-prefer-{vm}"[^>]* node="{node}"'
    return f"--move --resource {vm} --node {node}|{constraint}"


def clears(vm: str) -> str:
    """Matches the command that removes it."""
    return rf'--clear --resource {vm}|"delete" path="[^"]*cli-prefer-{vm}'


def journal_in(home: Path) -> Journal:
    return Journal(home / ".local/state/vmferry/acts")


@dataclass
class Result:
    said: str = ""
    documents: list[dict[str, Any]] = field(default_factory=list)
    sent: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class CommandLine:
    """An operator, whose journal is in `home`."""

    lab: Lab
    home: Path

    def run(
        self,
        *words: str,
        code: int = 0,
        at: str = "",
        then: Callable[[], object] | None = None,
        killed_at: str = "",
        impatient: bool = False,
    ) -> Result:
        """Run a command, and assert its exit code. At the point `at` it waits for `then`, or is
        killed. `killed_at`: a later point. `impatient`: it waits seconds for a new boot id,
        instead of minutes."""
        hosts = [f"--host={host}" for host in self.lab.hosts]
        argv = [*words, "--json", *self.lab.login_options, *hosts]
        points = [point for point in (at, killed_at) if point]
        argv = [json.dumps(points), str(impatient), *argv]
        result, reached = Result(), []
        print(time.strftime("%X"), "vmferry", *words, *points)
        with subprocess.Popen(
            [sys.executable, "-m", "support.engine.interrupted_command", *argv],
            env={
                "PATH": "/usr/bin:/bin",
                "HOME": str(self.home),
                "PYTHONPATH": f"{ROOT}:{ROOT / 'tests'}",
            },
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            assert process.stdout is not None
            try:
                for line in process.stdout:
                    print(time.strftime("%X"), line[:600].rstrip())
                    if line == "reached\n":
                        reached.append(points[len(reached)])
                        if then is None or reached[-1] == killed_at:
                            process.kill()
                        else:
                            then()
                            print(file=process.stdin, flush=True)
                    elif line.startswith("sent "):
                        result.sent.append(json.loads(line.removeprefix("sent ")))
                    elif line.startswith("{"):
                        result.documents.append(json.loads(line))
                    else:
                        result.said += line
                process.wait()
            finally:
                process.kill()
        assert (process.returncode, reached) == (code, points), result.said
        return result

    def kill(self, *words: str, at: str) -> Result:
        return self.run(*words, at=at, code=-signal.SIGKILL)


def main() -> None:
    points, impatient = json.loads(sys.argv.pop(1)), sys.argv.pop(1)
    if impatient == str(True):
        boot_id.GOES_DOWN_WITHIN_S = fence_test.CUT_WITHIN_S = SHORT_S
        boot_id.BOOTS_WITHIN_S = 6 * SHORT_S
    send = LiveWriter.send

    async def hold(now: str, command: Command) -> None:
        when, _, pattern = (points[0] if points else "").partition(" ")
        if now == when and re.search(pattern, str(command)):
            del points[0]
            print("reached", flush=True)
            await asyncio.to_thread(sys.stdin.readline)

    async def send_and_hold(writer: LiveWriter, command: Command) -> CommandResult:
        await hold("before", command)
        print("sent", json.dumps(str(command)), flush=True)
        answer = await send(writer, command)
        await hold("after", command)
        return answer

    LiveWriter.send = send_and_hold
    cli.main()


if __name__ == "__main__":
    main()
