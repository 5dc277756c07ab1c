"""Varies the CPU load of the guests in gentle waves, for a part of the VMs at a time."""

from __future__ import annotations

import math
from itertools import islice

from backends.clusters.simulated.state import State

_PERIOD = 12
"""Each VM gets a new load once in this many ticks."""


def step(state: State, tick: int) -> None:
    """Give one part of the VMs a new load."""
    for index, guest in islice(enumerate(state.guests.values()), -tick % _PERIOD, None, _PERIOD):
        load = 0
        if guest.host is not None and not guest.paused:
            wave = math.sin(state.now / (11 + index % 7) + index) * (4 + guest.load_percent / 5)
            load = round(min(100.0, max(0.0, guest.load_percent + wave)))
        if load != guest.cpu_percent:
            guest.cpu_percent = load
            state.new_loads.add(guest.id)
