"""Finds guests that rebooted by themselves or were paused. Pure.

For Pacemaker such a VM runs all the time, and libvirt logs neither. Only who watches can know.
"""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.health.events import Event
from backends.model.cluster import VM, VMState
from backends.model.text import moment_text, span_text
from backends.model.timeline import Severity

RESET, RESUMED = "reset", "resumed"
"""The kinds of the events."""
_ONE_REBOOT_S = 5.0
"""Firmware may reset the machine once more."""


class ResetAndPauseWatch:
    """Compares successive states of each VM."""

    def __init__(self) -> None:
        self._reset_at: dict[str, float] = {}
        self._paused: dict[str, tuple[float, bool]] = {}
        """When a VM was first seen paused, and whether it was seen running just before."""

    def take(self, before: VM | None, vm: VM, now: float) -> Iterator[Event]:
        if vm.reset_at is not None and vm.reset_at > self._reset_at.get(vm.id, 0) + _ONE_REBOOT_S:
            self._reset_at[vm.id] = vm.reset_at
            text = (
                f"{vm.id} REBOOTED on {vm.node} at {moment_text(vm.reset_at, now)}: the guest did "
                "that itself, or it was reset through libvirt"
            )
            yield Event(vm.reset_at, RESET, Severity.BAD, text, vm.id, vm.node)
        if vm.state is VMState.PAUSED:
            self._paused.setdefault(vm.id, (now, before is not None and _runs(before)))
        elif vm.state is not VMState.RUNNING:
            self._paused.pop(vm.id, None)
        elif vm.id in self._paused and _runs(vm):
            began, seen = self._paused.pop(vm.id)
            text = (
                f"{vm.id} was paused for {'' if seen else 'at least '}{span_text(now - began)}, "
                f"from {moment_text(began, now)} to {moment_text(now, now)}"
            )
            yield Event(now, RESUMED, Severity.WARNING, text, vm.id, vm.node)


def _runs(vm: VM) -> bool:
    """Whether libvirt says so. While it does not answer, a paused guest counts as running, and has
    no load."""
    return vm.state is VMState.RUNNING and vm.cpu_percent is not None
