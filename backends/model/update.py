"""The site's update command on a node: how it is started, and how its state is read. Pure.

It runs in a session of its own, so that neither a lost connection nor the end of vmferry stops a
package manager half-way. Each attempt has a log file on the node, and gets a second file with its
exit status. A lock is held for as long as it runs.
"""

from __future__ import annotations

import base64
import re
import shlex
from enum import StrEnum
from hashlib import sha256

from msgspec import Struct

from backends.model.concealment import REDACTED
from backends.model.findings import Probe, ProbeResult
from backends.model.plan import Command

CHUNK_BYTES = 256 << 10
"""The most output that one probe returns."""

# The command does not inherit the lock: a daemon that it starts would hold it for ever.
_WRAPPER = ("sh", "-c", 'exec >>"$1" 2>&1; sh -c "$2" 9>&-; echo $? >"$1.status"')
# `cat` ends when the wrapper has redirected its output, and so has left this session.
START = (
    'set -e; cd /; (umask 077; mkdir -p "${1%/*}"); [ ! -e "$1" ] || exit 0; '
    'exec 9>>"${1%/*}/update.lock"; '
    'flock -w 2 9 || { echo "another update is still running" >&2; exit 1; }; '
    '[ ! -e "$1" ] || exit 0; : >"$1"; log=$1 update=$2; shift 2; '
    'setsid -f "$@" vmferry-update "$log" "$update" </dev/null | cat'
)
# The lock is tested first: an update that ends in between has written its status by then.
_READ = """
state=lost
flock -n -s 9 2>/dev/null 9<"${1%/*}/update.lock" || state=running
[ ! -s "$1.status" ] || state="ended $(cat "$1.status")"
[ -e "$1" ] || state=absent
echo "$state"
[ "$state" = absent ] || tail -c "+$2" "$1" | head -c "$3" | base64
"""
_STATE = re.compile(r"(absent|running|lost)|ended (\d{1,3})")
_ESCAPE = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*\x07?|[ -/]*[0-~])")
_LONGEST_LINE = 2000


class UpdateState(StrEnum):
    ABSENT = "absent"
    RUNNING = "running"
    ENDED = "ended"
    LOST = "lost"
    """It was started, but is gone without an exit status."""


class UpdateReading(Struct, frozen=True):
    state: UpdateState
    exit_status: int | None
    output: bytes


def name_log(mark: str, node: str, attempt: int = 1) -> str:
    """Return the log file of one attempt, in the rolling reboot that has this mark."""
    run = sha256(f"{mark} {node}".encode()).hexdigest()[:8]
    return f"/var/log/vmferry/update-{run}-{attempt}.log"


def start_update(node: str, update: str, log: str) -> Command:
    """Start a line of shell in the background. Sending this twice starts it once."""
    return Command(("sh", "-c", START, "vmferry", log, update, *_WRAPPER), f"update {node}", node)


def is_update_process(line: str) -> bool:
    """Return whether this line of `ps` shows a running update."""
    return f"{_WRAPPER[-1]} vmferry-update " in line


def drop_update(text: str) -> str:
    """Cut a text where it begins to quote the site's update command, which may have any secret."""
    start, mark, _ = text.partition(" vmferry-update ")
    return f"{start}{mark}{REDACTED}" if mark else text


def probe_update(log: str, offset_bytes: int) -> Probe:
    """Ask for the state of an attempt, and for its output from this offset on."""
    arguments = shlex.join((log, str(offset_bytes + 1), str(CHUNK_BYTES)))
    return Probe("update", f"set -- {arguments}{_READ}")


def parse_reading(result: ProbeResult) -> UpdateReading | None:
    """Parse the answer to `probe_update`. Return `None` if it is missing or damaged."""
    first, _, rest = result.stdout.partition("\n")
    found = _STATE.fullmatch(first)
    if not result.ok or found is None:
        return None
    try:
        output = base64.b64decode(rest)
    except ValueError:
        return None
    if found[1]:
        return UpdateReading(UpdateState(found[1]), None, output)
    return UpdateReading(UpdateState.ENDED, int(found[2]), output)


def to_plain_text(line: bytes) -> str:
    """Remove colours and control characters. Of a progress bar, keep the last state."""
    text = _ESCAPE.sub("", line.decode(errors="replace"))
    text = text.rstrip().rpartition("\r")[2].expandtabs()
    return "".join(filter(str.isprintable, text[:_LONGEST_LINE]))
