"""Tells which backends can read their cluster's history, without loading what reads it."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from backends.history.cluster_history import ClusterHistory


class HasHistory:
    """A backend that can read the recorded history of its cluster.

    This is a base class and no protocol: `isinstance` with a protocol would read `record`.
    """

    record: ClusterHistory
