"""Find the running migrations that will not finish in time. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from backends.analysis.health.problems import Grade, Problem, ProblemKind, Suggestion
from backends.analysis.moves.forecast import (
    LONGEST_DOWNTIME_MS,
    ForecastKind,
    forecast_copy,
    is_supervised,
    may_be_late,
    needed_downtime_ms,
    reboots_in_s,
    throttle_may_help,
)
from backends.analysis.preconditions import unprotected
from backends.model.cluster import VM, Cluster, Migration, Phase
from backends.model.commands import guest_commands
from backends.model.text import duration_text

_SUSPECT_FROM_PASS = 3


def judge_migrations(cluster: Cluster) -> Iterator[Problem]:
    """Yield an error if a timeout is going to reboot a guest, and a warning if it is protected."""
    for migration in cluster.migrations:
        vm = cluster.vm(migration.vm)
        if vm is not None and (found := _judge(cluster, vm, migration)) is not None:
            grade, text = found
            steps, fault = tuple(_advise(cluster, vm, migration)), f"migration of {vm.id}"
            yield Problem(grade, ProblemKind.COPY, text, vm.id, fault=fault, steps=steps)


def needs_watching(migration: Migration) -> bool:
    """Return whether a forecast still lacks libvirt's figures, or a second count to compare."""
    if migration.phase is not Phase.COPYING or migration.preparation:
        return False
    is_undecided = migration.eta_s is None and not forecast_copy(migration).bad
    lacks_figures = migration.total_bytes is None or migration.data_rate_bytes_per_s == 0
    return is_undecided and (lacks_figures or len(migration.counts) == 1)


def _judge(cluster: Cluster, vm: VM, migration: Migration) -> tuple[Grade, str] | None:
    forecast, left_s = forecast_copy(migration), reboots_in_s(vm, migration)
    if vm.maintenance or is_supervised(cluster, vm):  # it may be late
        return (Grade.WARNING, forecast.text) if forecast.kind is ForecastKind.STALLED else None
    reboot = f"{vm.id} will be REBOOTED in {duration_text(left_s)}"
    if forecast.bad and left_s is not None and throttle_may_help(vm, migration):
        may = f"{vm.id} may be REBOOTED in {duration_text(left_s)}"
        return Grade.WARNING, f"{may} if auto-converge does not slow its guest down enough by then"
    if forecast.bad:
        grade = Grade.WARNING if vm.migrate_to_on_fail == "block" else Grade.ERROR
        return grade, forecast.text if left_s is None else f"{reboot} because {forecast.clause}"
    if left_s is not None and forecast.kind is ForecastKind.UNKNOWN and may_be_late(migration):
        # A small resident size makes that unlikely, but the guest may be partly swapped out.
        grade = Grade.ERROR if migration.used_bytes is None else Grade.WARNING
        return grade, f"{reboot} unless much of the memory still to be copied is unused"
    passes, is_undecided = migration.pass_number, forecast.kind is ForecastKind.UNKNOWN
    if left_s is not None and passes >= _SUSPECT_FROM_PASS and is_undecided:
        return Grade.WARNING, f"{reboot} unless its migration finishes (pass {passes})"
    return None


def _advise(cluster: Cluster, vm: VM, migration: Migration) -> Iterator[Suggestion]:
    if (barred := unprotected(cluster, vm)) is None:
        abort = shlex.join(("vmferry", "abort", vm.id))
        yield Suggestion("abort the migration without restarting the guest", abort, "a")
        return
    pause_ms = needed_downtime_ms(migration) or LONGEST_DOWNTIME_MS
    allow = guest_commands.set_downtime(vm.domain or vm.id, migration.source, pause_ms)
    yield Suggestion(f"do not abort the migration, because {barred.option}")
    text = f"on {migration.source}, let it finish with up to {pause_ms / 1000:g} s of downtime"
    yield Suggestion(text, str(allow), "D")
