"""Run all probes of a node in a single shell script, and parse its output. Pure.

A few probes run at a time, two for each CPU, and the time limit of each counts from its own start.
Their number grows while time passes, so that probes that hang hold up the others only briefly, even
if no signal can end them. Their output is kept in a private directory in memory, which the script
deletes at its end.

The script times its own first commands, and stretches all limits on a slow node. That also works
for the first command on a connection, before which `Pace` knows nothing.

A process that waits for dead storage may survive every signal. So that they do not pile up, a probe
is skipped if it names a path on a network mount that does not answer, or if a process of the same
probe is left over from an earlier script.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from math import ceil
from zlib import crc32

from backends.aio.limits import MOST_SLOWNESS, stretch
from backends.doctor.checks.storage.filesystem_types import NETWORK
from backends.model.findings import Probe, ProbeResult
from backends.model.shell import TEMPORARY_DIRECTORY

MOST_BYTES = 4 << 20
"""The limit for each output stream of a probe."""
_GRACE_S = 2
_MORE_EACH_TICK = 2
_MOUNT_S = 4
"""The least time for a mount to answer. Each step of a node's slowness adds a second."""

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

# The stdin of a probe is an empty file that is named after it. A process is stuck if it still has
# that file when both the directory and its group's leader, timeout(1), are gone.
_RUN = r"""stuck=$(
  stat -c %N /proc/[0-9]*/fd/0 2>/dev/null | grep -F '.probe (deleted)' |
  while IFS=/ read -r _ _ pid link; do
    read -r state <"/proc/$pid/stat" || continue
    set -- ${state##*) }
    [ -d "/proc/$3" ] || echo "$pid/${link##*/} "
  done | tr -d '\n'
)
run() {
  case $stuck in *"/$1.probe"*)
    pid=${stuck%%"/$1.probe"*}
    echo "not asked, since process ${pid##* } of an earlier check is stuck" >&2
    return 124
  esac
  timeout -k 1 "$2" sh -c "$3" <>"$dir/$1.probe" 8>&-
}
"""

# Unlike stat(2), statfs(2) is not answered from the client's cache. With the `:` after it,
# timeout(1) waits for a shell, which it can always end.
_MOUNTS = r"""names() {{
  case " $2 " in *[\ \'\"=]"$1"[/\ \'\"\;]*) ;; *) return 1 ;; esac
}}
findmnt -ln -o MAJ:MIN,FSTYPE,SOURCE,TARGET -t {types} 2>/dev/null | {{
  while read -r device type source target; do
    names "$target" "$*" || continue
    export target
    {{
      run "$device" $(({limit} + slow)) 'stat -f -- "$target"; :'
      [ $? != 124 ] || printf '%s\n' "$type $source $target" >>"$dir/hung"
    }} </dev/null >/dev/null 2>&1 &
  done
  wait
}}
"""

_EACH = r"""n=0
while [ $# -gt 0 ]; do
  read -r _ <&8
  (
    rc=
    [ ! -e "$dir/hung" ] || while read -r type source target; do
      names "$target" "$3" || continue
      printf 'not asked, since %s (%s from %s) hangs\n' "$target" "$type" "$source" >&2
      rc=124
    done <"$dir/hung"
    [ -n "$rc" ] || { run "$1" $(($2 * slow)) "$3"; rc=$?; }
    echo $rc >"$dir/$n.rc"; echo >&8
  ) </dev/null >"$dir/$n.out" 2>"$dir/$n.err" & all="$all $!"
  n=$((n + 1))
  shift 3
done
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
    words = (
        f"{crc32(probe.script.encode())} {limit} {shlex.quote(probe.script)}"
        for probe, limit in zip(probes, limits, strict=True)
    )
    listed = " \\\n".join(("set --", *words)) + "\n"
    longest = max(limits, default=0)
    mounts = _MOUNTS.format(
        types=",".join(sorted(NETWORK)), limit=max(ceil(stretch(_MOUNT_S)), longest // 2)
    )
    tail = _TAIL.format(longest=longest, grace=_GRACE_S, count=len(probes))
    return "".join((_HEAD, turns, listed, _RUN, mounts, _EACH, tail)).encode()


def longest_s(probes: Sequence[Probe]) -> int:
    """Return the seconds that the probes take at the factor 1, even if all of them hang."""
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
