"""What an operator does on the board: one drop, several in a row, or one beside an evacuation."""

from __future__ import annotations

from dataclasses import dataclass

from backends.model.replace import replace
from simulation.clusters import NEIGHBOUR, OTHER, VM
from simulation.operations import OPERATIONS, Operation

BOARD = "board"
"""The line that opens the board."""


@dataclass(frozen=True)
class Visit:
    """From the start of the board until all that was confirmed there has ended."""

    steps: tuple[Operation, ...]
    """Each begins once the plan of the one before is answered, and is judged by its own goal."""
    beside: str = ""
    """The evacuation that a colleague has begun."""

    @property
    def operation(self) -> Operation:
        """The visit as a whole. After a kill, the operator opens the board again."""
        changes = [step.changes for step in self.steps]
        if self.beside:
            changes.append(_EVACUATION.changes)
        return replace(self.steps[0], line=BOARD, goes_on=BOARD, changes="|".join(changes))


def _drop(vm: str, role: str) -> Operation:
    node = f"{{{role}}}"
    return Operation(
        f"drop {vm} {node}",
        lambda state, roles: state.guests[vm].host == getattr(roles, role),
        bare=tuple(line.format(vm=vm, target=node) for line in OPERATIONS["move"].bare),
        displaces=vm,
    )


_EVACUATION = OPERATIONS["evacuate"]
DROPS = {
    "drop": Visit((_drop(VM, "target"),)),
    "drop-several": Visit((_drop(NEIGHBOUR, "third"), _drop(VM, "target"), _drop(OTHER, "source"))),
    "drop-evacuating": Visit((_EVACUATION, _drop(OTHER, "target"))),
    "drop-beside": Visit((_drop(VM, "target"),), beside="evacuate {third}"),
}
