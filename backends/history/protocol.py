"""Tells which backends can read their cluster's history, without loading what reads it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, runtime_checkable

if TYPE_CHECKING:
    from backends.history.record import ClusterHistory


@runtime_checkable
class HasHistory(Protocol):
    """A backend that can read the recorded history of its cluster."""

    @property
    def record(self) -> ClusterHistory: ...
