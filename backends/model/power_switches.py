"""What a presenter can do to the nodes of the demo."""

from __future__ import annotations

from typing import Protocol


class PowerSwitches(Protocol):
    """They act on the machines themselves, so the cluster notices it as it would a real fault."""

    def is_on(self, node: str) -> bool:
        """Return whether the node has power."""

    def switch(self, node: str, *, on: bool) -> None:
        """Cut the node's power without a shutdown, or let it boot."""
