"""What is known of a guest beyond the cluster's state, as frozen data."""

from __future__ import annotations

from msgspec import Struct


class Traffic(Struct, frozen=True):
    """The rates of all disks, and of all network interfaces."""

    read_bytes_per_s: float | None = None
    written_bytes_per_s: float | None = None
    received_bytes_per_s: float | None = None
    sent_bytes_per_s: float | None = None
