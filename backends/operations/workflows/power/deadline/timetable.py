"""Divides the time of a shutdown with a deadline among its steps. Pure."""

from __future__ import annotations

from msgspec import Struct

_LONGEST_RESERVE_S = 120.0


class Timetable(Struct, frozen=True):
    """The latest moment of each step, in seconds from the beginning. No step waits for its moment
    if the one before has ended."""

    ask_all_s: float
    """Guests that still wait for their turn in an order are asked to shut down."""
    force_s: float
    """Guests that still run are forced off."""
    give_up_storage_s: float
    """Pacemaker is told to stop, even if some storage is still active."""
    power_off_s: float
    """The nodes are told to power off, even if Pacemaker still runs."""
    end_s: float


def make_timetable(within_s: float) -> Timetable:
    """Divide the time until the deadline among a shutdown's steps. The guests get all but a reserve
    for storage, Pacemaker and the nodes."""
    reserve_s = min(within_s / 3, _LONGEST_RESERVE_S)
    force_s = within_s - reserve_s
    return Timetable(
        ask_all_s=force_s / 2,
        force_s=force_s,
        give_up_storage_s=within_s - reserve_s / 2,
        power_off_s=within_s - reserve_s / 4,
        end_s=within_s,
    )
