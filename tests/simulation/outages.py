"""The power cuts that are disturbed, and what can happen during one."""

from __future__ import annotations

import math
from dataclasses import dataclass

from backends.clusters.simulated import World
from backends.clusters.simulated.domains import start_by_hand
from backends.model.replace import replace
from simulation.clusters import DEPENDENT, NEIGHBOUR, Roles, by_hand
from simulation.disturbances import DISTURBANCES, Disturbance, Moment
from simulation.operations import Setup

WITHIN_S = 120
FORCE_S = 80
"""The manual promises the guests two thirds of so short a time."""
WAIT_S = 60


@dataclass(frozen=True)
class Outage:
    """A shutdown on battery, and the start after the power has returned."""

    setup: Setup
    on_each_node: bool = False
    """Whether the hook runs the shutdown on all nodes, and not an operator at a desk."""
    disturbs_start: bool = False
    """Whether the moments are those of the start, and not those of the shutdown."""
    loses_source: bool = False
    """Whether that node stays off when the power returns."""


def _booting_slowly(world: World, _roles: Roles) -> None:
    for guest in world.state.guests.values():
        guest.boot_s = 10.0


def _difficult_guests(world: World, roles: Roles) -> None:
    """One guest is slower than its stop timeout, one is paused, and one ignores its button."""
    slow = world.guest(DEPENDENT)
    slow.shutdown_s, slow.stop_timeout_s = 25.0, 20.0
    world.guest(NEIGHBOUR).shutdown_s = math.inf
    by_hand(world, f"virsh suspend {roles.other}")


def _beyond_pacemaker(world: World, roles: Roles) -> None:
    """One copy would outlast the battery, one guest is unmanaged, and one has no resource."""
    copied = world.guest(roles.vm)
    copied.migration_speed_bytes_per_s, copied.migrate_to_timeout_s = 2 << 20, 3600.0
    copied.dirty_rate_bytes_per_s = 0.0
    start_by_hand(world.state, "scratch", roles.target).shutdown_s = 15.0
    by_hand(world, f"crm_resource -r {roles.other} -m -p is-managed -v false")
    by_hand(world, f"crm_resource --move -r {roles.vm} -N {roles.target}")
    world.advance(3)


def _in_maintenance(world: World, _roles: Roles) -> None:
    by_hand(world, "crm_attribute -n maintenance-mode -v true")


_START = Outage(_booting_slowly, on_each_node=True, disturbs_start=True)
OUTAGES = {
    "within": Outage(_difficult_guests),
    "within-obstacles": Outage(_beyond_pacemaker),
    "within-maintenance": Outage(_in_maintenance),
    "within-each-node": Outage(_booting_slowly, on_each_node=True),
    "at-boot": _START,
    "at-boot-without": replace(_START, loses_source=True),
}


def _in_start(trial, moment: Moment) -> bool:
    return trial.battery is None and moment is not Moment.SENDING


def _on_battery(trial, moment: Moment) -> bool:
    return trial.battery is not None and moment is not Moment.SENDING


_SHARED = (
    *("killed", "command-lost", "answer-lost", "command-fails", "scheduler-fails", "probes-fail"),
    *("guest-off", "source-dies", "target-dies", "dc-dies", "source-leaves", "source-silent"),
    *("copy-fails", "copy-times-out", "backup-begins"),
    *("hand-moves-it", "hand-edits-other", "hand-standby"),
)
OUTAGE_DISTURBANCES = {
    **{name: DISTURBANCES[name] for name in _SHARED},
    "guest-pauses": Disturbance(lambda t: t.type_by_hand("virsh suspend {vm}"), fits=_on_battery),
    "mains-fail-again": Disturbance(lambda trial: trial.fail_mains(), fits=_in_start),
    "battery-fails": Disturbance(lambda trial: trial.fail_battery()),
}
