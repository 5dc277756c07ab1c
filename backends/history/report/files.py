"""Read the files of an archive or a folder without trusting it.

Nothing is written to disk, and only regular files are read. Symbolic links can be ignored, because
their targets are in a report under their own names too. `tarfile` is not used for reading: it
takes extended headers of any size, stops silently at a damaged one, and is slow.
"""

from __future__ import annotations

import bz2
import gzip
import lzma
import os
import re
import struct
import tarfile
import zlib
from collections.abc import Callable, Iterator
from io import BufferedIOBase
from pathlib import Path
from typing import BinaryIO, NamedTuple

from msgspec import Struct

from backends.model.errors import BadConfiguration
from backends.model.replace import replace
from backends.model.text import bytes_text
from backends.pacemaker.xml import LIMIT_BYTES

MOST_FILES = 500_000
MOST_UNPACKED_BYTES = 32 << 30
_MOST_GROWTH = 200
"""An archive may unpack to this many times its size, or to `_ALWAYS_BYTES`. Logs shrink by less."""
_ALWAYS_BYTES = 512 << 20
_MOST_HEADER_BYTES = 64 << 10
_MOST_SEARCHED_BYTES = 32 << 20
_BLOCK = tarfile.BLOCKSIZE
_ZEROS = bytes(_BLOCK)
"""An archive ends with such blocks."""
_FIELDS = struct.Struct("100s24x12s12s8sc100s8s80x155s12x")
_OPENERS: dict[bytes, Callable[[BinaryIO], BufferedIOBase]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ": lzma.open,
}
_UNPACKERS = {b"\x28\xb5\x2f\xfd": "tar --zstd -xf", b"PK\x03\x04": "unzip"}
_LONG = {tarfile.GNUTYPE_LONGNAME: b"path", tarfile.GNUTYPE_LONGLINK: b"linkpath"}
_RECORD = re.compile(rb"^\d+ (path|linkpath|mtime(?==\d{1,11}(?:\.\d+)?$))=(.*)", re.MULTILINE)


class File(Struct, frozen=True):
    """`name`: empty if the report is only this file. `data`: its end, unless it `is_whole`."""

    name: str
    at: float
    data: bytes
    is_whole: bool = True


class _Header(NamedTuple):
    name: bytes
    kind: bytes
    size: int
    at: int
    target: bytes


