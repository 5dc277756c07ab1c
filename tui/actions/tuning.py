"""Helps a migration that will not end before its timeout: with more downtime, or more speed."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from backends.analysis.moves.forecast import (
    LONGEST_DOWNTIME_MS,
    forecast_copy,
    needed_downtime_ms,
    needed_rate_bytes_per_s,
    suggest_speed,
)
from backends.model import commands
from backends.model.cluster import VM, Cluster, Migration, Phase
from backends.model.migration import pause_text
from backends.model.plan import Command
from backends.model.text import rate_text
from backends.operations.rescue.jobs import tune_migration
from tui.action import ActionSpec, Scope
from tui.actions.live_dialog import following_migration
from tui.dialogs.content import (
    Answer,
    Confirmation,
    Line,
    commands_lines,
    heading,
    plain,
    point,
    refused,
)
from tui.dialogs.content import warning as warning_line
from tui.session.forecasts import MigrationWarnings
from tui.session.runner import NO_VM, ActionRunner, RunningAction
from widgets.base.marks import Tone
from widgets.base.selection import Selection

DOWNTIME = ActionSpec(
    "downtime",
    "Downtime",
    "Allow the migrating guest to pause for longer",
    Scope.VM,
    key="D",
    urgent=True,
)
SPEED = ActionSpec(
    "speed",
    "Speed",
    "Raise the speed limit for the migration of the selected VM",
    Scope.VM,
    key="S",
    urgent=True,
)

MakeTuningDialog = Callable[[VM, Migration | None, int, Callable[[Command], None]], Confirmation]
"""Makes the proposal in the given variant, from what is known about the migration."""


class TuneAction:
    """`title` is a format string that takes the VM's name."""

    def __init__(
        self, runner: ActionRunner, title: str, spec: MakeTuningDialog, *, copies: MigrationWarnings
    ) -> None:
        self._runner = runner
        self._title = title
        self._offer = spec
        self._copies = copies

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return chosen.vm is not None and cluster.migration(chosen.vm) is not None

    def objection(self, chosen: Selection) -> str | None:
        if self._runner.selected_vm(chosen) is None:
            return NO_VM
        is_migrating = self.suits(self._runner.backend.cluster, chosen)
        return None if is_migrating else f"{chosen.vm} is not being migrated"

    def begin(self, chosen: Selection) -> None:
        selected = self._runner.vm_or_warn(chosen)
        if selected is None:
            return
        known = selected

        async def make(variant: int) -> Confirmation:
            cluster = self._runner.backend.cluster
            vm = cluster.vm(known.id) or known
            migration = cluster.migration(vm.id)
            dialog = self._offer(vm, migration, variant, lambda c: self._help(vm.id, c))
            return following_migration(dialog, self._runner, vm.id)

        self._runner.propose(self._title.format(known.id), make)

    def _help(self, vm: str, command: Command) -> None:
        action = RunningAction(
            (vm,), f"tuning the migration of {vm}", f"{vm}: its migration was not changed"
        )
        self._runner.carry_out(action, partial(tune_migration, self._runner.backend, vm, command))


Then = Callable[[Command], None]

LIVE_MS = 1000
"""Clients of a guest notice if it is paused for longer."""
_STEPS_MS = (10_000, 5_000, 2_000, 1_000, 500)


def downtimes_ms(needed_ms: int) -> tuple[int, ...]:
    """The downtime that the migration needs, and shorter ones that can be tried instead."""
    return (needed_ms, *(step for step in _STEPS_MS if step < needed_ms))


def downtime_dialog(vm: VM, migration: Migration | None, variant: int, then: Then) -> Confirmation:
    """Let the guest pause for longer at the end of its migration. `variant` selects how long."""
    needed_ms = needed_downtime_ms(migration) if migration is not None else None
    if (
        migration is None
        or migration.phase is not Phase.COPYING
        or needed_ms is None
        or needed_ms > LONGEST_DOWNTIME_MS
    ):
        return refused(_no_downtime(vm, migration))
    steps = downtimes_ms(needed_ms)
    shown = variant % len(steps)
    chosen_ms = steps[shown]
    command = commands.set_downtime(vm.domain or vm.id, migration.source, chosen_ms)
    long = chosen_ms > LIVE_MS
    lines = [
        plain(f"{vm.id} may pause for up to {pause_text(chosen_ms)} during switch-over."),
        plain(""),
        _forecast(migration),
    ]
    if long:
        lines.append(
            warning_line(
                f"the guest does not respond for {pause_text(chosen_ms)}: connections may drop, "
                "and monitoring may report it as down"
            )
        )
    if chosen_ms < needed_ms:
        text = f"at the current rate it needs {pause_text(needed_ms)}: with less it may not arrive"
        lines.append(point(text, Tone.WARN, "⚠"))
    return Confirmation(
        lines=(*lines, *_choice(steps, shown), *commands_lines([command])),
        enter=Answer(f"Allow {pause_text(chosen_ms)}", lambda: then(command)),
        option="another limit" if len(steps) > 1 else None,
        variants=len(steps),
        bad=long,
    )


