"""Pace the migrations of one write, so that the next begins as soon as one has ended. Pure.

A lane is a row of VMs that migrate one after the other. Orders of the kind `Serialize` tell
Pacemaker about it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise

from backends.analysis.moves.batches import Trip

Lane = list[str]


def fill_lanes(trips: Mapping[str, Trip], sizes: Mapping[str, float], limit: int) -> list[Lane]:
    """Put each VM, in the given order, into the lane that has the least to copy so far.

    No node has more than `limit` lanes. If a VM fits into none, it and all later ones are left out.
    That takes several sources and several targets.
    """
    lanes: list[Lane] = []
    for vm, trip in trips.items():
        possible = [lane for lane in ([], *lanes) if _fits(trip, lane, lanes, trips, limit)]
        if not possible:
            break
        shortest = min(possible, key=lambda lane: sum(sizes[each] for each in lane))
        if not shortest:
            lanes.append(shortest)
        shortest.append(vm)
    return lanes


def _fits(
    trip: Trip, lane: Lane, lanes: Sequence[Lane], trips: Mapping[str, Trip], limit: int
) -> bool:
    others = [each for each in lanes if each is not lane]
    for node in trip:
        using = [each for each in others if any(node in trips[vm] for vm in each)]
        if len(using) >= limit:
            return False
    return True


def find_turns(lanes: Sequence[Lane], limit: int, migration_limit: int | None) -> dict[str, str]:
    """Return the VM for which each VM waits. The first of a lane waits for none.

    If the cluster's `migration-limit` is the limit, Pacemaker fills each free slot itself, which
    needs no estimate. Then the orders only choose the VMs that begin.
    """
    pacemaker_paces = limit > 1 and limit == migration_limit
    turns = {}
    for lane in lanes:
        for previous, vm in pairwise(lane):
            turns[vm] = lane[0] if pacemaker_paces else previous
    return turns
