"""Checks one shutdown with a deadline: who was forced off and when, and what was said of it."""

from __future__ import annotations

import math
from collections.abc import Iterator

from simulation.checkers import REFUSED
from simulation.outages import FORCE_S, WITHIN_S
from simulation.processes import Process
from simulation.witness import CONDEMNED, CUT_OFF, STOPPED, Harm, Witness

_SEEN_WITHIN_S = 2.0


class Battery:
    """The time from the failure of the mains to the deadline."""

    def __init__(self, witness: Witness) -> None:
        self._witness, self._state = witness, witness.state
        self._began = self._state.now
        self._forced_at: dict[str, float] = {}

    @property
    def left_s(self) -> float:
        return self._began + WITHIN_S - self._state.now

    def permits(self, harm: Harm) -> bool:
        """Tell whether `--within` is the consent to this harm, and note a forced guest."""
        if harm.what != CUT_OFF:
            return harm.what in (STOPPED, CONDEMNED)
        ignores_button = self._state.all_guests[harm.victim].shutdown_s == math.inf
        has_power = self._state.hosts[self._witness.last_nodes[harm.victim]].alive
        # The clock of the world lags behind vmferry's by up to two ticks.
        is_time_up = self._state.now - self._began >= FORCE_S - 0.5
        if ignores_button and has_power and is_time_up:
            self._forced_at[harm.victim] = self._state.now
            return True
        return False

    def check_exit(self, process: Process, began: float, *, is_disturbed: bool) -> Iterator[str]:
        line = process.last_line
        if process.code == REFUSED:
            yield f"{process} refused: {line}"
        elif process.code != 0 and not is_disturbed:
            yield f"{process} failed needlessly: {line}"
        if process.code == 0 and self._list_running():
            yield f"{process} exited with 0, but has not done it: {line}"
        results = (*process.events("done"), *process.events("failed"))
        named = {vm for each in results for vm in each.get("forced", ())}
        for vm, at in self._forced_at.items():
            if at > began + _SEEN_WITHIN_S and not (vm in named and vm in line):
                yield f"{process} does not say that {vm} was forced off"
        for vm in sorted(named):
            if not any(harm[:2] == (vm, CUT_OFF) for harm in self._witness.harms):
                yield f"{process} says that {vm} was forced off, but it has shut down"

    def check_deadline(self) -> Iterator[str]:
        for vm in self._list_running():
            yield f"{vm} still ran at the deadline"
        for host in self._state.hosts.values():
            if host.alive:
                yield f"{host.name} was still on at the deadline"

    def _list_running(self) -> list[str]:
        return [vm for vm, boot in self._witness.boots.items() if boot is not None]