def _choice(steps_ms: Sequence[int], chosen: int) -> Iterator[Line]:
    """List all downtimes and mark the selected one, so that the operator sees what the option key
    does."""
    if len(steps_ms) < 2:
        return
    yield heading("For how long")
    for number, step_ms in enumerate(steps_ms):
        tone, mark = (Tone.STRONG, "▸") if number == chosen else (Tone.MUTED, " ")
        needed = ", enough at the current rate" if number == 0 else ""
        yield point(f"{pause_text(step_ms)}{needed}", tone, mark)


def speed_dialog(vm: VM, migration: Migration | None, _variant: int, then: Then) -> Confirmation:
    """Let the migration run faster, if that is known to help."""
    if migration is None:
        return refused(f"{vm.id} is not being migrated")
    if migration.phase is not Phase.COPYING:
        return refused(_not_copying(vm, migration))
    command = suggest_speed(vm, migration)
    known = (heading("What is known"), *_speeds(vm, migration))
    if command is None:
        return refused(_no_speed(vm, migration), *known)
    return Confirmation(
        lines=(
            plain(f"{command.purpose[:1].upper()}{command.purpose[1:]}."),
            plain(""),
            _forecast(migration),
            *known,
            *commands_lines([command]),
        ),
        enter=Answer("Apply", lambda: then(command)),
    )


def _speeds(vm: VM, migration: Migration) -> Iterator[Line]:
    rate, dirty = migration.rate_bytes_per_s, migration.dirty_rate_bytes_per_s
    needed, limit = needed_rate_bytes_per_s(migration), vm.migration_speed_bytes_per_s
    if rate is not None:
        yield point(f"current speed: {rate_text(rate)}")
    if dirty:
        yield point(f"the guest dirties {rate_text(dirty)}")
    if needed is not None:
        yield point(f"needed to finish in time: {rate_text(needed)}")
    if limit:
        yield point(f"configured limit: {rate_text(limit)} (migration_speed)")
    else:
        yield point("no limit is configured (migration_speed)")
    unknown = "whether libvirt has another limit (virsh migrate-setspeed)"
    if rate is None:
        unknown = f"the current speed, {unknown}"
    yield point(f"not known: {unknown}, and what the network can carry", Tone.MUTED, "?")


def _forecast(migration: Migration) -> Line:
    forecast = forecast_copy(migration)
    tone = Tone.WARN if forecast.bad else Tone.MUTED
    return point(forecast.text, tone, "⚠" if forecast.bad else "•")


def _no_downtime(vm: VM, migration: Migration | None) -> str:
    if migration is None:
        return f"{vm.id} is not being migrated"
    if migration.phase is not Phase.COPYING:
        return _not_copying(vm, migration)
    if needed_downtime_ms(migration) is None and (migration.iteration or 1) <= 1:
        return (
            f"the first pass over the memory of {vm.id} is still running, so the pause that it "
            "needs is not known yet. Try again in a moment"
        )
    if migration.remaining_bytes is None or not migration.rate_bytes_per_s:
        return f"the migration speed of {vm.id} is not known, so neither is the pause that it needs"
    return (
        f"{vm.id} would have to pause for more than {LONGEST_DOWNTIME_MS / 1000:.0f} s: that would "
        "no longer be a live migration"
    )


def _no_speed(vm: VM, migration: Migration) -> str:
    limit, needed = vm.migration_speed_bytes_per_s, needed_rate_bytes_per_s(migration)
    if needed is None and migration.rate_bytes_per_s is not None and migration.deadline_s:
        return f"{vm.id} migrates fast enough as it is"
    if not limit:
        return f"no speed limit is set for {vm.id}, so there is none to raise"
    return (
        f"{vm.id} migrates well below its limit of {rate_text(limit)}: a higher one would change "
        "nothing"
    )


def _not_copying(vm: VM, migration: Migration) -> str:
    return f"the memory of {vm.id} is not being copied now ({migration.phase.value})"
