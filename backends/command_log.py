"""A log of every command that was sent, with its input and output, for the operator. It shows no
secrets."""

from __future__ import annotations

import logging
import time
from collections import deque
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import islice

from backends.aio.latest import Latest
from backends.model.plan import Excerpt, SentCommand
from backends.model.replace import replace
from backends.pacemaker.secrets import masked, redact_xml

EACH_BYTES = 16 << 10
"""How many bytes are kept of a command's stdin, stdout and stderr each: the beginning."""
ALL_CHARS = 2 << 20
"""How many characters are kept for all commands together. Beyond this, the oldest commands lose
their input and output."""


@contextmanager
def timed(node: str, what: str) -> Iterator[None]:
    """Write to the log of `--log` how long a node was waited for."""
    started = time.monotonic()
    try:
        yield
    finally:
        logging.getLogger("waited").debug("%.3f s %s: %r", time.monotonic() - started, node, what)


class CommandLog:
    """The newest commands. Readers of `changes` get each change."""

    def __init__(self, keep: int = 500, keep_chars: int = ALL_CHARS) -> None:
        self._keep_chars = keep_chars
        self._sent: deque[SentCommand] = deque(maxlen=keep)
        self._latest: Latest[tuple[SentCommand, ...]] = Latest()
        self._number = 0
        self._kept_chars = 0

    @property
    def sent(self) -> tuple[SentCommand, ...]:
        """The recorded commands, the oldest first."""
        return tuple(self._sent)

    def changes(self) -> AsyncIterator[tuple[SentCommand, ...]]:
        """Yield the whole list each time it changes."""
        return self._latest.read()

    @contextmanager
    def record(self, node: str, command: str, *, writes: bool = False) -> Iterator[Recorder]:
        """Record one command from start to end, however it ends."""
        self._number += 1
        entry = SentCommand(self._number, node, masked(command), time.time(), writes=writes)
        if self._sent and len(self._sent) == self._sent.maxlen:
            self._drop_one()
        self._sent.append(entry)
        self._publish()
        recorder = Recorder()
        started = time.monotonic()
        try:
            with timed(node, entry.command):
                yield recorder
        finally:
            done = replace(
                entry,
                duration_s=time.monotonic() - started,
                exit_status=recorder.exit_status,
                stdin=_kept(recorder.stdin),
                stdout=_kept(recorder.stdout),
                stderr=_kept(recorder.stderr),
            )
            for index in range(len(self._sent) - 1, -1, -1):
                if self._sent[index].number == entry.number:
                    self._sent[index] = done
                    self._kept_chars += done.kept_chars
                    break
            self._make_room()
            self._publish()

    def _drop_one(self) -> None:
        """Drop an old query rather than a change, so that polling does not push out the changes."""
        older = islice(self._sent, len(self._sent) // 2)
        index = next((index for index, sent in enumerate(older) if not sent.writes), 0)
        self._kept_chars -= self._sent[index].kept_chars
        del self._sent[index]

    def _make_room(self) -> None:
        """Delete the input and output of the oldest commands, but keep the commands themselves."""
        for index, sent in enumerate(self._sent):
            if self._kept_chars <= self._keep_chars:
                return
            if sent.kept_chars:
                self._sent[index] = replace(sent, stdin=None, stdout=None, stderr=None)
                self._kept_chars -= sent.kept_chars

    def _publish(self) -> None:
        self._latest.publish(self.sent)


class Recorder:
    """The sender sets these: the command's input, its output and its exit status."""

    exit_status: int | None = None
    stdin: bytes | None = None
    stdout: bytes | None = None
    stderr: bytes | None = None


def _kept(data: bytes | None) -> Excerpt | None:
    """Keep the beginning. A tag that is cut in the middle is left out: `masked` might not recognize
    a secret in it."""
    if data is None:
        return None
    head = data[:EACH_BYTES]
    if len(head) < len(data) and head.rfind(b"<") > head.rfind(b">"):
        head = head[: head.rfind(b"<")]
    text = head.decode(errors="replace")
    return Excerpt(partial(redact_xml, text), len(text), len(data) - len(head))
