"""A simulated cluster of two nodes in which a fault of any `Impact` is real.

The doctor reports the fault, and migrations and starts suffer from it. The scheduler does not know.
"""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest

from backends.clusters.simulated import SimulatedBackend, op_history, operations
from backends.clusters.simulated.state import Guest, MiB, Stage
from backends.doctor import examine
from backends.doctor.checks.storage import suite
from backends.model.findings import Doubt, Finding, MigrationPath, State, Topic
from backends.model.impact import Effect, Impact, Now, Start, Stop

VM = "web1"
OTHER = "web2"
SEEN = "the staged fault"
TO_BRAVO = (MigrationPath(target="bravo"),)
_FAILING_TASKS = {Effect.SENDING_FAILS: "migrate_to", Effect.ARRIVING_FAILS: "migrate_from"}


@dataclass
class Site:
    """`VM` and `OTHER` run on alpha."""

    backend: SimulatedBackend
    migrations: list[tuple[str, str]] = field(default_factory=list)
    """The live migrations that Pacemaker has begun, as VM and target."""
    starts: list[tuple[str, str]] = field(default_factory=list)
    """The starts that have succeeded."""

    @property
    def guest(self) -> Guest:
        return self.backend.world.guest(VM)

    def settle(self) -> None:
        self.backend.world.advance(600)


def make_finding(impact: Impact, paths: tuple[MigrationPath, ...]) -> Finding:
    is_unknown = impact.migration is Effect.UNKNOWN or impact.start_is_unknown
    is_unknown |= impact.stop is Stop.UNKNOWN or impact.now is Now.UNKNOWN
    is_wrong = impact.hinders or impact.start is Start.FAILS or impact.now is Now.IMPAIRED
    state = State.WARNING
    if is_wrong:
        state = State.WRONG
    elif is_unknown:
        state = State.UNKNOWN
    return Finding(
        Topic.DEVICES,
        "staged",
        state,
        SEEN,
        "it has consequences",
        vm=VM,
        impact=impact,
        paths=paths,
        doubt=Doubt.NO_ANSWER,
    )


def stage(
    monkeypatch: pytest.MonkeyPatch,
    impact: Impact,
    paths: tuple[MigrationPath, ...] = TO_BRAVO,
    speed: float = 100.0,
) -> Site:
    """Give `VM` a fault with this impact on these paths."""
    site = Site(SimulatedBackend(2, 2, 1, speed, "calm"))
    for guest in site.backend.world.state.guests.values():
        guest.host, guest.history, guest.apart_from, guest.preferences = "alpha", {}, None, {}
        guest.memory_bytes, guest.working_set_bytes, guest.dirty_rate_bytes_per_s = 4096 * MiB, 0, 0
        op_history.record_result(site.backend.world.state, guest, "alpha", "start")
        site.backend.world.state.touch(guest)
    site.guest.allow_migrate = impact.migration is not Effect.RESTARTS
    _report(monkeypatch, make_finding(impact, paths))
    _let_suffer(monkeypatch, site, impact, paths)
    return site


def _report(monkeypatch: pytest.MonkeyPatch, finding: Finding) -> None:
    """Add the finding to a check that also runs before each move and each stop."""
    run_check = examine._run_check

    def with_finding(context, check, late):
        is_asked = check.name == suite.CHECK.name and context.cluster.vm(VM) is not None
        return [*run_check(context, check, late), *([finding] if is_asked else [])]

    monkeypatch.setattr(examine, "_run_check", with_finding)


def _let_suffer(
    monkeypatch: pytest.MonkeyPatch, site: Site, impact: Impact, paths: tuple[MigrationPath, ...]
) -> None:
    enter, started = operations._enter, operations._started

    def begin(state, guest, activity, stage, seconds):
        if stage is Stage.MIGRATE_TO and state is site.backend.world.state:
            site.migrations.append((guest.id, activity.target))
            if guest.id == VM and any(p.covers(activity.source, activity.target) for p in paths):
                guest.fails_next = _FAILING_TASKS.get(impact.migration)
        enter(state, guest, activity, stage, seconds)

    def end_start(state, guest, target):
        is_affected = guest.id == VM and any(path.target == target for path in paths)
        if not (is_affected and impact.start is Start.FAILS):
            site.starts.append((guest.id, target))
            started(state, guest, target)
            return
        op_history.record_result(state, guest, target, "start", 1, 4, SEEN)
        guest.host, guest.cannot_start_on = None, guest.cannot_start_on | {target}
        state.engage(guest, None)
        state.unsettled = True

    monkeypatch.setattr(operations, "_enter", begin)
    monkeypatch.setattr(operations, "_started", end_start)
