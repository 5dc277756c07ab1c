"""Run all probes of a node in a single shell script, and parse its output. Pure.

A few probes run at a time, two for each CPU, and the time limit of each counts from its own start.
Their number grows while time passes, so that probes that hang hold up the others only briefly, even
if no signal can end them. Their output is kept in a private directory in memory, which the script
deletes at its end.

The script times its own first commands, and stretches all limits on a slow node. That also works
for the first command on a connection, before which `Pace` knows nothing.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from math import ceil

from backends.aio.limits import MOST_SLOWNESS, stretch
from backends.model.findings import Probe, ProbeResult
from backends.model.shell import TEMPORARY_DIRECTORY

MOST_BYTES = 4 << 20
"""The limit for each output stream of a probe."""
_GRACE_S = 2
_MORE_EACH_TICK = 2

COMMAND = ("sh", "-s")

_HEAD = rf"""
main() {{
LC_ALL=C PATH=$PATH:/usr/sbin:/sbin; export LC_ALL PATH; unset DISPLAY SSH_ASKPASS
umask 077
read -r began _ </proc/uptime || began=0
{TEMPORARY_DIRECTORY}
trap : ALRM
ulimit -c 0; ulimit -f {MOST_BYTES // 512}
"""

# A healthy node runs mktemp, mkfifo and nproc within one step of /proc/uptime, or at most two.
# Each line in the pipe lets one probe start. Each line on stderr tells the caller to wait on.
_TURNS = r"""mkfifo "$dir/turns" && exec 8<>"$dir/turns" || exec 8<>/dev/null
cpus=$(nproc 2>/dev/null) || cpus=2
read -r now _ </proc/uptime || now=0
slow=$((${{now%.*}}${{now#*.}} - ${{began%.*}}${{began#*.}} - 1))
slow=$((slow < {least} ? {least} : slow > {most} ? {most} : slow))
i=0
while [ $i -lt $((2 * cpus + 2)) ]; do echo; i=$((i + 1)); done >&8
(
  while (exec sleep $(({tick} * slow)) 2>/dev/null) && [ -d "$dir" ]; do
    printf '{more}' >&8; echo >&2
  done
) </dev/null >/dev/null & ticker=$!
"""

_EACH = r"""read -r _ <&8
(
  timeout -k 1 $(({limit} * slow)) sh -c {script} >"$dir/{n}.out" 2>"$dir/{n}.err" 8>&-
  echo $? >"$dir/{n}.rc"; echo >&8
) </dev/null >/dev/null 2>&1 & all="$all $!"
"""

_TAIL = r"""(
  i=0
  while [ -d "$dir" ] && [ $i -lt $(({longest} * slow + {grace})) ]; do sleep 1; i=$((i + 1)); done
  [ -d "$dir" ] && kill -s ALRM $$
) </dev/null >/dev/null 2>&1 &
wait $all
kill -s KILL $ticker
cd "$dir" || exit
n=0
finished=
while [ $n -lt {count} ]; do
  if [ -e $n.rc ] && read -r rc <$n.rc; then
    finished="$finished $n.out $n.err"
  else
    rc=none
  fi
  printf '%s ' "$rc"
  n=$((n + 1))
done
echo
wc -c $finished /dev/null /dev/null
cat $finished /dev/null
}}
main
"""
# One `wc` and one `cat` for all files: a process for each file would be more than half of what the
# script costs a node. With two files or more, `wc` ends with their total.

_STATUSES = re.compile(rb"((?:(?:none|\d+) )*)\n")
_SIZES = re.compile(rb"((?: *\d+ \S+\n)*?) *\d+ total\n")

_TIMED_OUT = frozenset({124, 137})
"""Exit codes of timeout(1) after it ended the command, by SIGTERM or by SIGKILL."""


def script(probes: Sequence[Probe], slowness: int = 1) -> bytes:
    """The input for `COMMAND`. `slowness`: by how much all limits are stretched at least."""
    limits = [ceil(stretch(probe.limit_s)) for probe in probes]
    turns = _TURNS.format(
        least=slowness, most=MOST_SLOWNESS, tick=ceil(stretch(1)), more=r"\n" * _MORE_EACH_TICK
    )
    parts = [
        _EACH.format(limit=limits[n], script=shlex.quote(probe.script), n=n)
        for n, probe in enumerate(probes)
    ]
    tail = _TAIL.format(longest=max(limits, default=0), grace=_GRACE_S, count=len(probes))
    return "".join((_HEAD, turns, *parts, tail)).encode()


def longest_s(probes: Sequence[Probe]) -> int:
    """Seconds after which the script ends at the factor 1, even if all probes hang."""
    last_start_s = len(probes) // _MORE_EACH_TICK
    return last_start_s + max((probe.limit_s for probe in probes), default=0) + _GRACE_S


def parse(answer: bytes, probes: Sequence[Probe]) -> dict[str, ProbeResult]:
    """The result of each probe, by name. If the answer was cut off, only the complete results."""
    outputs: dict[str, ProbeResult] = {}
    statuses = _STATUSES.match(answer)
    sizes = _SIZES.match(answer, statuses.end()) if statuses else None
    if statuses is None or sizes is None:
        return outputs
    lengths = (int(line.split()[0]) for line in sizes[1].splitlines())
    start = sizes.end()
    for probe, status in zip(probes, statuses[1].split(), strict=False):
        if status == b"none":
            outputs[probe.name] = ProbeResult(None)
            continue
        middle = start + next(lengths, 0)
        end = middle + next(lengths, 0)
        if end > len(answer):
            break
        outputs[probe.name] = ProbeResult(
            None if int(status) in _TIMED_OUT else int(status),
            answer[start:middle].decode(errors="replace"),
            answer[middle:end].decode(errors="replace"),
        )
        start = end
    return outputs
