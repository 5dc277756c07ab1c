"""Keeps the transition inputs of a simulated cluster: what its scheduler decided on each time."""

from __future__ import annotations

from collections import OrderedDict

from backends.clusters.simulated.state import State
from backends.history.inputs.pe_files import PeFile
from backends.model.cluster import CibVersion

_MOST_GUESTS = 40_000
"""How many guests all kept inputs may have together: eighty decisions of a cluster of 500 VMs."""


class TransitionLog:
    """The newest transition inputs, by the file that Pacemaker would have written."""

    def __init__(self) -> None:
        self.kept: OrderedDict[PeFile, State] = OrderedDict()
        self._count = 0
        self._last: CibVersion | None = None

    def note(self, state: State) -> None:
        """Keep the current input. An unchanged one is not kept again, and without a DC no decision
        is made."""
        if state.version == self._last or state.dc is None:
            return
        self._last = state.version
        file = PeFile(state.dc, f"pe-input-{self._count}.bz2", state.now, 0)
        self._count += 1
        newest = next(reversed(self.kept.values()), None)
        self.kept[file] = state.kept(newest)
        while len(self.kept) * max(1, len(state.guests)) > _MOST_GUESTS:
            self.kept.popitem(last=False)