class Files:
    """`wanted`: how many bytes to read at most from the file with a name; 0 to skip it."""

    def __init__(self, path: Path, wanted: Callable[[str], int]) -> None:
        self.path = path
        self.damage: list[str] = []
        self._wanted = wanted
        self._count = 0
        self._last = ""
        """The name of the last file in the archive so far, safe to show."""

    def __iter__(self) -> Iterator[File]:
        """Raises `BadConfiguration`, and `OSError` if the path itself cannot be read."""
        if self.path.is_dir():
            return self._in_folder()
        if not self.path.is_file():
            self.path.stat()
            raise BadConfiguration(f"{self.path} is not a file or a folder", fix="save it first")
        return self._in_file()

    def refuse(self, why: str) -> BadConfiguration:
        fix = "ask for a report that covers a shorter time"
        return BadConfiguration(f"{self.path} is too large for a report, because {why}", fix=fix)

    def _count_one(self) -> None:
        self._count += 1
        if self._count > MOST_FILES:
            raise self.refuse(f"it has more than {MOST_FILES:,} files")

    def _read(self, stream: BufferedIOBase, name: str, size: int, at: float) -> File:
        most = min(size, self._wanted(name))
        if most < size:
            stream.seek(size - most, os.SEEK_CUR)
        data = stream.read(most)
        if len(data) < most:
            raise EOFError
        return File(name, at if 0 <= at < 1e11 else 0.0, data, is_whole=most == size)

    def _in_folder(self) -> Iterator[File]:
        waiting = [*os.scandir(self.path.resolve())]
        while waiting:
            entry = waiting.pop()
            self._count_one()
            try:
                if entry.is_dir(follow_symlinks=False):
                    waiting += os.scandir(entry)
                elif entry.is_file(follow_symlinks=False) and self._wanted(entry.path):
                    with Path(entry).open("rb") as stream:
                        status = entry.stat()
                        yield self._read(stream, entry.path, status.st_size, status.st_mtime)
            except (OSError, EOFError):
                self.damage.append(f"{entry.path!r} cannot be read")

    def _in_file(self) -> Iterator[File]:
        with self.path.open("rb") as packed:
            magic, status = packed.peek(), os.fstat(packed.fileno())
            if tool := _UNPACKERS.get(magic[:4]):
                what = f"{self.path} is packed in a format that vmferry cannot read"
                raise BadConfiguration(what, fix=f"unpack it with `{tool}`, and open the folder")
            openers = [opener for each, opener in _OPENERS.items() if magic.startswith(each)]
            stream = openers[0](packed) if openers else packed
            most_bytes = min(max(_MOST_GROWTH * status.st_size, _ALWAYS_BYTES), MOST_UNPACKED_BYTES)
            try:
                block = stream.read(_BLOCK)
                if block[257:262] == b"ustar":
                    yield from self._in_tar(stream, block, most_bytes)
                else:
                    data = block + stream.read(LIMIT_BYTES)
                    yield File("", status.st_mtime, data, is_whole=len(data) <= LIMIT_BYTES)
            except (OSError, EOFError, MemoryError, lzma.LZMAError, zlib.error) as error:
                how = "truncated" if isinstance(error, EOFError) else "damaged"
                place = f" in or after {self._last}" if self._last else ""
                self.damage.append(f"the file is {how}{place}, so the rest is missing")

    def _in_tar(self, stream: BufferedIOBase, block: bytes, most_bytes: int) -> Iterator[File]:
        extended: dict[bytes, bytes] = {}
        seen: dict[str, File] = {}
        for name, kind, size, date, target in self._headers(stream, block, most_bytes):
            if kind in (tarfile.XHDTYPE, *_LONG):
                if size > _MOST_HEADER_BYTES:
                    raise self.refuse(f"one of its headers has {bytes_text(size)}")
                text = stream.read(size)
                extended.update([(_LONG[kind], text)] if kind in _LONG else _RECORD.findall(text))
                continue
            path, at = _text(extended.get(b"path", name)), float(extended.get(b"mtime", date))
            linked = seen.get(_text(extended.get(b"linkpath", target)))
            extended, self._last = {}, repr(path[-100:])
            if kind == tarfile.REGTYPE and self._wanted(f"/{path}"):
                seen[path] = self._read(stream, f"/{path}", size, at)
                yield seen[path]
            elif kind == tarfile.LNKTYPE and linked and self._wanted(f"/{path}"):
                yield replace(linked, name=f"/{path}")

    def _headers(self, stream: BufferedIOBase, block: bytes, most_bytes: int) -> Iterator[_Header]:
        """Leave the stream at the content of each. After a damaged one, search for the next."""
        end, searched, last, is_searching = 0, 0, block, False
        while len(block) == _BLOCK:
            header = _parse_header(block)
            end += _BLOCK + (header.size + -header.size % _BLOCK if header else 0)
            if end > most_bytes:
                raise self.refuse(f"it unpacks to more than {bytes_text(most_bytes)}")
            if header is not None:
                self._count_one()
                is_searching = False
                yield header
                stream.seek(end)
            elif (searched := searched + _BLOCK) > _MOST_SEARCHED_BYTES:
                raise OSError
            elif block != _ZEROS and not is_searching:
                is_searching, place = True, self._last or "its start"
                self.damage.append(f"the archive is damaged after {place}, so files may be missing")
            last, block = block, stream.read(_BLOCK)
        if last != _ZEROS:
            raise EOFError


def _parse_header(block: bytes) -> _Header | None:
    if block[257:262] != b"ustar":
        return None
    name, size, date, checksum, kind, target, magic, prefix = _FIELDS.unpack(block)
    try:
        # GNU tar writes a size of 8 GiB or more in binary.
        size = int.from_bytes(size[1:]) if size[0] == 0x80 else int(size.strip(b" \0"), 8)
        at, expected = int(date.strip(b" \0"), 8), int(checksum.strip(b" \0"), 8)
    except ValueError:
        return None
    if size < 0 or expected != sum(block) - sum(checksum) + sum(b" " * 8):
        return None
    if magic == tarfile.POSIX_MAGIC and prefix[0]:
        name = prefix.partition(b"\0")[0] + b"/" + name
    return _Header(name, kind, size, at, target)


def _text(field: bytes) -> str:
    return field.partition(b"\0")[0].decode(errors="replace")
