"""The power supply of the demo's nodes."""

from __future__ import annotations

from backends.clusters.simulated import node_faults
from backends.clusters.simulated.state import State

OFF_S = 25.0
LAST_NODE_LATE_S = 25.0
"""Long enough to see what a start offers while it waits for a node."""


class Mains:
    """The `PowerSwitches` of a simulated cluster."""

    def __init__(self, state: State) -> None:
        self._state = state

    def is_on(self, node: str) -> bool:
        return self._state.hosts[node].alive

    def switch(self, node: str, *, on: bool) -> None:
        if on:
            node_faults.boot(self._state, node)
        else:
            node_faults.kill(self._state, node)


def restore_power(state: State) -> None:
    """Schedule the boot of all nodes, if all are off and would stay so."""
    hosts = list(state.hosts.values())
    if any(host.alive or host.next_at is not None for host in hosts):
        return
    for host in hosts:
        host.next_at = state.now + OFF_S
    hosts[-1].next_at = state.now + OFF_S + LAST_NODE_LATE_S
