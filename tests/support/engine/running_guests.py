"""Which guests of the lab run, and which of them an action has ended."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from lab import Lab
from lab.guest import Guest
from support.waiting import PATIENCE_S


def running_guests(lab: Lab, paused: Collection[str] = ()) -> dict[str, Guest]:
    """Once the cluster is at rest, and each guest that is not paused has ticked again."""
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster at rest")
    last = {vm: lab.guest(vm) for vm in lab.cluster.placement()}
    return last | lab.consoles.wait_all({vm: last[vm] for vm in last if vm not in paused})


def ended(before: Mapping[str, Guest], after: Mapping[str, Guest]) -> set[str]:
    """The VMs that are stopped now, or have another boot id."""
    kept = {vm for vm in before if vm in after and after[vm].boot_id == before[vm].boot_id}
    assert all(after[vm].ticks >= before[vm].ticks for vm in kept)
    return before.keys() - kept
