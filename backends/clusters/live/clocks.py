"""Compares the clocks of the members. That of the DC decides when an end date has passed, but any
other member can become DC at any time."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from backends.clusters.ssh import Host
from backends.model.cluster import LOST, NodeKind
from backends.model.errors import VmferryError

if TYPE_CHECKING:
    from backends.clusters.live.state import PacemakerState

_WITHIN_S = 2.0
"""An urgent write may be waiting, and a later answer would tell the time less exactly."""
_TOLERATED_S = 5.0


class Clocks:
    """All figures are seconds by which a clock is ahead of ours. `host_of`: a node by its name."""

    def __init__(self, host_of: Callable[[str], Host]) -> None:
        self._host_of = host_of
        self._asked_at: dict[str, float] = {}
        self._ahead_s: dict[str, float] = {}
        self._guessed_s = 0.0
        """For members that have never answered: our own clock, or what their history proves."""

    async def compare(self, reading: PacemakerState, older_than_s: float) -> None:
        """Ask each member that has not been asked for this long."""
        since = time.monotonic() - older_than_s
        due = [node for node in _list_members(reading) if self._asked_at.get(node, since) <= since]
        self._asked_at |= dict.fromkeys(due, time.monotonic())
        await asyncio.gather(*map(self._ask, due))
        if silent := {*due} - self._ahead_s.keys():
            history = (each for operations in reading.cib.history.values() for each in operations)
            last = max((each.at or 0.0 for each in history if each.node in silent), default=0.0)
            self._guessed_s = max(self._guessed_s, last - time.time())

    async def _ask(self, node: str) -> None:
        with suppress(VmferryError, TimeoutError, ValueError):
            host = self._host_of(node)
            async with asyncio.timeout(_WITHIN_S * host.pace.factor):
                answer = await host.run(("date", "+%s"))
            self._ahead_s[node] = int(answer.stdout) - time.time()

    def find_dc(self, reading: PacemakerState) -> float:
        """If the DC does not tell, take the slowest clock, so that nothing expires too early."""
        known = self._list_known(reading)
        return known.get(reading.cluster.dc or "", min((0.0, *known.values())))

    def find_furthest(self, reading: PacemakerState) -> float:
        known = self._list_known(reading)
        figures = (known.get(node, self._guessed_s) for node in _list_members(reading))
        return max((self.find_dc(reading), *figures))

    def misleads(self, reading: PacemakerState) -> bool:
        """Whether the queried node is known to evaluate dates differently from the DC."""
        own_s, dc_s = (self._ahead_s.get(n or "") for n in (reading.host, reading.cluster.dc))
        return own_s is not None and dc_s is not None and abs(own_s - dc_s) > _TOLERATED_S

    def _list_known(self, reading: PacemakerState) -> dict[str, float]:
        return {reading.host: reading.ahead_s, **self._ahead_s}


def _list_members(reading: PacemakerState) -> list[str]:
    nodes = reading.cluster.nodes
    return [each.name for each in nodes if each.kind is NodeKind.MEMBER and each.state not in LOST]
