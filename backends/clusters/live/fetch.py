"""Reads all that Pacemaker knows from one node, so that all parts describe the same moment.

crm_mon does not say which version of the CIB its status belongs to. So the script asks for the
CIB's version before crm_mon, and reads the whole CIB, with its version, after it. If both versions
are equal, nothing changed in between, and status and CIB belong together. Otherwise everything is
read again. If a busy cluster prevents the proof, the state gets the older version: any later
comparison then finds a newer one.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from backends.aio.threads import run_in_thread
from backends.backend import CommandResult
from backends.clusters.ssh import Host
from backends.model.cluster import NodeState
from backends.model.cluster_shell import FIND_SHELLS
from backends.model.errors import BadAnswer, VmferryError
from backends.model.replace import replace
from backends.pacemaker.agents import KNOWN, Agents

if TYPE_CHECKING:
    from backends.clusters.live.state import PacemakerState

ATTEMPTS = 3
"""How often a state is read while the cluster changes; the next change causes a read anyway."""

SCRIPT = (
    f"\nshells() {{ {FIND_SHELLS}; }}"
    r"""
ask() {
  name=$1; shift
  printf '#vmferry %s\n' "$name" >&2
  "$@"
  status=$?
  printf '\n#vmferry %s %s\n' "$name" "$status"
}
ask_status() {
  ask crm_mon crm_mon -1 --inactive --exclude=operations --output-as=xml
  [ "$status" != 64 ] || ask crm_mon crm_mon -1 --inactive --as-xml
}
pass_if_unchanged() {
  IFS= read -r head
  case $head in *' num_updates="'*)
    updates=${head#* num_updates=\"}
    case $version in *" num_updates=\"${updates%%\"*}\""*) ;; *) return 1 ;; esac
  esac
  printf '%s\n' "$head"
  cat
}
retries=${2:-0}
all() {
  ask shells shells
  while [ "$retries" -gt 0 ]; do
    version=$(ask version cibadmin --query --no-children)
    printf '%s\n' "$version"
    ask_status
    ask clock date '+%s %z'
    ask cibadmin cibadmin --query | pass_if_unchanged && return
    retries=$((retries - 1))
  done
  ask version cibadmin --query --no-children
  ask_status
  ask clock date '+%s %z'
  ask cibadmin cibadmin --query
}
if [ "$1" = packed ] && command -v xz >/dev/null; then all | xz -1; else all; fi
"""
)
"""For a POSIX shell. Operations are read from the CIB; they would be half of crm_mon's answer.
crm_mon before 2.0.4 lacks one of these options (64 is its usage error), and leaves out stopped
resources without `--inactive`. It is one command, so that the answer needs one round trip. Most
systems have xz, but POSIX does not promise it.

With a second argument, the node begins again up to that often if it sees that the CIB has changed.
That saves a command and the transfer of a useless CIB; the proof is still left to the parser."""

COMMAND = ("sh", "-c", SCRIPT, "vmferry-read")
PACKED = (*COMMAND, "packed")
SAVED = ("sh", "-c", f"export CIB_file=/var/lib/pacemaker/cib/cib.xml{SCRIPT}", "vmferry-read")
PACKED_FROM_BYTES = 65536
"""Size of the CIB from which the answer is compressed with xz. sshd's own compression makes a
smaller one as small. Before the first answer the size is unknown, and may be large."""
NODE_RETRIES_UP_TO_BYTES = 500_000
"""With a larger CIB each attempt is a command, since several might exceed the time limit of one."""

_END_OF_ANSWER = re.compile(rb"\n#vmferry (\w+) (\d+)\n")
_START_OF_STDERR = re.compile(rb"^#vmferry (\w+)\n", re.MULTILINE)


def load_parser() -> Callable[
    [str, dict[str, CommandResult], Agents, PacemakerState | None], PacemakerState
]:
    """Return the parser of the answers. It is imported late: importing all that reads Pacemaker
    takes as long as a node takes to answer, and happens meanwhile."""
    from backends.clusters.live.state import parse_state

    return parse_state


async def fetch_state(
    host: Host, agents: Agents = KNOWN, before: PacemakerState | None = None
) -> PacemakerState:
    """Ask one node for everything, until the parts belong together or `ATTEMPTS` are used up.

    Large answers are parsed in a thread, so that keys still work meanwhile. `before`: an earlier
    state, whose unchanged parts are reused. Raises `NotACluster`, `ClusterStopped`, `NotPermitted`,
    `BadAnswer`, `TimedOut` or `Unreachable`.
    """
    large = before is None or len(before.cib_text) >= PACKED_FROM_BYTES
    packed = host.is_remote and large
    is_quick = before is not None and len(before.cib_text) <= NODE_RETRIES_UP_TO_BYTES
    attempts = 0
    while True:
        retries = ATTEMPTS - attempts - 1 if is_quick else 0
        parse_state, answer = await asyncio.gather(
            asyncio.to_thread(load_parser), _run_script(host, packed, retries)
        )
        attempts += max(1, answer.stdout.count(b"\n#vmferry version "))
        answers = await run_in_thread(split_answers, answer)
        try:
            state = await run_in_thread(parse_state, host.name, answers, agents, before)
        except VmferryError as error:
            error.where = error.where or host.name
            raise
        if state.proven or attempts >= ATTEMPTS:
            return replace(state, attempts=attempts)


async def fetch_saved_state(host: Host, agents: Agents) -> PacemakerState | None:
    """Read the CIB that a stopped Pacemaker has left on disk; `None` if that fails. It has no
    status, so all nodes are shown as offline."""
    try:
        answers = split_answers(await host.run(SAVED))
        state = await run_in_thread(load_parser(), host.name, answers, agents, None)
    except VmferryError:
        return None
    nodes = tuple(
        replace(each, state=NodeState.OFFLINE, unclean=False, is_dc=False)
        for each in state.cluster.nodes
    )
    return replace(state, cluster=replace(state.cluster, nodes=nodes, dc=None, quorum=None))


async def _run_script(host: Host, packed: bool, retries: int) -> CommandResult:
    """Ask for a compressed answer if `packed`. If that fails on the node, ask again without."""
    if packed:
        with suppress(BadAnswer):
            answer = await host.run((*PACKED, str(retries)), packs=True)
            if answer.stdout:
                return answer
    return await host.run((*COMMAND, "plain", str(retries)))


def split_answers(answer: CommandResult) -> dict[str, CommandResult]:
    """Split the script's output into each tool's answer; of a tool that ran again, the last."""
    stderr_parts = _START_OF_STDERR.split(answer.stderr)
    stderr_by_tool = dict(zip(stderr_parts[1::2], stderr_parts[2::2], strict=True))
    answers: dict[str, CommandResult] = {}
    start = 0
    for mark in _END_OF_ANSWER.finditer(answer.stdout):
        text = answer.stdout[start : mark.start()]
        answers[mark[1].decode()] = CommandResult(
            int(mark[2]), text, stderr_by_tool.get(mark[1], b"")
        )
        start = mark.end()
    return answers
