"""Read a report."""

from __future__ import annotations

import re
import tarfile
from collections.abc import Iterator
from pathlib import Path

from backends.history.inputs.pe_files import PeFile, expand
from backends.history.report.contents import ReportContents
from backends.model.errors import BadConfiguration

_WANTED = re.compile(r"([^/]+)/(pengine/pe-\w+-\d+\.bz2|cib\.xml(?:\.live)?|[^/]*log[^/]*)$")
_DATE = re.compile(rb'execution-date="(\d+)"')


def _members(path: Path) -> Iterator[tuple[str, bytes, float]]:
    if path.is_dir():
        for each in path.rglob("*"):
            if each.is_file() and not each.is_symlink():
                yield str(each), each.read_bytes(), each.stat().st_mtime
    elif tarfile.is_tarfile(path):
        with tarfile.open(path) as archive:
            for member in archive:
                if member.isfile() and (content := archive.extractfile(member)):
                    yield member.name, content.read(), member.mtime
    else:
        data = path.read_bytes()
        text = expand(data, path.name) if data.startswith(b"BZh") else data
        yield "file/cib.xml", text, path.stat().st_mtime


def read_report(path: Path) -> ReportContents:
    """Blocks. Raises `BadConfiguration`."""
    inputs: dict[PeFile, bytes] = {}
    logs: dict[str, dict[str, bytes]] = {}
    cibs = []
    for name, data, at in _members(path):
        if not (found := _WANTED.search(name)):
            continue
        node, rest = found.groups()
        if "log" in rest:
            logs.setdefault(node, {})[rest] = data
            continue
        text = expand(data, name) if rest.endswith(".bz2") else data
        if (date := _DATE.search(text)) and not 0 <= at - int(date[1]) < 2:
            at = float(date[1])
        if rest.endswith(".bz2"):
            inputs[PeFile(node, rest.removeprefix("pengine/"), at, len(data))] = data
        cibs.append((b"<node_state" in text, at, text))
    if not cibs:
        raise BadConfiguration(f"{path} has no CIB")
    return ReportContents(path.name, max(at for _, at, _ in cibs), max(cibs)[2], inputs, logs)
