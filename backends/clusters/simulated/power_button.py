"""How a guest answers its power button, and how long VirtualDomain's stop waits for that."""

from __future__ import annotations

import math

from backends.clusters.simulated.state import Activity, Guest, Stage, State
from backends.pacemaker.config.options import shutdown_limit_s

_USUAL_SHUTDOWN_S = (1.5, 3.0)


def press(state: State, guest: Guest) -> None:
    """Ask the guest to shut down. A press that it misses is lost, and a second one adds nothing."""
    usual_s = state.random.uniform(*_USUAL_SHUTDOWN_S)
    is_booting = state.now < guest.booted_at
    if guest.paused or is_booting or guest.shutdown_left_s is not None:
        return
    guest.shutdown_left_s = usual_s if guest.shutdown_s is None else guest.shutdown_s


def begin_stop(state: State, guest: Guest, activity: Activity) -> float:
    """Press the button once, as the agent does, and return how long its stop will take."""
    activity.agent_limit_s = _get_agent_limit_s(guest)
    nodes = [node for node in guest.runs_on if node in (guest.host, guest.half_on)]
    if not any(state.hosts[node].libvirt_down is None for node in nodes):
        # There is no guest, or no libvirt that would pass the request on.
        activity.awaits_libvirt = bool(nodes)
        return state.random.uniform(*_USUAL_SHUTDOWN_S)
    press(state, guest)
    return min(_get_time_to_end_s(guest), activity.agent_limit_s)


def update_stop(state: State, guest: Guest) -> None:
    """Adjust a running stop after the guest was paused, resumed or asked again."""
    activity = guest.activity
    if activity is not None and activity.stage is Stage.STOP:
        destroyed_in_s = activity.since + activity.agent_limit_s - state.now
        activity.left_s = min(_get_time_to_end_s(guest), destroyed_in_s)


def _get_agent_limit_s(guest: Guest) -> float:
    """Return how long the agent waits before it destroys the domain."""
    timeout = {} if guest.stop_timeout_s is None else {"timeout": f"{guest.stop_timeout_s:g}s"}
    limit_s = shutdown_limit_s(timeout, guest.parameters)
    return math.inf if limit_s is None else limit_s


def _get_time_to_end_s(guest: Guest) -> float:
    if guest.paused or guest.shutdown_left_s is None:
        return math.inf
    return guest.shutdown_left_s


def advance(guest: Guest, seconds: float) -> bool:
    """Let time pass for a guest that is shutting down, and return whether it has now finished."""
    if guest.shutdown_left_s is None or guest.paused:
        return False
    guest.shutdown_left_s -= seconds
    if guest.shutdown_left_s > 0:
        return False
    guest.shutdown_left_s, guest.clean_boot = None, guest.boots
    return True
