"""Measure what could pile up on a node of the lab, without vmferry's code."""

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, fields
from pathlib import Path

from lab.node import Node
from lab.system import call

_MOUNTS = ("/tmp", "/run", "/dev/shm", "/srv/lab/bricks")
"""What a node writes to besides its overlay."""


@dataclass(frozen=True)
class Footprint:
    files: Counter[str] = field(default_factory=Counter)
    """By directory."""
    file_bytes: Counter[str] = field(default_factory=Counter)
    """By path."""
    processes: Counter[str] = field(default_factory=Counter)
    """By program, as are the next three."""
    threads: Counter[str] = field(default_factory=Counter)
    descriptors: Counter[str] = field(default_factory=Counter)
    memory_bytes: Counter[str] = field(default_factory=Counter)
    cib: Counter[str] = field(default_factory=Counter)

    def __sub__(self, earlier: Footprint) -> Footprint:
        """Return only what has grown."""
        return Footprint(*(getattr(self, name) - getattr(earlier, name) for name in KINDS))

    def __and__(self, other: Footprint) -> Footprint:
        """Return the lesser of each figure."""
        return Footprint(*(getattr(self, name) & getattr(other, name) for name in KINDS))


KINDS = tuple(each.name for each in fields(Footprint))


def measure(node: Node) -> Footprint:
    found = Footprint()
    _add_files(found, node.directory / "upper", "")
    for mount in _MOUNTS:
        _add_files(found, node.root / mount.lstrip("/"), mount)
    for process in node.root.glob("proc/[0-9]*"):
        with suppress(FileNotFoundError, ProcessLookupError):  # It has just ended.
            _add_process(found, process)
    cib = node.run("cibadmin", "--query")
    found.cib.update(bytes=len(cib), attributes=cib.count("<nvpair "))
    found.cib["epoch"] = int(re.findall(r' epoch="(\d+)"', cib)[0])
    return found


def report(title: str, before: dict[str, Footprint], after: dict[str, Footprint]) -> None:
    print(f"\nGrowth {title}")
    for node in before:
        grown = after[node] - before[node]
        for kind in KINDS:
            print(f"  {node}, {kind}: {dict(getattr(grown, kind).most_common())}", flush=True)


def list_rotated_logs(node: Node) -> set[str]:
    """Return the files that the node's logrotate would rotate, by its own dry run."""
    said = node.run("sh", "-c", "LC_ALL=C logrotate --debug /etc/logrotate.conf 2>&1", check=False)
    considered = re.findall(r"^considering log (\S+)", said, re.MULTILINE)
    return set(considered) - set(re.findall(r'skipping "(\S+)"', said))


def _add_files(found: Footprint, directory: Path, mount: str) -> None:
    # Files vanish while find runs, and it then fails.
    listed = call(
        "find", directory, "-xdev", "-mindepth", 1, "-printf", r"%y %s /%P\n", check=False
    )
    for line in listed.splitlines():
        kind, size, name = line.split(" ", 2)
        path = Path(mount + name)
        found.files[str(path.parent)] += 1
        if kind == "f":
            found.file_bytes[str(path)] = int(size)


def _add_process(found: Footprint, process: Path) -> None:
    status = dict(re.findall(r"^(\w+):\s+(\S+)", (process / "status").read_text(), re.MULTILINE))
    program = status["Name"]
    found.descriptors[program] += len(list((process / "fd").iterdir()))
    found.processes[program] += 1
    found.threads[program] += int(status["Threads"])
    found.memory_bytes[program] += 1024 * int(status.get("RssAnon", 0))  # A zombie has none.
