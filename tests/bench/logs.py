"""One error among a million lines of a node's log, beside `ssh NODE grep`."""

from __future__ import annotations

import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from bench.board import VMFERRY, command_s, environment
from bench.result_row import Row
from lab import Lab

_FILE = "/var/log/pacemaker/pacemaker.log.1"
_ERROR = "(log_executor_event) \terror: the needle"
_INFO = "(cib_process_request) \tinfo: Completed cib_modify operation for section status: OK (rc=0)"
_WRITE = '{ echo "$1$2"; seq -f "$1$3 version=0.9.%.0f" "$4"; } >"$0"'
_PEAK = (
    "import resource, subprocess, sys; assert b'needle' in subprocess.check_output(sys.argv[1:]);"
    "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss / 1024)"
)
"""Runs in a small process of its own: a child begins with the peak of its parent."""


def rows(lab: Lab, home: Path) -> Iterator[Row]:
    grep = ["ssh", "-F", str(lab.ssh_config), "alpha", "grep", "error:", _FILE]
    logs = [str(VMFERRY), "logs", "alpha", "--level=error", f"--since=@{time.time() - 2}"]
    logs += ["--host=alpha", f"--ssh-config={lab.ssh_config}"]
    head = lab.run("alpha", "date", "+%b %d %T.000 alpha pacemaker-based [90] ").rstrip("\n")
    peaks_mib = []
    try:
        for count in (20_000, 1_000_000):
            lab.run("alpha", "sh", "-c", _WRITE, _FILE, head, _ERROR, _INFO, count)
            measure = [sys.executable, "-c", _PEAK, *logs]
            peaks_mib.append(float(subprocess.check_output(measure, env=environment(home))))
            pairs = [(command_s(logs, home), command_s(grep, home)) for _ in range(5)]
            ours, theirs = map(statistics.median, zip(*pairs, strict=True))
            what = f"logs, one error in {count:,} lines"
            yield Row(what, ours, "s", "ssh alpha grep", theirs, "3 times it")
    finally:
        lab.run("alpha", "rm", "-f", _FILE)
    few, many = peaks_mib
    yield Row("logs, memory for 1,000,000 lines", many, "MiB", "for 20,000", few, "the same")
