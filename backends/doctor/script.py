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
from backends.pacemaker.secrets import mask_stderr

MOST_BYTES = 4 << 20
"""The limit for each output stream of a probe."""
_HOLE_BYTES = 64 << 30
"""Far more than any log that a tool appends to."""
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
ticks=0
trap 'ticks=$((ticks + 1))' ALRM
ulimit -c 0
"""

# `ulimit -f` ends a probe that would fill the node's memory, and costs no process, as pipes to
# head(1) would. But it holds for all files, and tools such as glfsheal append to large logs. So the
# limit is huge, and each output file begins with a hole that takes no space and ends just below it.
# If the login has a lower limit of its own, that one holds, and the files have no hole.
_OUTPUTS = r"""hole=0
: >"$dir/hole"
if ulimit -f {blocks} 2>/dev/null; then
  hole={hole} n=0 files=hole
  while [ $n -lt {count} ]; do files="$files $n.out $n.err" n=$((n + 1)); done
  (cd "$dir" && exec truncate -s $hole $files) || exit
fi
"""

# A healthy node runs mktemp and nproc within one step of /proc/uptime.
# Each tick interrupts `wait`, and its line on stderr tells the caller to wait on.
_TICKS = r"""cpus=$(nproc 2>/dev/null) || cpus=2
read -r now _ </proc/uptime || now=0
slow=$(((${{now%.*}}${{now#*.}} - ${{began%.*}}${{began#*.}}) * 3 / 2 - 1))
slow=$((slow < {least} ? {least} : slow > {most} ? {most} : slow))
(
  while (exec sleep $(({tick} * slow)) 2>/dev/null) && [ -d "$dir" ] && kill -s ALRM $$; do
    echo >&2
  done
) </dev/null >/dev/null & ticker=$!
"""

# The stdin of a probe is an empty file that is named after it. A process is stuck if it still has
# that file when both the directory and its group's leader, timeout(1), are gone.
#
# `running` lists the jobs as NAME:PID. `reap` waits for the first, and puts it off at a tick.
#
# If a child ends together with a tick, bash loses its status, and may wait for it forever. So under
# bash a subshell outlasts timeout(1), and writes the status down. Other shells save that process.
_JOBS = r"""
find /proc/[0-9]*/fd/0 -lname '*.probe (deleted)' -printf '%p %l\n' >"$dir/left" 2>/dev/null
stuck='' running='' put_off='' launch='exec'
[ -z "$BASH_VERSION" ] || launch='command'
while IFS=/ read -r _ _ pid link; do
  read -r state <"/proc/$pid/stat" || continue
  group=${state##*) }; group=${group#* * }
  [ -d "/proc/${group%% *}" ] || stuck="$stuck$pid/${link##*/} "
done <"$dir/left" 2>/dev/null
skip() {
  : >>"$dir/$1.out"; printf '%s\n' "$3" >>"$dir/$1.err"; echo "$2" >"$dir/$1.rc"
  return 1
}
start() {
  case $stuck in *"/$2.probe"*)
    pid=${stuck%%"/$2.probe"*}
    skip "$1" 124 "not asked, since process ${pid##* } of an earlier check is stuck"
    return
  esac
  {
    $launch timeout -k 1 "$3" sh -c "$4" <>"$dir/$2.probe" >>"$dir/$1.out" 2>>"$dir/$1.err"
    echo $? >"$dir/$1.rc"
  } >/dev/null 2>&1 &
  running="$running$1:$! "
}
reap() {
  job=${running%% *} running=${running#* } before=$ticks
  [ -s "$dir/${job%:*}.rc" ] && return
  wait "${job#*:}" 2>/dev/null
  rc=$?
  if [ $rc = 142 ] && [ $ticks != "$before" ]; then put_off="$put_off$job "; return 1; fi
  [ $launch = command ] || echo $rc >"$dir/${job%:*}.rc"
}
reap_all() {
  last=$((ticks + $1))
  while running="$running$put_off" put_off=''; [ -n "$running" ] && [ $ticks -lt $last ]; do
    reap
  done
  while [ -n "$running" ]; do
    job=${running%% *}
    if kill -0 "${job#*:}" 2>/dev/null; then running=${running#* }; else reap; fi
  done
  put_off=''
}
read_status() { [ -e "$dir/$1.rc" ] && read -r rc <"$dir/$1.rc" || rc=none; }
"""

# Unlike stat(2), statfs(2) is not answered from the client's cache. With the `:` after it,
# timeout(1) waits for a shell, which it can always end.
_MOUNTS = r"""names() {{
  case " $2 " in *[\ \'\"=]"$1"[/\ \'\"\;]*) ;; *) return 1 ;; esac
}}
n=0
while read -r _ _ device _ target rest; do
  rest=${{rest#* - }}; type=${{rest%% *}}; rest=${{rest#* }}; source=${{rest%% *}}
  case $type in {types}) ;; *) continue ;; esac
  while [ "${{target#*\\040}}" != "$target" ]; do
    target="${{target%%\\040*}} ${{target#*\\040}}"
  done
  names "$target" "$*" || continue
  export target
  start "m$n" "$device" $(({limit} + slow)) 'stat -f -- "$target"; :'
  printf '%s\n' "m$n $type $source $target"
  n=$((n + 1))
done </proc/self/mountinfo >"$dir/named"
reap_all $(({limit} + {grace} + 1))
while read -r job mount; do
  read_status "$job"
  case $rc in 124 | 137 | none) printf '%s\n' "$mount" ;; esac
done <"$dir/named" >"$dir/hung"
"""

# A job that is put off frees its turn, and adds another.
_EACH = r"""has_any() {
  for need; do
    case $need in /*) [ -e "$need" ] ;; *) command -v "$need" >/dev/null ;; esac && return
  done
  [ $# = 0 ]
}
n=0 turns=$((2 * cpus + 2))
while [ $# -gt 0 ]; do
  hung=
  while read -r type source target; do
    names "$target" "$4" && hung="${hung:+$hung
}not asked, since $target ($type from $source) hangs"
  done <"$dir/hung"
  if ! has_any $3; then
    skip $n 127 "${3%% *}: not found"
  elif [ -n "$hung" ]; then
    skip $n 124 "$hung"
  else
    [ $turns -gt 0 ] || { reap && turns=1 || turns=2; }
    start $n "$1" $(($2 * slow)) "$4" && turns=$((turns - 1))
  fi
  n=$((n + 1))
  shift 4
done
"""

_TAIL = r"""reap_all {ticks}
kill -s KILL $ticker
cd "$dir" || exit
n=0
finished=
while [ $n -lt {count} ]; do
  read_status $n
  [ "$rc" = none ] || finished="$finished $n.out $n.err"
  printf '%s ' "$rc"
  n=$((n + 1))
done
echo
wc -c $finished hole /dev/null
tail -q -c +$((hole + 1)) $finished /dev/null
}}
main
"""
# One `wc` and one `tail` for all files: a process for each file would be more than half of what
# the script costs a node. With two files or more, `wc` ends with their total.

_STATUSES = re.compile(rb"((?:(?:none|\d+) )*)\n")
_SIZES = re.compile(rb"((?: *\d+ \S+\n)*?) *\d+ total\n")

_TIMED_OUT = frozenset({124, 137})
"""Exit codes of timeout(1) after it ended the command, by SIGTERM or by SIGKILL."""


def script(probes: Sequence[Probe], slowness: int = 1) -> bytes:
    """The input for `COMMAND`. `slowness`: by how much all limits are stretched at least."""
    limits = [ceil(stretch(probe.limit_s)) for probe in probes]
    tick_s, longest = ceil(stretch(1)), max(limits, default=0)
    ticks = _TICKS.format(least=slowness, most=MOST_SLOWNESS, tick=tick_s)
    words = (_list_words(probe, limit) for probe, limit in zip(probes, limits, strict=True))
    listed = " \\\n".join(("set --", *words)) + "\n"
    mounts = _MOUNTS.format(
        types="|".join(sorted(NETWORK)),
        limit=max(ceil(stretch(_MOUNT_S)), longest // 2),
        grace=_GRACE_S,
    )
    tail = _TAIL.format(ticks=ceil((longest + _GRACE_S) / tick_s) + 1, count=len(probes))
    blocks = (_HOLE_BYTES + MOST_BYTES) // 512
    outputs = _OUTPUTS.format(blocks=blocks, hole=_HOLE_BYTES, count=len(probes))
    return "".join((_HEAD, ticks, outputs, listed, _JOBS, mounts, _EACH, tail)).encode()


def _list_words(probe: Probe, limit_s: int) -> str:
    """Not every shell replaces itself with its only command."""
    is_one_call = len(probe.calls) == 1 and probe.script == shlex.join(probe.calls[0])
    words = (str(crc32(probe.script.encode())), str(limit_s), " ".join(probe.needs))
    return shlex.join((*words, f"exec {probe.script}" if is_one_call else probe.script))


def longest_s(probes: Sequence[Probe]) -> int:
    """Return the seconds that the probes take at the factor 1, even if all of them hang."""
    last_start_s = len(probes) // _MORE_EACH_TICK
    return last_start_s + max((probe.limit_s for probe in probes), default=0) + _GRACE_S + 1


def parse(answer: bytes, probes: Sequence[Probe]) -> dict[str, ProbeResult]:
    """The result of each probe, by name. If the answer was cut off, only the complete results."""
    outputs: dict[str, ProbeResult] = {}
    statuses = _STATUSES.match(answer)
    sizes = _SIZES.match(answer, statuses.end()) if statuses else None
    if statuses is None or sizes is None:
        return outputs
    files = {name: int(size) for size, name in map(bytes.split, sizes[1].splitlines())}
    hole = files.pop(b"hole", 0)
    lengths = (max(0, size - hole) for size in files.values())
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
            mask_stderr(answer[middle:end]).decode(errors="replace"),
        )
        start = end
    return outputs
