"""Checks vmferry's writes, its last lines and its leftovers. Each checker yields complaints."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from backends.clusters.simulated import scheduler
from backends.clusters.simulated.state import Guest, State
from simulation.clusters import DISKS
from simulation.downtime import list_held_down
from simulation.excuses import Limit, Reason
from simulation.exit_codes import check_exit_code
from simulation.failover import DOWN, Gap, excuse_gap
from simulation.witness import BLIND_S, STOPPED, copying, find_owners, find_tied, get_id

if TYPE_CHECKING:
    from simulation.processes import Process
    from simulation.trial import Trial

CRITICAL, REFUSED = 2, 4
_IS_ON = re.compile(r"\b(\w+) (?:is(?: now)?(?: running)?|runs|stays) on (\w+)\b")
_STANDBY = re.compile(r"\b(\w+) is (not )?in standby(?:, but| and|, and)")
_KEEPS_RUNNING_ON = re.compile(r"\b(\w+)(?: stays blocked[^;]*; its guest)? keeps running on (\w+)")
_KEEPS_RUNNING = re.compile(r"^(\w+)\b[^;]*; its guest (?:keeps running|was not restarted)")
_STILL_RUNNING_ON = re.compile(r"\b(\w+) is still running on (\w+)")


def check_write(trial: Trial, process: Process, before: set[str], after: set[str]) -> Iterator[str]:
    """Check a command that has changed the configuration."""
    for guest in copying(trial.state):
        what = f"{process} changed the configuration during the copy of {guest.id}"
        if not trial.ledger.accept(_excuse_write(trial, process, guest, before ^ after), what):
            yield what
    ids = set(map(get_id, after))
    colleagues = trial.set_by_hand - trial.set_by_vmferry
    for setting in sorted((before - after) & colleagues):
        if get_id(setting) not in ids and not _is_still_in_force(trial, setting):
            what = f"{process} removed a colleague's {get_id(setting)}"
            if not trial.ledger.accept(_excuse_removal(trial, process, setting), what):
                yield what


def _is_still_in_force(trial: Trial, setting: str) -> bool:
    """Tell whether this is a maintenance mode that lasts under another id. Pacemaker's tools write
    it into the record of a hold, from where vmferry has to move it."""
    guests = [trial.state.all_guests[vm] for vm in find_owners(trial.state, [setting])]
    return "name=maintenance" in setting and any(guest.maintenance for guest in guests)


def _excuse_write(
    trial: Trial, process: Process, copied: Guest, changed: set[str]
) -> Reason | None:
    state = trial.state
    if copied.maintenance:
        return Reason.GUARDED_COPY
    if state.now - copied.activity.since <= BLIND_S:
        return Reason.NEW_COPY
    if not state.hosts[copied.activity.target].alive:
        return Reason.DEAD_TARGET
    if trial.conduct[process].may_cause(copied.id, STOPPED):
        return Reason.CONSENT
    if _is_withdrawal(state, changed):
        return Reason.WITHDRAWAL
    if not state.hosts[copied.activity.target].can_host and _is_storage_hold(changed):
        return Reason.RESCUE
    if _is_eviction(trial, changed):
        return Reason.EVICTION
    troubled = find_tied(state, filter(trial.referee.is_troubled, state.guests))
    return Reason.RESCUE if troubled and find_owners(state, changed) <= troubled else None


def _is_storage_hold(changed: set[str]) -> bool:
    """Tell whether a write only holds the storage, and moves the end dates on."""
    return all(DISKS in each or each.startswith("date_expression") for each in changed)


def _is_eviction(trial: Trial, changed: set[str]) -> bool:
    """Tell whether a write only ends the holds of VMs that are dead, or that Pacemaker then takes
    off their nodes. It may also protect the VMs that are leaving already, and change dates."""
    state = trial.state
    released = find_owners(state, [each for each in changed if "name=maintenance" in each])
    protected = {guest.id for guest in copying(state) if not state.hosts[guest.host].can_host}
    others = {each for each in changed if not find_owners(state, [each]) <= released | protected}
    if not released or any(not each.startswith(("date_expression", "rule")) for each in others):
        return False
    leaving = {each.resource for each in scheduler.decide(state, scheduler.present(state))}
    return all(vm in leaving or not state.guests[vm].runs_on for vm in released)


def _is_withdrawal(state: State, changed: set[str]) -> bool:
    """Tell whether a write only begins or ends the holds of VMs that were to wait for a turn."""
    owners = find_owners(state, changed)
    held = find_owners(state, [each for each in changed if "name=maintenance" in each])
    return bool(held) and owners == held and all(state.all_guests[vm].waits_for for vm in held)


def _excuse_removal(trial: Trial, process: Process, setting: str) -> Reason | Limit | None:
    if trial.conduct[process].may_remove(setting):
        return Reason.CONFIRMED_REMOVAL
    # The removal of a resource begins with the end of its probes.
    staying = {vm for vm, guest in trial.state.guests.items() if guest.is_probed}
    if find_owners(trial.state, [setting]) - staying:
        return Reason.RESOURCE_REMOVED
    is_of_failed_move = any(
        get_id(setting) == f"cli-prefer-{guest.id}" and f" node={node} " in setting
        for guest in trial.state.guests.values()
        if guest.failed and guest.maintenance
        for node in (guest.host, guest.half_on, *(each.target for each in guest.history.values()))
    )
    return Limit.FAILED_MOVE if is_of_failed_move else None


def check_exit(trial: Trial, process: Process) -> Iterator[str]:
    """Check a vmferry that has ended by itself."""
    if process is trial.main:
        yield from check_exit_code(trial, process)
    yield from check_cleanup(trial, process)
    yield from check_words(trial, process)


def check_cleanup(trial: Trial, process: Process) -> Iterator[str]:
    """Check what a vmferry has left behind at its end."""
    if process is trial.main and process.code == 0 and (lost := trial.list_lost_constraints()):
        yield f"{process} exited with 0, but the site has lost {_join_ids(lost)}"
    own = trial.conduct[process].changed & trial.witness.settings()
    if process.code == 0 and (records := {each for each in own if "name=vmferry-run" in each}):
        yield f"{process} exited with 0, but has left {_join_ids(records)}"
    if process not in trial.deserters:  # Like a kill, that is judged after the end date.
        yield from _check_jobs(trial, process)


def _check_jobs(trial: Trial, process: Process) -> Iterator[str]:
    """Check that the last vmferry to leave a VM has left no migration job of libvirt on it."""
    in_care = {vm for each in trial.list_running() for vm in trial.conduct[each].touched}
    # A VM that it has only held may be in a migration of somebody else.
    own = trial.conduct[process].touched & {*trial.referee.ever_migrated, *process.words}
    for vm in sorted(own - in_care):
        job = trial.state.all_guests[vm].orphaned_copy
        # A colleague removes the expired settings of any VM, but takes over only the named one.
        is_foreign = process.operator is trial.colleague and vm not in process.words
        if job is not None and not (is_foreign and job.since < trial.conduct[process].began):
            what = f"{process} has left libvirt's migration job of {vm} running"
            reason = Reason.NO_LIBVIRT if trial.state.hosts[job.source].libvirt_down else None
            if not trial.ledger.accept(reason, what):
                yield what


def check_words(trial: Trial, process: Process) -> Iterator[str]:
    yield from check_crash(process)
    yield from check_last_line(trial, process)


def check_crash(process: Process) -> Iterator[str]:
    if "a bug in vmferry" in process.output["stderr"] + process.output["stdout"]:
        yield f"{process} crashed: {process.last_line}"


def check_last_line(trial: Trial, process: Process) -> Iterator[str]:
    """Check that what the last line says of the present is true."""
    state, conduct = trial.state, trial.conduct[process]
    line = process.last_line.partition("; before that, ")[0]
    for node, negation in _STANDBY.findall(line):
        if node in state.hosts and state.hosts[node].stands_by == bool(negation):
            yield f"{process} says that {node} is {negation}in standby"
    still_running = _STILL_RUNNING_ON.findall(process.last_line)  # It follows any "before that".
    for vm, node in (*_IS_ON.findall(line), *_KEEPS_RUNNING_ON.findall(line), *still_running):
        is_known = vm in state.all_guests and node in state.hosts
        if is_known and not trial.witness.was_just_on(vm, node):
            yield f"{process} says that {vm} is on {node}, but it is on {state.all_guests[vm].host}"
    for vm in (*_KEEPS_RUNNING.findall(line), *(vm for vm, _ in still_running)):
        stops = (at for harm, at in trial.witness.harms.items() if harm[:2] == (vm, STOPPED))
        if any(conduct.began < at < state.now - BLIND_S for at in stops):
            yield f"{process} says that {vm} kept running, but it was stopped"
    if "nothing was changed" in line and conduct.changed:
        yield f"{process} says that nothing was changed, but: {_join_ids(conduct.changed)}"


def check_leftovers(trial: Trial, left: set[str], check: Process) -> Iterator[str]:
    """Check what is in the configuration, or missing from it, though nobody has meant that."""
    state = trial.state
    nodes = {f"node-{host.id}-": host.name for host in state.hosts.values()}
    names = [*state.guests, *state.hosts]
    concerned = {name for name in names for each in left if name in get_id(each)}
    concerned |= {name for start, name in nodes.items() for each in left if start in each}
    said = check.output["stdout"].partition("|")[0]
    if left and (check.code == 0 or (concerned and not any(name in said for name in concerned))):
        yield f"`check` does not tell of what is left: {_join_ids(left)}"
    for vm in sorted(concerned.intersection(list_held_down(state)) - trial.held_on_purpose):
        limit = Limit.HARMFUL_START if (vm, state.guests[vm].boots) in trial.spared else None
        if limit is None and trial.awaits_colleague:
            limit = excuse_gap(trial, Gap(vm, DOWN))
        what = f"what is left keeps {vm} down"
        if not (check.code == CRITICAL and vm in said and trial.ledger.accept(limit, what)):
            yield what


def _join_ids(settings: set[str]) -> str:
    return ", ".join(sorted(set(map(get_id, settings))))
