"""Read the files of an archive or a folder without trusting it.

Nothing is written to disk, and only regular files are read. Symbolic links can be ignored, because
their targets are in a report under their own names too. `tarfile` only parses single headers here:
it reads extended headers of any size, and stops silently at a damaged one.
"""

from __future__ import annotations

import bz2
import gzip
import lzma
import os
import re
import tarfile
import zlib
from collections.abc import Callable, Iterator
from io import BufferedIOBase
from pathlib import Path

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
_BLOCK = tarfile.BLOCKSIZE
_OPENERS: dict[bytes, Callable[[BufferedIOBase], BufferedIOBase]] = {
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


class Files:
    """`wanted`: how many bytes to read at most from the file with a name; 0 to skip it."""

    def __init__(self, path: Path, wanted: Callable[[str], int]) -> None:
        self.path = path
        self.damage: list[str] = []
        self._wanted = wanted
        self._count = 0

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
                how = "cut off" if isinstance(error, EOFError) else "damaged"
                self.damage.append(f"the file is {how}, so anything after that place is missing")

    def _in_tar(self, stream: BufferedIOBase, block: bytes, most_bytes: int) -> Iterator[File]:
        extended: dict[bytes, bytes] = {}
        seen: dict[str, File] = {}
        end, last = 0, block
        while len(block) == _BLOCK:
            self._count_one()
            header = self._parse_header(block)
            end += _BLOCK + header.size + -header.size % _BLOCK
            if end > most_bytes:
                raise self.refuse(f"it unpacks to more than {bytes_text(most_bytes)}")
            if header.type not in (tarfile.XHDTYPE, *_LONG):
                name = extended.get(b"path", b"").decode(errors="replace") or header.name
                target = extended.get(b"linkpath", b"").decode(errors="replace") or header.linkname
                at = float(extended.get(b"mtime", header.mtime))
                extended = {}
                if header.isreg() and self._wanted(f"/{name}"):
                    seen[name] = self._read(stream, f"/{name}", header.size, at)
                    yield seen[name]
                elif header.islnk() and target in seen and self._wanted(f"/{name}"):
                    yield replace(seen[target], name=f"/{name}")
            elif header.size > _MOST_HEADER_BYTES:
                raise self.refuse(f"one of its headers has {bytes_text(header.size)}")
            elif header.type == tarfile.XHDTYPE:
                extended.update(_RECORD.findall(stream.read(header.size)))
            else:
                extended[_LONG[header.type]] = stream.read(header.size).rstrip(b"\0")
            stream.seek(end)
            last, block = block, stream.read(_BLOCK)
        if any(last):  # An archive ends with zeros.
            raise EOFError

    def _parse_header(self, block: bytes) -> tarfile.TarInfo:
        """Return an empty file for a block that is no header, so that the next block is tried."""
        try:
            header = tarfile.TarInfo.frombuf(block, "utf-8", "replace")
        except tarfile.HeaderError:
            if any(block):
                self.damage.append("a part of the archive is damaged, so files may be missing")
            return tarfile.TarInfo()
        return header if header.size >= 0 else tarfile.TarInfo()
