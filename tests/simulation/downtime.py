"""Measures how long guests are down only because vmferry holds them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator
from enum import Enum, auto

from backends.clusters.simulated.state import State
from simulation.foresight import foresee
from simulation.witness import Witness, get_boot, is_disabled, is_held

MAX_DELAY_S = 20.0
"""Enough to probe for a guest twice, and to end its hold."""
_SAMPLED_EVERY_S = 5.0


class Start(Enum):
    """What would become of a guest that is down if its hold ended."""

    SAFE = auto()
    HARMFUL = auto()
    IMPOSSIBLE = auto()


def list_held_down(state: State) -> list[str]:
    return [
        guest.id
        for guest in state.guests.values()
        if is_held(state, guest) and not is_disabled(guest)
        if get_boot(state, guest) is None
    ]


def judge_start(present: Witness, vm: str) -> Start:
    """Play out the end of the hold of a guest that is down, after a probe."""
    released = present.copy()
    state, guest = released.state, released.state.guests[vm]
    state.maintenance = guest.maintenance = guest.blocked = guest.failed = False
    guest.host = guest.half_on = None
    state.engage(guest, None)
    future = foresee(released)
    if future.harms and future.harms.keys() - foresee(present).harms.keys():
        return Start.HARMFUL
    return Start.IMPOSSIBLE if future.boots[vm] is None else Start.SAFE


class Downtime:
    def __init__(self, witness: Witness) -> None:
        self._witness, self._state = witness, witness.state
        self._next_at = 0.0
        self._delays_s: Counter[tuple[str, int]] = Counter()
        self._starts: dict[object, Start] = {}

    def measure(self, held_on_purpose: Collection[str]) -> Iterator[str]:
        """Complain of guests that are held down for too long. Call it while a vmferry runs."""
        state, hosts = self._state, self._state.hosts.values()
        if state.now < self._next_at or any(host.unclean for host in hosts):
            return
        self._next_at = state.now + _SAMPLED_EVERY_S
        for vm in list_held_down(state):
            outage = vm, state.guests[vm].boots
            if vm in held_on_purpose or self._delays_s[outage] > MAX_DELAY_S:
                continue
            inputs = vm, state.version, len(self._witness.stale), *(h.libvirt_down for h in hosts)
            if inputs not in self._starts:
                self._starts[inputs] = judge_start(self._witness, vm)
            if self._starts[inputs] is Start.SAFE:
                self._delays_s[outage] += _SAMPLED_EVERY_S
            if self._delays_s[outage] > MAX_DELAY_S:
                yield f"a hold kept {vm} down for over {MAX_DELAY_S:.0f} s, though it could start"
