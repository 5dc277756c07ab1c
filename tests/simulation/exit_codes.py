"""Checks that the operation deserves its exit code: 0 needs the goal, and any other a cause."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from backends.clusters.simulated.state import Stage
from simulation.excuses import Limit, Reason
from simulation.foresight import foresee
from simulation.operations import has_booted
from simulation.witness import BLIND_S, Witness, find_tied

if TYPE_CHECKING:
    from simulation.processes import Process
    from simulation.trial import Trial


def check_exit_code(trial: Trial, process: Process) -> Iterator[str]:
    line, accept = process.last_line, trial.ledger.accept
    if process.code != 0:
        if not accept(_excuse_failure(trial, process), f"exit code {process.code}"):
            yield f"{process} failed needlessly: {line}"
        return
    if not trial.is_at_goal() and not accept(_excuse_missed_goal(trial, process), "exit code 0"):
        yield f"{process} exited with 0, but has not done it: {line}"
    for harm, excuse in trial.referee.excused.items():
        if excuse.reason is Limit.STALE_ARRIVAL and harm.vm in trial.conduct[process].touched:
            yield f"{process} exited with 0, but {harm}"


def _excuse_missed_goal(trial: Trial, process: Process) -> Reason | None:
    if trial.at_goal_at is None:
        return None
    if trial.state.now - min(trial.at_goal_at, trial.disturbed_at) <= BLIND_S:
        return Reason.LAST_INSTANT
    *_, end = _play_bare_commands(trial, trial.outset)
    returns = end.moved and not trial.operation.goal(end.state, trial.roles)
    is_confirmed = any(plan.get("returns_to") for plan in trial.conduct[process].plans)
    return Reason.WILL_RETURN if returns and is_confirmed else None


def _excuse_failure(trial: Trial, process: Process) -> Reason | Limit | None:
    if None in trial.disturbed:
        return Reason.DISTURBED
    goal, outset = trial.operation.goal, trial.outset
    is_idle = not trial.conduct[process].touched and not outset.state.busy
    if is_idle and trial.operation.bare and goal(outset.state, trial.roles):
        return Reason.NOTHING_TO_DO
    stages = _play_bare_commands(trial, outset)
    involved = {trial.roles.vm, *process.words}.union(*(each.moved for each in stages))
    has_harm = any(each.reason is not Reason.CONSENT for each in trial.referee.excused.values())
    if has_harm or trial.disturbed & find_tied(trial.state, involved):
        return Reason.DISTURBED
    for guest in filter(None, map(trial.state.guests.get, trial.disturbed)):
        if guest.activity is not None and guest.activity.stage is Stage.HELD:
            return Limit.FROZEN_MIGRATION
        if guest.maintenance and goal is has_booted:
            return Limit.NEW_WEAKNESS
        if guest.maintenance and trial.operation.needs_all_vms:
            return Reason.BARE_COMMAND_FAILS
    for start in (outset, *trial.after_strikes):
        stages = _play_bare_commands(trial, start)
        harmed = {harm.vm for each in stages for harm in each.harms}
        is_reached = not trial.operation.bare or any(goal(e.state, trial.roles) for e in stages)
        if not is_reached or harmed - trial.conduct[process].consented:
            return Reason.BARE_COMMAND_FAILS
    return None


def _play_bare_commands(trial: Trial, start: Witness) -> list[Witness]:
    """Return the world before the operation's bare commands, and at rest after each line."""
    stages = [start if trial.outset.state.busy else foresee(start)]
    for line in trial.operation.bare:
        stages.append(foresee(stages[-1], *trial.fill(line).split("; ")))
    return stages
