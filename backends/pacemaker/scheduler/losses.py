"""Asks the cluster's own scheduler what it would do if nodes failed.

A node receives the CIB once. For each loss it sets `in_ccm` of the lost nodes to false, and runs
`crm_simulate`. The scheduler then plans to fence them, and to start their resources elsewhere.
`--node-fail` and `--quorum` do the same, but double the time of each run (2.1.5), and the XML of
3.0.0 then has no actions.

Planned moves are simulated first, in two runs as in `simulate_moves`: with their constraints, and
without them. The nodes then fail in the state that the second run has saved.
"""

from __future__ import annotations

from collections.abc import Sequence

from lxml import etree

from backends.model.audit import NO_LOSS, Loss, PlannedMoves
from backends.model.errors import BadAnswer
from backends.model.plan import Action
from backends.pacemaker import xml
from backends.pacemaker.scheduler.moves import (
    MOVE_ID,
    PRINT_ALL,
    SIMULATE_SEVERAL,
    at_constraints,
    commands_request,
    move_constraints,
    parse_runs,
)

_NAME = "vmferry-node"
"""An attribute of each `node_state` with its name in hexadecimal, which means nothing to sed."""

_SCRIPT = (
    SIMULATE_SEVERAL
    + r"""
cat >"$dir/cib" || exit
if [ -n "$1" ]; then
  simulate -S -O "$dir/moved" <"$dir/cib"
  grep -v -F "$1" "$dir/moved" | simulate -S -O "$dir/cib"
fi
shift
for edit; do
  begun=$((begun + 1))
  LC_ALL=C sed -e "$edit" "$dir/cib" | simulate -R >"$dir/$begun" &
  [ $((begun % at_once)) != 0 ] || wait
done
"""
    + PRINT_ALL
)
"""For a POSIX shell. The first argument identifies the constraints of planned moves, or is empty.
Each other one is a script for sed that writes one loss into the CIB."""


def prepare(cib: bytes, planned: PlannedMoves | None = None) -> bytes:
    """The CIB in a form that every release can read back. Raises `BadAnswer`."""
    root = xml.parse(commands_request(cib, planned.commands if planned else ())[1], "cibadmin")
    root.set("have-quorum", root.get("have-quorum", "0"))
    for state in root.iterfind("status/node_state"):
        state.set(_NAME, state.get("uname", "").encode().hex())
        state.text = "\n"  # no line has two of them
    if planned is None:
        return etree.tostring(root)
    head, tail = at_constraints(root)
    return head + move_constraints(planned.places.items()) + tail


def argv(losses: Sequence[Loss], *, planned: bool = False) -> tuple[str, ...]:
    """The command, which reads the prepared CIB from stdin."""
    moves = f'id="{MOVE_ID}' if planned else ""
    return ("sh", "-c", _SCRIPT, "vmferry", moves, *map(_edit, losses))


def _edit(loss: Loss) -> str:
    quorum = f'/^<cib /s/ have-quorum="[^"]*"/ have-quorum="{int(loss.quorum)}"/'
    names = (node.encode().hex() for node in loss.nodes)
    failing = (f'/ {_NAME}="{name}"/s/ in_ccm="[^"]*"/ in_ccm="false"/' for name in names)
    return ";".join((quorum, *failing))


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
