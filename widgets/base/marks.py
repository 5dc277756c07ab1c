"""A glyph, a word and a tone for every state. Nothing else decides how a state looks.

A tone is a meaning; the theme gives it a colour (`Board.COMPONENT_CLASSES`). Glyph and word tell
states apart without any colour.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum
from typing import NamedTuple

from backends.analysis.constraints import SEAPATH, deliberate_bans, left_over
from backends.analysis.health.problems import Grade, Health, Problem
from backends.analysis.health.sightings import sighting_text
from backends.analysis.moves.forecast import ForecastKind
from backends.analysis.moves.mobility import Mobility, MobilityKind
from backends.analysis.states import is_down, is_guarded_after_migration, is_left_down
from backends.model.cluster import VM, NodeState, VMState
from backends.model.findings import State
from backends.model.plan import Verdict, VerdictKind


class Tone(StrEnum):
    """What a piece of text means."""

    TEXT = "text"
    STRONG = "strong"
    MUTED = "muted"
    FAINT = "faint"
    ACCENT = "accent"
    OK = "ok"
    BUSY = "busy"
    MOVING = "moving"
    """The brightest colour. Only migrations have it."""
    TREND = "trend"
    WARN = "warn"
    BAD = "bad"


class Mark(NamedTuple):
    glyph: str
    word: str
    tone: Tone


class Badge(NamedTuple):
    glyph: str
    meaning: str
    tone: Tone
    word: str = ""
    """For cards that have room."""


NODE_MARKS = {
    NodeState.ONLINE: Mark("●", "online", Tone.OK),
    NodeState.STANDBY: Mark("◐", "standby", Tone.WARN),
    NodeState.MAINTENANCE: Mark("◆", "maintenance", Tone.WARN),
    NodeState.PENDING: Mark("◔", "pending", Tone.BUSY),
    NodeState.UNCLEAN: Mark("▲", "unclean", Tone.BAD),
    NodeState.OFFLINE: Mark("○", "offline", Tone.BAD),
    NodeState.UNKNOWN: Mark("?", "unknown", Tone.MUTED),
}

VM_MARKS = {
    VMState.RUNNING: Mark("●", "running", Tone.OK),
    VMState.PAUSED: Mark("◫", "paused", Tone.WARN),
    VMState.STARTING: Mark("△", "starting", Tone.BUSY),
    VMState.STOPPING: Mark("▽", "stopping", Tone.BUSY),
    VMState.MIGRATING: Mark("➜", "migrating", Tone.MOVING),
    VMState.STOPPED: Mark("○", "stopped", Tone.MUTED),
    VMState.FAILED: Mark("✖", "failed", Tone.BAD),
    VMState.BLOCKED: Mark("■", "blocked", Tone.BAD),
    VMState.UNKNOWN: Mark("?", "unknown", Tone.WARN),
}

DOWN = Mark("✖", "DOWN", Tone.BAD)
"""A VM that should run, and does not."""
REBOOTING = Mark("◔", "rebooting", Tone.BUSY)
PLANNED = Mark("○", "planned", Tone.TEXT)
"""A node that a rolling reboot has taken down."""
STALE_GLYPH = "◌"
"""Replaces the state's own glyph where the state is only the last known one."""

ARRIVING_GLYPH = "⇠"
ARRIVED = Mark("✔", "arrived", Tone.OK)
"""A VM whose live migration has just ended well."""

VERDICT_MARKS = {
    VerdictKind.LIVE: Mark("✔", "LIVE", Tone.OK),
    VerdictKind.SIDE_EFFECTS: Mark("◐", "LIVE, SIDE EFFECTS", Tone.WARN),
    VerdictKind.RETURNS: Mark("◐", "WILL RETURN", Tone.WARN),
    VerdictKind.NO_ROOM: Mark("◐", "LIVE, DOES NOT FIT", Tone.WARN),
    VerdictKind.FAILS: Mark("✖", "WILL FAIL", Tone.BAD),
    VerdictKind.REBOOT: Mark("⊘", "REBOOT", Tone.BAD),
    VerdictKind.REFUSED: Mark("✖", "REFUSED", Tone.MUTED),
}


def verdict_mark(verdict: Verdict) -> Mark:
    if verdict.kind is VerdictKind.LIVE and verdict.not_checked:
        return Mark("?", verdict.title, Tone.WARN)
    return VERDICT_MARKS[verdict.kind]


BEST = Mark("★", "most room", Tone.STRONG)
"""The node with most room among those that a live migration can reach."""

FORECAST_MARKS = {
    ForecastKind.LATE: Mark("⚠", "late", Tone.WARN),
    ForecastKind.STALLED: Mark("⚠", "stalled", Tone.BAD),
}
"""Copies that will not arrive before their timeout."""

GUARDED = Mark("‖", "guarded", Tone.OK)
"""A copy of a VM in maintenance: no timeout restarts its guest."""

