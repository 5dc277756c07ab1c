"""What the nodes of the simulated cluster have logged, in the words and forms of Debian 12."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import islice
from typing import NamedTuple

from backends.model.logs import Level, LogRequest, Source

REMARKS = ("zone +0000", *(f"begins {source} 0" for source in Source), "read 0")
"""Those of a node whose logs lack nothing."""
_KEPT = 20_000
_STEP_S = 0.00001
"""Lines of the same simulated moment follow each other by this much."""
_MESSAGE_S = 0.012
"""How long a message takes from one node to another, and until it is logged there."""
_PIDS = {"pacemaker-schedulerd": 104, "pacemaker-fenced": 101}


class Logged(NamedTuple):
    """One line. `at` is the true time, whatever the node's clock says."""

    at: float
    node: str
    source: Source
    program: str
    level: Level
    text: str


@dataclass(slots=True)
class NodeLogs:
    """The newest lines of all nodes."""

    _lines: deque[Logged] = field(default_factory=lambda: deque(maxlen=_KEPT))
    count: int = 0
    """How many lines were ever logged."""

    def write(
        self,
        at: float,
        node: str,
        program: str,
        text: str,
        level: Level = Level.NOTICE,
        source: Source = Source.PACEMAKER,
    ) -> None:
        """`program`: for `Source.QEMU`, the domain."""
        if self._lines:
            last = self._lines[-1]
            at = max(at, last.at + (_STEP_S if last.node == node else _MESSAGE_S))
        self._lines.append(Logged(at, node, source, program, level, text))
        self.count += 1

    def after(self, count: int) -> Iterator[Logged]:
        """The lines that were logged after the first `count`, as far as they are kept."""
        return islice(self._lines, max(0, len(self._lines) - (self.count - count)), None)


def printed(logged: Logged, ahead_s: float, request: LogRequest) -> str | None:
    """The line as `logs.script` prints it; `None` if it is not requested. `ahead_s`: how
    far the clock of its node is ahead."""
    at, source = logged.at + ahead_s, logged.source
    until = float("inf") if request.until is None else request.until
    if source not in request.sources or not request.since <= at <= until:
        return None
    moment = f"{datetime.fromtimestamp(at, UTC):%Y-%m-%d %H:%M:%S.%f}"[:-3]
    if source is Source.QEMU:
        wanted = logged.program in request.domains
        return f"qemu:{logged.program}\t{moment}+0000: {logged.text}" if wanted else None
    if logged.level > max(request.level, Level.NOTICE):
        return None
    word = logged.level.word
    if source is Source.LIBVIRT:
        return f"libvirt:{moment}+0000: 73: {word} : {logged.text}"
    if source is Source.COROSYNC:
        return f"corosync:{moment} [78] {logged.node} corosync {word:<7} {logged.text}"
    pid = _PIDS.get(logged.program, 105)
    return f"pacemaker:{moment} {logged.node} {logged.program:<20}[{pid}] \t{word}: {logged.text}"
