"""The time and memory to open a large report, next to `tar tf` on the same file."""

from __future__ import annotations

import bz2
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from bench.board import VMFERRY
from bench.result_row import Row, timed_s
from support.history.report_files import member, pack
from support.paths import TESTS
from support.terminal import Terminal

INPUTS = 4000
ROUNDS = 3
ENDED_AT = 1_790_000_000
_READ = """
import re, sys, time
from pathlib import Path
from backends.history.report.reader import read_report
started = time.monotonic()
assert not read_report(Path(sys.argv[1])).damage
peak = re.search(r"VmHWM:\\s*(\\d+)", Path("/proc/self/status").read_text())[1]
print([time.monotonic() - started, int(peak) / 1024])
"""


def rows() -> Iterator[Row]:
    """crm_report packs with bzip2 and loses the inputs' dates; crmsh uses gzip and keeps them."""
    cib = (TESTS / "samples/cib-after.xml").read_bytes()
    inputs = [_input(cib, number) for number in range(INPUTS)]
    with tempfile.TemporaryDirectory() as folder:
        home = Path(folder)
        empty = pack(home / "empty.tar.gz", _members(cib, inputs[-1:], 1, has_dates=True))
        start_s, _ = min(_board(empty) for _ in range(ROUNDS))
        for compression, has_dates in (("bz2", False), ("gz", True), ("gz", False)):
            what = (
                f"{INPUTS} inputs in a tar.{compression}, dates {'kept' if has_dates else 'lost'}"
            )
            members = _members(cib, inputs, 1, has_dates=has_dates)
            file = pack(home / f"report.tar.{compression}", members, compression)
            listed_s = min(_list_s(file) for _ in range(ROUNDS))
            read_s, _ = min(_read(file) for _ in range(ROUNDS))
            yield Row(f"reading {what}", read_s, "s", "tar tf", listed_s, "ratio 2")
            board_s, mebibytes = min(_board(file) for _ in range(ROUNDS))
            beside = "twice tar tf, and the board of one input"
            yield Row("  its board", board_s, "s", beside, 2 * listed_s + start_s, "ratio 1")
            yield Row("  its board's memory", mebibytes, "MiB", wanted="300 MiB")
        small_s, small = _read(file)
        large_s, large = _read(pack(file, _members(cib, inputs, 10, has_dates=False)))
        yield Row("reading ten times as many", large_s, "s", "a tenth", small_s, "ratio 10")
        yield Row("  its memory", large, "MiB", "a tenth", small, "ratio 10")


def _input(cib: bytes, number: int) -> tuple[int, bytes]:
    at = ENDED_AT - 20 * (INPUTS - number)
    own = b'num_updates="%d" execution-date="%d"' % (number, at)
    return at, bz2.compress(re.sub(rb'num_updates="\d+"', own, cib, count=1))


def _members(cib: bytes, inputs: list[tuple[int, bytes]], nodes: int, *, has_dates: bool):
    yield member("report/node0/cib.xml.live", cib, ENDED_AT)
    for node in range(nodes):
        for number, (at, data) in enumerate(inputs):
            name = f"report/node{node}/pengine/pe-input-{number}.bz2"
            yield member(name, data, at if has_dates else ENDED_AT)


def _list_s(file: Path) -> float:
    return timed_s(lambda: subprocess.run(("tar", "tf", file), capture_output=True, check=True))


def _read(file: Path) -> list[float]:
    """Seconds and MiB, in a process of its own."""
    argv = (sys.executable, "-c", _READ, file)
    return json.loads(subprocess.check_output(argv, cwd=TESTS.parent))


def _board(file: Path) -> tuple[float, float]:
    """Seconds until the first VM is shown, and the most MiB until then."""
    started = time.monotonic()
    environment = {"PATH": os.environ["PATH"], "HOME": str(file.parent)}
    with Terminal([str(VMFERRY), str(file)], environment) as terminal:
        terminal.until_sees("● ")
        took_s = time.monotonic() - started
        status = Path(f"/proc/{terminal.process.pid}/status").read_text()
    return took_s, int(re.search(r"VmHWM:\s*(\d+)", status)[1]) / 1024
