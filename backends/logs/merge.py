"""The lines of all nodes in chronological order: bounded, filtered, and with repeats folded."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from operator import attrgetter

from msgspec import Struct

from backends.logs.sources import DENIED
from backends.model.cluster import Cluster
from backends.model.logs import Level, LogLine, LogRequest, Source
from backends.model.replace import replace

_AT = attrgetter("at")


class MergedLog:
    """The newest `keep` lines, oldest first. `dropped` counts the others."""

    def __init__(self, keep: int) -> None:
        self._keep = keep
        self.lines: list[LogLine] = []
        self.dropped = 0

    def add(self, lines: Iterable[LogLine]) -> None:
        """Insert lines where they belong. Lines of the same time stay in the order in which they
        came."""
        self.lines.extend(lines)
        self.lines.sort(key=_AT)  # fast, since nearly all of them are in order
        excess = len(self.lines) - self._keep
        if excess > 0:
            del self.lines[:excess]
            self.dropped += excess


class HeldBack:
    """Holds lines back until those of slower nodes have come, for output that cannot be changed
    later. Times are on any clock that only goes forward."""

    def __init__(self, hold_s: float) -> None:
        self._hold_s = hold_s
        self._held: list[tuple[LogLine, float]] = []

    def add(self, lines: Iterable[LogLine], now: float) -> None:
        self._held.extend((line, now) for line in lines)
        self._held.sort(key=lambda held: held[0].at)

    def ready(self, now: float) -> Sequence[LogLine]:
        """The lines that have waited long enough, and all older ones, in order."""
        waited = [at for at, (_, came) in enumerate(self._held, 1) if came <= now - self._hold_s]
        return self._release(waited[-1] if waited else 0)

    def rest(self) -> Sequence[LogLine]:
        """All that are still held, in order."""
        return self._release(len(self._held))

    def _release(self, count: int) -> Sequence[LogLine]:
        released = [line for line, _ in self._held[:count]]
        del self._held[:count]
        return released


class LogFilter(Struct, frozen=True):
    """Which lines are shown. `None` lets everything pass."""

    vm: str | None = None
    node: str | None = None
    source: Source | None = None
    level: Level = Level.DEBUG
    text: str = ""
    """All words of it have to occur in a line: in its text, or in the names of its node, program
    or VMs."""

    def passes(self, line: LogLine) -> bool:
        return (
            line.level <= self.level
            and (self.vm is None or self.vm in line.vms)
            and (self.node is None or self.node == line.node)
            and (self.source is None or self.source is line.source)
            and (not self.text or self._matches(line))
        )

    def _matches(self, line: LogLine) -> bool:
        words = (line.node, line.source, line.program, line.level.word, line.text, *line.vms)
        text = "\n".join(words).casefold()
        return all(part in text for part in self.text.casefold().split())

    def narrow(self, request: LogRequest, cluster: Cluster) -> LogRequest:
        """The request with which the nodes apply this filter themselves, before any limit. They
        may send more than passes, but never less."""
        domains = {vm.id: vm.domain or vm.id for vm in cluster.vms}
        labels = [*Source, "libvirtd", *(level.word for level in Level)]
        labels += [node.name.casefold() for node in cluster.nodes]
        choices = []
        for word in map(_plain_part, self.text.casefold().split()):
            if not any(word in label for label in labels):  # these need not be in the raw line
                named = (name for vm, name in domains.items() if word in vm.casefold())
                choices.append([word, *(name for name in named if word not in name.casefold())])
        patterns = [any_word(each) for each in choices]
        if self.vm is not None:
            domains = {self.vm: domains.get(self.vm, self.vm)}
            # A denial may name only the guest's UUID or one of its files.
            patterns.append(f"{any_word([self.vm, domains[self.vm]])}|{DENIED}")
        return replace(
            request,
            sources=request.sources if self.source is None else (self.source,),
            domains=tuple(domains.values()),
            patterns=tuple(patterns),
        )


def any_word(words: Iterable[str]) -> str:
    """A pattern of `LogRequest` for the lines that contain one of these words."""
    return "|".join(dict.fromkeys(_plain_part(word).replace(".", "[.]") or "." for word in words))


def _plain_part(word: str) -> str:
    """The longest part that reads the same in a file, in JSON and in each locale."""
    return max(re.split(r"[^A-Za-z0-9_.:/@=,-]", word), key=len)


@dataclass(slots=True)
class FoldedLine:
    """A line, and how many times the node has logged it in a row."""

    line: LogLine
    times: int = 1

    @property
    def ending(self) -> str:
        """What follows the text of a repeated line: ` … 12 times`."""
        return f" … {self.times} times" if self.times > 1 else ""


def fold(lines: Iterable[LogLine]) -> Sequence[FoldedLine]:
    """Fold a line into the one before it of the same node and program, if they say the same.

    Lines of other nodes and programs may be between them: two nodes often repeat themselves at the
    same time.
    """
    folded: list[FoldedLine] = []
    last: dict[tuple[str, str], tuple[str, FoldedLine]] = {}
    for line in lines:
        # What Pacemaker adds after ` | `, such as the key of a transition, differs each time.
        sender, text = (line.node, line.program), line.text.partition(" | ")[0]
        before = last.get(sender)
        if before is not None and before[0] == text:
            before[1].times += 1
        else:
            entry = FoldedLine(line)
            folded.append(entry)
            last[sender] = text, entry
    return folded
