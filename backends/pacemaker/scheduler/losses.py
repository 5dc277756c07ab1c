"""Asks the cluster's own scheduler what it would do if nodes failed.

A node receives the CIB once. For each loss it sets `in_ccm` of the lost nodes to false, or lets the
monitor of a remote node's connection fail, and runs `crm_simulate`. The scheduler then plans to
fence them, and to start their resources elsewhere.
`--node-fail` and `--quorum` do the same, but double the time of each run (2.1.5), and the XML of
3.0.0 then has no actions.

Planned moves are simulated first, in two runs as in `simulate_moves`: with their constraints, and
without them. The nodes then fail in the state that the second run has saved.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from lxml import etree

from backends.model.audit import NO_LOSS, Loss, PlannedMoves
from backends.model.errors import BadAnswer
from backends.model.plan import Action
from backends.pacemaker import xml
from backends.pacemaker.cib.move_bans import find_rivals
from backends.pacemaker.scheduler.moves import (
    MOVE_ID,
    at_constraints,
    commands_request,
    move_constraints,
    parse_runs,
    script_with_jobs,
    split_answer,
)

_NAME = "vmferry-node"
"""An attribute of each `node_state` with its name in hexadecimal, which means nothing to sed."""

_SCRIPT = script_with_jobs(r"""
moves=$1 size=$2; shift 2
[ -z "$size" ] || head -c "$size" >"$dir/present" || exit
cat >"$dir/cib" || exit
if [ -n "$moves" ]; then
  simulate -S -O "$dir/moved" <"$dir/cib"
  grep -v -F "$moves" "$dir/moved" | crm_simulate -p -S -O "$dir/cib" --output-as=xml; ended
fi
job() { LC_ALL=C sed -e "$1" "$dir/$2" | crm_simulate -p -R --output-as=xml; ended; }
for edit; do begin "$edit" cib; done
[ -z "$size" ] || for edit; do begin "$edit" present; done
""")
"""For a POSIX shell. The first argument identifies the constraints of planned moves, and the second
is the size of a CIB without them that comes first; both may be empty. Each other one is a script
for sed that writes one loss into a CIB."""


def prepare(cib: bytes, planned: PlannedMoves | None = None) -> bytes:
    """The CIB in a form that every release can read back. Raises `BadAnswer`."""
    root = xml.parse(commands_request(cib, planned.commands if planned else ())[1], "cibadmin")
    root.set("have-quorum", root.get("have-quorum", "0"))
    for state in root.iterfind("status/node_state"):
        state.set(_NAME, state.get("uname", "").encode().hex())
        state.text = "\n"  # no line has two of them
    for history in root.iterfind("status//lrm_resource[@type='remote']"):
        for element in history.iter():
            element.text = "\n"  # Each operation of a connection gets a line of its own.
    if planned is None:
        return etree.tostring(root)
    constraints = move_constraints(planned.places.items(), find_rivals(root, planned.places))
    head, tail = at_constraints(root)
    return head + constraints + tail


def argv(
    losses: Sequence[Loss], *, planned: bool = False, present: bytes | None = None
) -> tuple[str, ...]:
    """The command, which reads the prepared CIB from stdin. `present`: one that was prepared
    without the planned moves, and precedes it there."""
    moves = f'id="{MOVE_ID}' if planned else ""
    size = "" if present is None else str(len(present))
    return ("sh", "-c", _SCRIPT, "vmferry", moves, size, *map(_edit, losses))


def _edit(loss: Loss) -> str:
    quorum = f'/^<cib /s/ have-quorum="[^"]*"/ have-quorum="{int(loss.quorum)}"/'
    names = (node.encode().hex() for node in loss.nodes)
    failing = (f'/ {_NAME}="{name}"/s/ in_ccm="[^"]*"/ in_ccm="false"/' for name in names)
    return ";".join((quorum, *failing, *map(_fail_connection, loss.remote)))


def _fail_connection(node: str) -> str:
    """The failure is dated far ahead, so that no `failure-timeout` has expired."""
    name = re.sub(r"[^\w-]", ".", node)
    monitor = f'/<lrm_rsc_op .*id="{name}_monitor_[1-9]/'
    failed = 's/ rc-code="0"/ rc-code="1"/'
    recent = 's/ last-rc-change="[0-9]*"/ last-rc-change="2147000000"/'
    return f"{monitor}{failed};{monitor}{recent}"


def parse(
    answer: bytes, stderr: bytes, losses: Sequence[Loss], *, planned: bool = False
) -> dict[Loss, tuple[Action, ...]]:
    """The scheduler's response to each loss, and under `NO_LOSS` that to planned moves. Raises
    `CommandFailed` or `BadAnswer`."""
    responses = parse_runs(answer, stderr)
    if len(responses) != len(losses) + 2 * planned:
        raise BadAnswer("crm_simulate did not return a result for every node loss")
    first = {NO_LOSS: responses.pop(0) + responses.pop(0)} if planned else {}
    return first | dict(zip(losses, responses, strict=True))


def parse_both(
    answer: bytes, stderr: bytes, losses: Sequence[Loss]
) -> tuple[dict[Loss, tuple[Action, ...]], dict[Loss, tuple[Action, ...]]]:
    """Like `parse`, for a command with `present`: the responses before and after the moves."""
    parts, count = split_answer(answer), len(losses) + 2
    after = parse(b"".join(parts[:count]), stderr, losses, planned=True)
    return parse(b"".join(parts[count:]), stderr, losses), after