GRADE_MARKS = {
    Grade.ERROR: Mark("✖", "error", Tone.BAD),
    Grade.WARNING: Mark("⚠", "warning", Tone.WARN),
    Grade.NOTE: Mark("·", "note", Tone.MUTED),
    Grade.FINE: Mark("✔", "fine", Tone.OK),
}

MOBILITY_MARKS = {
    MobilityKind.LIVE: Mark("⇄", "live", Tone.MUTED),
    MobilityKind.SIDE_EFFECTS: Mark("◐", "side effects", Tone.WARN),
    MobilityKind.FAILS: Mark("⊗", "would fail", Tone.BAD),
    MobilityKind.REBOOT: Mark("⊘", "reboot", Tone.WARN),
    MobilityKind.STAYS: Mark("‖", "stays", Tone.MUTED),
    MobilityKind.UNKNOWN: Mark("?", "unknown", Tone.MUTED),
}
"""What a move of a VM would be, as the scheduler and the doctor said last."""

LIVE_MIGRATABLE = Badge("⇄", "can be migrated live", Tone.MUTED)
LIVE_WITH_OTHERS = Badge("◐", "can be migrated live, with side effects", Tone.WARN, "side effects")
WOULD_FAIL = Badge("⊗", "a live migration would fail", Tone.BAD, "move fails")
WOULD_REBOOT = Badge("⊘", "a move would reboot it", Tone.WARN, "move reboots")
MOVE_UNKNOWN = Badge("?", "not yet checked for live migration", Tone.MUTED)
CONSTRAINT_LEFT = Badge("⚑", "a move or ban has left a constraint", Tone.WARN, "constraint")
HAS_FAILED = Badge("✖", "Pacemaker has recorded a failure", Tone.BAD)
REBOOTED = Badge("↻", "the guest was rebooted; A clears the mark", Tone.WARN)
QUEUED = Badge("◷", "its move is queued", Tone.BUSY)
UNMANAGED = Badge("‖", "Pacemaker does not manage it", Tone.WARN, "not managed")
MOBILITY_BADGES = {
    MobilityKind.LIVE: LIVE_MIGRATABLE,
    MobilityKind.SIDE_EFFECTS: LIVE_WITH_OTHERS,
    MobilityKind.FAILS: WOULD_FAIL,
    MobilityKind.REBOOT: WOULD_REBOOT,
    MobilityKind.UNKNOWN: MOVE_UNKNOWN,
}
BADGES = (
    LIVE_WITH_OTHERS,
    WOULD_FAIL,
    WOULD_REBOOT,
    CONSTRAINT_LEFT,
    HAS_FAILED,
    UNMANAGED,
    QUEUED,
    REBOOTED,
)
"""All badges, for the legend."""


def badges(vm: VM, mobility: Mobility) -> Iterator[Badge]:
    """The badges of a VM, in the order of `BADGES`. Only exceptions have one."""
    is_usual = mobility.kind in (MobilityKind.LIVE, MobilityKind.UNKNOWN)
    if vm.node is not None and mobility.kind in MOBILITY_BADGES and not is_usual:
        yield MOBILITY_BADGES[mobility.kind]
    if vm.constraints and (left_over(vm) or (len(deliberate_bans(vm)) > 1 and vm.agent != SEAPATH)):
        yield CONSTRAINT_LEFT
    if vm.failed and vm.state is not VMState.FAILED:
        yield HAS_FAILED
    if not vm.managed or vm.maintenance:
        yield UNMANAGED


def state_mark(vm: VM) -> Mark:
    """What libvirt sees wins over what Pacemaker has recorded."""
    if vm.found_on:
        return Mark(DOWN.glyph, sighting_text(vm), Tone.BAD)
    if is_guarded_after_migration(vm):
        return GUARDED
    return DOWN if is_down(vm) or is_left_down(vm) else VM_MARKS[vm.state]


def last_known(mark: Mark) -> Mark:
    """The mark of a state that nobody confirms now."""
    return Mark(STALE_GLYPH, f"{mark.word}?", Tone.MUTED)


def load_tone(percent: float | None) -> Tone:
    """How serious a load is."""
    if percent is None:
        return Tone.FAINT
    return Tone.BAD if percent >= 90 else Tone.WARN if percent >= 75 else Tone.OK


MARKS = {
    State.WRONG: Mark("✖", "error", Tone.BAD),
    State.UNKNOWN: Mark("?", "unknown", Tone.WARN),
    State.WARNING: Mark("⚠", "warning", Tone.WARN),
    State.OK: Mark("✔", "ok", Tone.OK),
    State.NOT_USED: Mark("·", "not used", Tone.MUTED),
}


def problem_mark(health: Health, problem: Problem) -> Mark:
    return PLANNED if health.is_planned(problem) else GRADE_MARKS[problem.grade]


def resting_mark(state: str) -> Mark:
    """Return the mark of a node that has left the cluster with its shutdown."""
    return Mark(PLANNED.glyph, state, Tone.MUTED)
