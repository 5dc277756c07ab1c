"""Recorded histories, placed on nodes that are folders on this machine."""

from __future__ import annotations

import io
import json
import re
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from backends.backend import CommandResult
from backends.history.remote import NodeHistory
from support.history.folders import Folders
from support.paths import TESTS

SAMPLES = TESTS / "samples/pasts"
_INPUT = re.compile(r"([^/]+)/(pe-\w+-\d+)\.xml")


class Past(Folders):
    """Nodes with the records of a sample. `expected`: what is to be told of it."""

    def __init__(
        self, base: Path, files: Mapping[str, tuple[bytes, float]], nodes: Sequence[str] = ()
    ) -> None:
        found = [match for name in files if (match := _INPUT.fullmatch(name))]
        super().__init__(base, nodes or sorted({match[1] for match in found}))
        for match in found:
            text, at = files[match[0]]
            self.put(match[1], f"{match[2]}.bz2", text, at)
        self.present = files.get("present.xml", (b"", 0.0))[0]
        self._fencings = files.get("fencings.xml", (b"", 0.0))[0]
        self.expected: Mapping[str, Any] = json.loads(files.get("expect.json", (b"{}", 0.0))[0])

    @classmethod
    def of(cls, sample: Path, base: Path) -> Past:
        with tarfile.open(sample) as archive:
            return cls(base, dict(_files(archive)))

    async def ask(
        self, node: str | None, argv: Sequence[str], stdin: bytes = b"", *, timeout_s: float = 10.0
    ) -> CommandResult:
        if argv[0] == "stonith_admin":
            return CommandResult(0 if self._fencings else 1, self._fencings)
        return await super().ask(node, argv, stdin, timeout_s=timeout_s)

    @property
    def record(self) -> NodeHistory:
        return NodeHistory(self)


def _files(archive: tarfile.TarFile) -> Iterator[tuple[str, tuple[bytes, float]]]:
    for member in archive:
        content = archive.extractfile(member) or io.BytesIO()
        yield member.name, (content.read(), member.mtime)
