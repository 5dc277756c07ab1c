"""Remembers what each disturbance has touched, for as long as that can explain a failure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from backends.clusters.simulated.world import TICK_S
from simulation.witness import Witness, copying

VMFERRY = "vmferry"
"""Stands for the program and its commands, on which every goal depends."""
ORDERS = "orders"
"""Stands for the orders of the VM. A new one is only in the way of an operation that would delete
it, or that moves a colocated VM along or aside, which a failed migration would then stop."""
EXPLAINS_FOR_S = 150.0
"""Enough for a libvirt to return, and for vmferry to give up. The time of copies does not count."""


@dataclass
class Obstacle:
    names: set[str]
    """The VMs and nodes that were touched, `VMFERRY` or `ORDERS`."""
    spares_others: bool
    """Whether an evacuation still has to move the other VMs."""
    at: float
    """When it happened, or when one of its nodes was last away."""


class Obstacles:
    def __init__(self, witness: Witness) -> None:
        self._state = witness.state
        self._all: list[Obstacle] = []
        self._copied_at: list[float] = []

    def add(self, names: Iterable[str], *, spares_others: bool = False) -> None:
        self._all.append(Obstacle(set(names), spares_others, self._state.now))

    def tick(self) -> None:
        if copying(self._state):
            self._copied_at.append(self._state.now)
        away = [host.name for host in self._state.hosts.values() if not host.online]
        for obstacle in self.find(away):
            obstacle.at = self._state.now

    def has_expired(self, happened_at: float) -> bool:
        """Tell whether something happened too long ago to explain a failure."""
        copied_s = TICK_S * sum(at > happened_at for at in self._copied_at)
        return self._state.now - happened_at - copied_s > EXPLAINS_FOR_S

    def find(self, names: Iterable[str]) -> list[Obstacle]:
        """Return the obstacles that touch one of these names and have not expired."""
        wanted = set(names)
        return [each for each in self._all if each.names & wanted and not self.has_expired(each.at)]
