"""Find the logs among the files of a report, and join each with its rotated parts."""

from __future__ import annotations

import heapq
import re
from collections.abc import Mapping

from backends.history.report.files import File, Files, label
from backends.model.text import bytes_text

MOST_LOG_BYTES = 16 << 20
MOST_BYTES_OF_LOGS = 128 << 20

_LOG = re.compile(
    r"/(var/log/(?:libvirt|libvirt/qemu|pacemaker|corosync|cluster)/[^/]+\.log"
    r"|(?:var/log/)?(?:messages|syslog|pacemaker\.log|corosync\.log|ha-log)|journal\w*\.log"
    r"|[\w.-]+\.extract\.txt|(?:ha|cluster)-log\.txt|vmferry-[\w-]+\.txt)"
    r"(?:[.-](\d[\d._-]{0,30}))?(?:\.txt)?\Z"
)
"""The path in the node's folder, and the number or date that logrotate has added."""
_TAILED = re.compile(
    r"/sos_strings/\w+/(var\.log\.(?:(?:libvirt\.qemu|libvirt|pacemaker|corosync|cluster)\."
    r"(?=[^/]+\.log))?)([^/]+)\.tailed\Z"
)
"""Where sos puts the end of a long log."""


def find_log(name: str) -> re.Match[str] | None:
    return _LOG.search(_TAILED.sub(lambda m: f"/{m[1].replace('.', '/')}{m[2]}", name))


class LogFiles:
    def __init__(self, files: Files) -> None:
        self._files = files
        self._kept: list[tuple[bool, float, str, int, File]] = []
        """A heap. The oldest rotated log is the first to go, and after those the longest log."""
        self._count = self._bytes = 0

    @property
    def files(self) -> list[File]:
        return [entry[-1] for entry in self._kept]

    def add(self, file: File, *, is_rotated: bool) -> None:
        self._count += 1
        self._bytes += len(file.data)
        worth = file.at if is_rotated else -len(file.data)
        heapq.heappush(self._kept, (not is_rotated, worth, file.name, self._count, file))
        while self._bytes > MOST_BYTES_OF_LOGS:
            dropped = heapq.heappop(self._kept)[-1]
            self._bytes -= len(dropped.data)
            self._files.forget(dropped)
            self._note(
                dropped.name, f"was skipped, since the logs exceed {bytes_text(MOST_BYTES_OF_LOGS)}"
            )

    def by_node(self, nodes: Mapping[str, str]) -> dict[str, dict[str, bytes]]:
        """`nodes`: by their folders. Return the logs by node, and then by path."""
        # crmsh has the same log under two names. The later one, `pacemaker.log`, says more.
        files = sorted(self.files, key=lambda file: file.name)
        distinct = {(each.name.rpartition("/")[0], each.data): each for each in files}
        parts: dict[tuple[str, str, tuple[int, str]], bytes] = {}
        for file in sorted(distinct.values(), key=lambda file: -file.at):
            found = find_log(file.name)
            if found is None or (node := nodes.get(found.string[: found.start()])) is None:
                if found and found[1].startswith("var/"):
                    self._note(file.name, "was skipped, since it is not known which node wrote it")
                continue
            text = file.data if file.is_whole else file.data.partition(b"\n")[2]
            name = f"{node}/{found.string.rpartition('/')[2]}"
            if not parts.setdefault((node, found[1], _place(found[2])), text).startswith(text):
                self._note(name, "is in the report twice, so the older one was skipped")
            elif not file.is_whole or file.name.endswith(".tailed"):
                self._note(name, "is too long, so only its end was read")
        logs: dict[str, dict[str, list[bytes]]] = {}
        for (node, path, _), text in sorted(parts.items()):
            logs.setdefault(node, {}).setdefault(path, []).append(text)
        return {node: {p: b"\n".join(own[p]) for p in own} for node, own in logs.items()}

    def _note(self, name: str, what: str) -> None:
        self._files.damage.append(f"{label(name)} {what}")


def _place(rotation: str | None) -> tuple[int, str]:
    """Sort the parts of a log, oldest first. A higher number is older, and a higher date newer."""
    if rotation is None:
        return 1, ""
    return (-int(rotation), "") if rotation.isdecimal() and len(rotation) < 6 else (0, rotation)
