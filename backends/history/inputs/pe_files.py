"""The files in which Pacemaker's scheduler records its inputs: how to list, fetch and read them.

Each run of the scheduler saves its complete input, the CIB with its status, on the node that is the
DC (`PE_STATE_DIR`, pacemaker-schedulerd of 2.1 and 3.0). An unchanged input is not saved again. The
file numbers start again after a while (`pe-input-series-max`), so only the dates give the order.
Pure.
"""

from __future__ import annotations

import bz2
import io
import re
import tarfile
from bisect import bisect_right
from collections.abc import Iterable, Sequence

from msgspec import Struct

from backends.model.errors import BadAnswer

DIRECTORY = "/var/lib/pacemaker/pengine"

LIST = (
    *("find", DIRECTORY, "-maxdepth", "1", "-type", "f", "-name", "pe-*.bz2"),
    *("-printf", r"%f %s %T@\n"),
)

_LINE = re.compile(r"(pe-(?:input|warn|error)-[0-9]+\.bz2) ([0-9]+) ([0-9]+(?:\.[0-9]+)?)")
_MOST_BYTES = 64 << 20
"""No CIB is larger. Without a limit, a damaged file could fill the memory."""
_MOST_GROWTH = 1000
"""bzip2 shrinks even a very uniform CIB by far less."""


class PeFile(Struct, frozen=True):
    """One recorded input on a node. `at`: when it was written, in epoch seconds by that node's
    clock."""

    node: str
    name: str
    at: float
    size_bytes: int


def parse_list(node: str, answer: bytes) -> tuple[PeFile, ...]:
    """Parse a node's answer to `LIST`. Lines that do not describe such a file are ignored."""
    found = map(_LINE.fullmatch, answer.decode(errors="replace").splitlines())
    return tuple(
        PeFile(node, line[1], float(line[3]), int(line[2])) for line in found if line is not None
    )


def fetch(files: Iterable[PeFile]) -> tuple[str, ...]:
    """The command that returns these files in one archive, as they are."""
    options = ("--file=-", "--blocking-factor=1", "--ignore-failed-read", "--numeric-owner")
    names = (file.name for file in files)
    return ("tar", "--create", *options, f"--directory={DIRECTORY}", "--", *names)


def parse_fetch(answer: bytes) -> dict[str, bytes]:
    """The files of one archive, still compressed. A file that was cut off is left out."""
    files: dict[str, bytes] = {}
    try:
        with tarfile.open(fileobj=io.BytesIO(answer), mode="r:") as archive:
            for member in archive:
                content = archive.extractfile(member)
                if content is not None:
                    files[member.name] = content.read()
    except tarfile.TarError:
        pass
    return files


def expand(compressed: bytes, what: str) -> bytes:
    """Decompress a bzip2 stream. Raises `BadAnswer` if it is cut off or damaged."""
    expander = bz2.BZ2Decompressor()
    most_bytes = min(_MOST_BYTES, _MOST_GROWTH * len(compressed))
    try:
        text = expander.decompress(compressed, most_bytes)
    except OSError as error:
        raise BadAnswer(f"{what} is damaged: {error}") from error
    if not expander.eof:
        raise BadAnswer(f"{what} is {'truncated' if expander.needs_input else 'too large'}")
    return text


def expand_file(file: PeFile, compressed: bytes | None) -> bytes | BadAnswer:
    """The text of a file, or the error that says what is wrong with it."""
    what = f"{file.name} of {file.node}"
    if compressed is None:
        return BadAnswer(f"{what} is gone")
    try:
        return expand(compressed, what)
    except BadAnswer as error:
        return error


def by_date(files: Iterable[PeFile]) -> tuple[PeFile, ...]:
    return tuple(sorted(files, key=lambda file: (file.at, file.node, len(file.name), file.name)))


def before(files: Sequence[PeFile], at: float) -> PeFile | None:
    """The newest file at or before a moment. `files` are sorted by time."""
    place = bisect_right(files, at, key=lambda file: file.at)
    return files[place - 1] if place else None


def after(files: Sequence[PeFile], at: float) -> PeFile | None:
    """The oldest file after a moment. `files` are sorted by time."""
    place = bisect_right(files, at, key=lambda file: file.at)
    return files[place] if place < len(files) else None


def neighbours(files: Sequence[PeFile], file: PeFile) -> list[PeFile]:
    """The last file of each other node before this one, and the next one after it."""
    found: list[PeFile] = []
    for node in sorted({each.node for each in files} - {file.node}):
        own = [each for each in files if each.node == node]
        found += filter(None, (before(own, file.at), after(own, file.at)))
    return found
