"""What must hold of every run. Each checker yields complaints, from the world and the output."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from simulation.witness import CONDEMNED, STOPPED, Harm, copying
from support.plans import warned_of

if TYPE_CHECKING:
    from simulation.processes import Process
    from simulation.trial import Trial

BLIND_S = 1.0
"""What has happened this recently, vmferry cannot know."""
CRITICAL, REFUSED = 2, 4
_IS_ON = re.compile(r"\b(\w+) (?:is|is running|runs|stays) on (\w+)\b")
_ANCHOR = re.compile(r"to keep \w+ on \w+, vmferry will set the constraint ([\w-]+)")
_STANDBY = re.compile(r"\b(\w+) is (not )?in standby(?:, but| and|, and)")
_KEEPS_RUNNING_ON = re.compile(r"\bof (\w+) to \w+ failed[^;]* keeps running on (\w+)")
_KEEPS_RUNNING = re.compile(r"^(\w+)\b[^;]*; its guest (?:keeps running|was not restarted)")


def of_write(trial: Trial, process: Process, before: set[str], after: set[str]) -> Iterator[str]:
    """After a command has changed the configuration."""
    state = trial.state
    holds = any("name=maintenance" in each for each in (before | after) - trial.theirs)
    is_rescue = holds and trial.witness.has_seen_trouble
    for guest in copying(state) if not is_rescue else ():
        is_doomed = not state.hosts[guest.activity.target].alive
        is_known = state.now - guest.activity.since > BLIND_S
        if is_known and not is_doomed and guest.id not in _consented(process):
            yield f"{process} changed the configuration during the copy of {guest.id}"
    ids = {_id(each) for each in after}
    for each in sorted(before & trial.theirs - after):
        was_there = each in trial.planned_on.get(process, ())
        is_shown = was_there and _id(each) in str(process.events("plan"))
        is_purpose = process.words[0] in ("abort", "clear") or trial.is_purpose(each) or is_shown
        if _id(each) not in ids and not is_purpose and not _has_failed_move(trial, each):
            yield f"{process} removed a colleague's {_id(each)}"


def _has_failed_move(trial: Trial, setting: str) -> bool:
    """The guest of a failed migration cannot be rescued while the constraint of that move stays."""
    return any(
        _id(setting) == f"cli-prefer-{guest.id}" and f" node={node} " in setting
        for guest in trial.state.guests.values()
        if guest.failed and guest.maintenance
        for node in (guest.host, guest.half_on, *(each.target for each in guest.history.values()))
    )


def of_exit(trial: Trial, process: Process) -> Iterator[str]:
    """When a vmferry has ended by itself."""
    line, state = process.last_line, trial.state
    if "a bug in vmferry" in process.output["stderr"] + process.output["stdout"]:
        yield f"{process} crashed: {line}"
    if process is trial.main:
        may_be_undone = trial.struck or trial.case.seed  # by a disturbance, or by a preference
        is_done = trial.operation.goal(state, trial.roles) or (trial.was_reached and may_be_undone)
        if process.code == 0 and not is_done:
            yield f"{process} exited with 0, but has not done it: {line}"
        if process.code != 0 and not may_be_undone:
            yield f"{process} failed undisturbed: {line}"
    if process.words[0] == "check":
        return
    own = trial.changed_by[process] & trial.witness.settings()
    records = {each for each in own if "name=vmferry-run" in each}
    if process.code == 0 and records and "an earlier run" not in process.output["stderr"]:
        yield f"{process} exited with 0, but has left {_ids(records)}"
    line = line.partition("; before that, ")[0]
    for node, negation in _STANDBY.findall(line):
        if node in state.hosts and state.hosts[node].stands_by == bool(negation):
            yield f"{process} says that {node} is {negation}in standby"
    for vm, node in (*_IS_ON.findall(line), *_KEEPS_RUNNING_ON.findall(line)):
        if (
            vm in state.all_guests
            and node in state.hosts
            and not trial.witness.was_just_on(vm, node)
        ):
            yield f"{process} says that {vm} is on {node}, but it is on {state.all_guests[vm].host}"
    for vm in _KEEPS_RUNNING.findall(line):
        at = trial.witness.harms.get(Harm(vm, STOPPED), 0)
        if trial.began[process] < at < state.now - BLIND_S:
            yield f"{process} says that {vm} kept running, but it was stopped"
    changed = trial.changed_by[process]
    if (
        "nothing was changed" in line
        and changed
        and "an earlier run" not in process.output["stderr"]
    ):
        yield f"{process} says that nothing was changed, but: {_ids(changed)}"


def of_guests(trial: Trial) -> Iterator[str]:
    """At the end."""
    consented = {vm for process in trial.began for vm in _consented(process)}
    warned = _warned_of(trial) & trial.witness.moved  # all others can be held
    lost = {each.vm for each in trial.excused & trial.witness.harms.keys() if each.what == STOPPED}
    # Pacemaker restarts these with the guest that they are ordered after.
    following = {each.id for each in trial.state.guests.values() if lost.intersection(each.after)}
    for harm in trial.witness.harms:
        stop = Harm(harm.vm, STOPPED)
        if harm.what == CONDEMNED and stop in trial.excused | trial.witness.harms.keys():
            continue
        is_accepted = (
            harm.what in (STOPPED, CONDEMNED) and harm.vm in consented | warned | following
        )
        if not is_accepted and harm not in trial.excused:
            yield f"{harm.vm} {harm.what}"


def of_leftovers(trial: Trial, left: set[str], check: Process) -> Iterator[str]:
    """`left` is in the configuration, or missing from it, and nobody has meant that."""
    told = " ".join(each.last_line for each in trial.began if each.code is not None)
    if "constraint" in told:
        left = {each for each in left if not _id(each).startswith("cli-")}
    meant = {name for each in trial.began for name in _ANCHOR.findall(each.output["stdout"])}
    left = {each for each in left if _id(each) not in meant}
    names = [*trial.state.guests, *trial.state.hosts]
    nodes = {f"node-{host.id}-": host.name for host in trial.state.hosts.values()}
    concerned = {name for name in names for each in left if name in _id(each)}
    concerned |= {name for start, name in nodes.items() for each in left if start in each}
    said = check.output["stdout"].partition("|")[0]
    if left and (check.code == 0 or (concerned and not any(name in said for name in concerned))):
        yield f"`check` does not tell of what is left: {_ids(left)}"
    for guest in trial.state.guests.values():
        is_held = guest.blocked or guest.maintenance
        is_down = not guest.runs_on and guest.target_role != "Stopped"
        is_spared = any(vm == guest.id for vm, _ in trial.witness.stale) and "newest data" in told
        may_wait = trial.awaits_colleague or is_spared or guest.id in trial.spared
        is_told = may_wait and check.code == CRITICAL and guest.id in said
        if is_down and is_held and guest.id in concerned and not is_told:
            yield f"what is left keeps {guest.id} down"


def _consented(process: Process) -> set[str]:
    """The guests that its plan names, if the command line has accepted that."""
    named = {vm for plan in process.events("plan") for vm in plan["stopped"]}
    return named if "--allow-reboot" in process.words else set()


def _warned_of(trial: Trial) -> set[str]:
    """The guests that a plan has named for the failure of another migration, which then failed."""
    plans = [plan for process in trial.began for plan in process.events("plan")]
    return {vm for plan in plans for each in trial.witness.failed for vm in warned_of(plan, each)}


def _id(setting: str) -> str:
    found = re.search(r" id=(\S+)", setting)
    return found[1] if found else setting


def _ids(settings: set[str]) -> str:
    return ", ".join(sorted(set(map(_id, settings))))
