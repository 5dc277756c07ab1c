"""Plans the moves that take an earlier action back."""

from __future__ import annotations

import time

from msgspec import Struct

from backends.analysis.moves.batches import move_commands
from backends.analysis.moves.queue import Move, confirmed
from backends.backend import Backend
from backends.doctor.advice import adjust_plan
from backends.model.findings import Report
from backends.model.plan import Command, Plan, VerdictKind
from backends.model.replace import replace
from backends.operations.undo import PastAction


class MovesBack(Struct, frozen=True):
    plans: tuple[Plan, ...]
    """One for each node to which VMs return. Refused ones are included."""
    moves: tuple[Move, ...]
    commands: tuple[Command, ...]

    @property
    def reboots(self) -> tuple[str, ...]:
        """The VMs whose guests are stopped."""
        return tuple(dict.fromkeys(vm for move in self.moves for vm in move.reboots))


async def plan_moves_back(backend: Backend, past: PastAction, report: Report | None) -> MovesBack:
    """`report`: the doctor's, if there is one. Raises what `Backend.plan` raises."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.recheck import check_plan

    plans = []
    for node in dict.fromkeys(home for _, home in past.moves):
        plan = await backend.plan([vm for vm, home in past.moves if home == node], node)
        plan = replace(plan, warnings=(*plan.warnings, *await backend.stopped_by_failures(plan)))
        checked = await check_plan(backend, plan, report)
        plans.append(adjust_plan(backend.cluster, plan, checked, time.time()))
    possible = [plan.verdict for plan in plans if plan.verdict.kind is not VerdictKind.REFUSED]
    moves = tuple(replace(move, undoes=past.at) for each in possible for move in confirmed(each))
    commands = move_commands(backend.cluster, {move.vm: move.node for move in moves})
    return MovesBack(tuple(plans), moves, tuple(commands))
