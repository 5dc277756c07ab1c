"""How long a guest has been running, according to its operation history. Pure."""

from __future__ import annotations

from msgspec import Struct

from backends.model.cluster import VM, VMState

_UP = (VMState.RUNNING, VMState.MIGRATING, VMState.PAUSED)


class Uptime(Struct, frozen=True):
    seconds: float
    is_since_arrival: bool = False
    """Whether it has run for longer: a live migration leaves no start in the history."""


def measure_uptime(vm: VM, now: float) -> Uptime | None:
    """Return `None` if the guest may not be running, or a cleanup has erased its history."""
    if vm.state not in _UP or vm.missing:
        return None
    began = [op for op in vm.history if op.task in ("start", "migrate_from") and op.succeeded]
    last = max(began, key=lambda op: op.at or 0.0, default=None)
    if last is None or last.at is None or last.node != vm.node:
        return None
    if vm.reset_at is not None and vm.reset_at > last.at:
        return Uptime(max(0.0, now - vm.reset_at))  # The guest has rebooted by itself.
    return Uptime(max(0.0, now - last.at), is_since_arrival=last.task == "migrate_from")
