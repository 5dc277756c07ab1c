"""Small reports in the layouts of the collectors."""

from __future__ import annotations

import bz2
import io
import resource
import subprocess
import sys
import tarfile
from collections.abc import Iterable
from pathlib import Path

from support.paths import TESTS

THEN = 1_790_000_000


def cib(updates=1, *, date=None, epoch=5, quorum=1, status=True, inside="") -> bytes:
    executed = f' execution-date="{date}"' if date else ""
    states = '<node_state id="1" uname="alpha"/>' if status else ""
    return (
        f'<cib admin_epoch="0" epoch="{epoch}" num_updates="{updates}" have-quorum="{quorum}"'
        f"{executed}>\n<configuration>{inside}</configuration>\n<status>{states}</status>\n</cib>"
    ).encode()


def pe_input(date, updates=1) -> bytes:
    return bz2.compress(cib(updates, date=date))


def member(name, data=b"", at=THEN + 100, **attributes):
    header = tarfile.TarInfo(name)
    header.size, header.mtime = len(data), at
    for key, value in attributes.items():
        setattr(header, key, value)
    return header, data


def pack(file: Path, members: Iterable, compression="gz", form=tarfile.PAX_FORMAT) -> Path:
    with tarfile.open(file, f"w:{compression}", format=form) as archive:
        for header, data in members:
            archive.addfile(header, io.BytesIO(data))
    return file


def read_with_caps(path, seconds=5):
    """Return the damage or the error, from a process that has 300 MiB and so long on a core."""

    def cap():
        resource.setrlimit(resource.RLIMIT_AS, (300 << 20, 300 << 20))
        resource.setrlimit(resource.RLIMIT_CPU, (seconds, seconds))

    program = f"""
from pathlib import Path
from backends.history.report.reader import BadConfiguration, read_report
try:
    print(read_report(Path({str(path)!r})).damage)
except BadConfiguration as error:
    print(error)
"""
    argv = (sys.executable, "-c", program)
    return subprocess.check_output(argv, cwd=TESTS.parent, preexec_fn=cap, text=True, timeout=60)
