"""Asks the cluster's own scheduler what it would do if nodes failed.

A node receives the CIB once, and runs `crm_simulate --node-fail` for each loss. The scheduler then
plans to fence the lost nodes, and to start their resources elsewhere.

Planned moves are simulated first, in two runs as in `simulate_moves`: with their constraints, and
without them. The nodes then fail in the state that the second run has saved.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.model.errors import BadAnswer
from backends.model.node_loss import NO_LOSS, Loss, PlannedMoves
from backends.model.plan import Action
from backends.pacemaker import xml
from backends.pacemaker.simulate_moves import (
    MOVE_ID,
    PRINT_ALL,
    SIMULATE_SEVERAL,
    at_constraints,
    commands_request,
    move_constraints,
    parse_runs,
)

_SCRIPT = (
    SIMULATE_SEVERAL
    + r"""
cat >"$dir/cib" || exit
if [ -n "$1" ]; then
  simulate -S -O "$dir/moved" <"$dir/cib"
  grep -v -F "$1" "$dir/moved" | simulate -S -O "$dir/cib"
fi
shift
set -f
IFS='
'
for options; do
  begun=$((begun + 1))
  simulate -R $options <"$dir/cib" >"$dir/$begun" &
  [ $((begun % at_once)) != 0 ] || wait
done
"""
    + PRINT_ALL
)
"""For a POSIX shell. The first argument identifies the constraints of planned moves, or is empty.
Each other one has the options of one simulation, one on each line."""


def prepare(cib: bytes, planned: PlannedMoves | None = None) -> bytes:
    """The CIB in a form that every release can read back. Raises `BadAnswer`."""
    if planned is None:
        return commands_request(cib, ())[1]
    head, tail = at_constraints(xml.parse(commands_request(cib, planned.commands)[1], "cibadmin"))
    return head + move_constraints(planned.places.items()) + tail


def argv(losses: Sequence[Loss], *, planned: bool = False) -> tuple[str, ...]:
    """The command, which reads the prepared CIB from stdin."""
    moves = f'id="{MOVE_ID}' if planned else ""
    return ("sh", "-c", _SCRIPT, "vmferry", moves, *map(_options, losses))


def _options(loss: Loss) -> str:
    failing = (f"--node-fail={node}" for node in loss.nodes)
    return "\n".join((f"--quorum={int(loss.quorum)}", *failing))


def parse(
    answer: bytes, stderr: bytes, losses: Sequence[Loss], *, planned: bool = False
) -> dict[Loss, tuple[Action, ...]]:
    """The scheduler's response to each loss, and under `NO_LOSS` that to planned moves. Raises
    `CommandFailed` or `BadAnswer`."""
    responses = parse_runs(answer, stderr)
    if len(responses) != len(losses) + 2 * planned:
        raise BadAnswer("crm_simulate did not answer for each loss")
    first = {NO_LOSS: responses.pop(0) + responses.pop(0)} if planned else {}
    return first | dict(zip(losses, responses, strict=True))
