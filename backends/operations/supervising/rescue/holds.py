"""Keeps the resources that depend on a rescued VM in maintenance until it has been probed."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Collection, Iterator, Sequence
from functools import partial

from backends.analysis.moves.exclusions import is_vacated
from backends.analysis.op_history import calls
from backends.analysis.states import is_down
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.intents import RescueIntent
from backends.journal.store import JournalEntry
from backends.model.change import Hold
from backends.model.cluster import Cluster, Fencing, Phase, VMState
from backends.model.commands import resource_commands
from backends.model.errors import Outdated, Refused, WorkflowFailed
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.bystanders import find_bystanders, list_active_nodes, plan_hold
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import SHOWN_WITHIN_S
from backends.operations.states import require_vm, wait_until_settled
from backends.operations.supervising.rescue.location import (
    ENDED_WITHIN_S,
    FENCED_WITHIN_S,
    is_pending,
    list_probe_commands,
    locate_guest,
    wait_for_departures,
)


def with_holds(
    cluster: Cluster, vm: str, inner: Sequence[Command], holds: Sequence[Hold]
) -> tuple[Command, ...]:
    """Wrap the commands in others that set and end maintenance mode on these resources. Any of them
    that is migrating is reprobed before that mode ends."""
    migrating = [require_vm(cluster, hold.resource) for hold in holds if hold.migration]
    return (
        *(hold.begin(vm) for hold in holds),
        *inner,
        *(command for each in migrating for command in list_probe_commands(cluster, each)),
        *(hold.end for hold in holds),
    )


def find_holds(cluster: Cluster, vm: str) -> tuple[Hold, ...]:
    """Return the other resources that any operation has put into temporary maintenance mode because
    of this VM."""
    trips = {each.vm: (each.source, each.target) for each in cluster.migrations}
    return tuple(
        Hold(record.resource, record.maintenance.before, trips.get(record.resource))
        for record in cluster.records
        if record.maintenance is not None and record.cause == vm and record.resource != vm
    )


async def find_diverted(
    backend: Backend, rescued: str, rescue: Sequence[Command]
) -> tuple[Hold, ...]:
    """Plan temporary maintenance mode for the other VMs that are migrating or about to start, and
    whose target the `rescue` commands would change. Raises what `Backend.simulate` raises."""
    cluster = backend.cluster
    names = [vm.id for vm in cluster.vms if is_down(vm) or vm.state is VMState.STOPPING]
    names += (each.vm for each in cluster.migrations if each.phase is Phase.COPYING)
    names = [name for name in names if name != rescued]
    if not names:
        return ()
    answers = await asyncio.gather(backend.simulate(()), backend.simulate(rescue))
    targets_now, targets_later = map(_map_targets, answers)
    holds = []
    for name in names:
        target = targets_now.get(name)
        is_diverted = target is not None and target != targets_later.get(name)
        if is_diverted and (hold := plan_hold(cluster, name)):
            holds.append(hold)
    return tuple(holds)


def _map_targets(actions: Sequence[Action]) -> dict[str, str | None]:
    """Return the node to which these actions bring each resource; `None` for one that stops."""
    return {action.resource: action.target for action in actions if not action.is_blocked}


def list_recorded_holds(entry: JournalEntry) -> list[Hold]:
    """Return the temporary maintenance modes in this journal entry, the newest for each
    resource."""
    return list({hold.resource: hold for note in entry.notes for hold in note.holds}.values())


def record_holds(entry: JournalEntry, holds: Sequence[Hold]) -> None:
    """Journal that these resources get temporary maintenance mode, unless that is already noted."""
    if new := tuple(hold for hold in holds if hold not in list_recorded_holds(entry)):
        entry.note(Stage.PREPARING, f"holding {all_of(hold.resource for hold in new)}", holds=new)


async def begin_holds(run: Run, vm: str) -> None:
    """Set maintenance mode on the other resources that the journal lists for this VM's rescue."""
    for hold in list_recorded_holds(run.entry):
        nodes = list_active_nodes(run.cluster, hold.resource)
        is_evicted = any(is_vacated(run.cluster, node) for node in nodes)
        if hold.migration or not is_evicted:  # Otherwise its storage would stop under it.
            await run.during_copy(hold.begin(vm), Stage.PREPARING)


async def hold_bystanders(run: Run, intent: RescueIntent) -> None:
    """Set maintenance mode on the resources that Pacemaker would stop or move while the VM is
    reprobed. Raises `WorkflowFailed` if a guest would stop even so."""
    if not is_pending(require_vm(run.cluster, intent.vm)):  # None can leave before its copy ends.
        await wait_for_departures(run)
    cluster, name = run.cluster, intent.vm
    probes = list_probe_commands(cluster, require_vm(cluster, name))

    def until_release(holds: Sequence[Hold]) -> list[Command]:
        ends = {hold.end for hold in holds}
        return [each for each in with_holds(cluster, name, probes, holds) if each not in ends]

    bystanders = await find_bystanders(run.backend, name, until_release, holds_migrations=True)
    if stopped := _name_unconfirmed_stops(cluster, intent, bystanders.actions):
        if any(map(_is_failing_over, (cluster, run.cluster))):  # It may have ended meanwhile.
            raise Outdated(f"{name} is in maintenance mode, and a failover has not ended yet")
        raise WorkflowFailed(
            f"{name} stays in maintenance mode: probing it would stop {stopped}",
            fix=f"put {stopped} into maintenance mode; "
            "vmferry will finish this the next time it starts",
        )
    known = {hold.resource for hold in list_recorded_holds(run.entry)}
    inherited = (hold for hold in find_holds(cluster, name) if hold.resource not in known)
    record_holds(run.entry, (*inherited, *bystanders.holds))
    await begin_holds(run, name)


def find_arrived(run: Run, intent: RescueIntent) -> Iterator[Hold]:
    """Plan temporary maintenance mode for the dependent VMs that have already reached this VM's
    target. Pacemaker would stop them if they had to leave it during this VM's maintenance mode."""
    safeguard = run.safeguards.of(intent.vm)
    if safeguard is None:
        return
    for name in sorted(run.safeguards.tied.intersection(safeguard.dependents)):
        trip, vm = run.cluster.migration(name), run.cluster.vm(name)
        is_arriving = trip is not None and trip.phase in (Phase.SWITCHING, Phase.STOPPING)
        has_arrived = vm is not None and vm.node == intent.target
        if (is_arriving or has_arrived) and (hold := plan_hold(run.cluster, name)):
            yield hold


async def locate_bystanders(
    run: Run, intent: RescueIntent, fenced_before: Collection[Fencing]
) -> None:
    """Wait for the migrations of the other VMs that this rescue has put into maintenance mode, and
    have Pacemaker probe where they run."""
    for hold in list_remaining_holds(run):
        late = run.cluster.migration(hold.resource)  # it may have begun as the hold was written
        trip = (late.source, late.target) if late else hold.migration
        if trip is None:
            continue
        what = f"the end of the migration of {hold.resource}"
        vm = await run.until_vm(
            hold.resource, lambda vm: not is_pending(vm), what, within_s=ENDED_WITHIN_S
        )
        source, target = trip
        theirs = replace(intent, vm=vm.id, source=source, target=target, calls=calls(vm))
        await locate_guest(run, theirs, fenced_before, aborts_job=False)


async def end_holds(run: Run, intent: RescueIntent) -> None:
    """Take the other resources of this rescue out of maintenance mode where that endangers no
    guest, and wait for what Pacemaker then does."""
    if list_remaining_holds(run):  # Pacemaker starts nothing before that
        await run.until(_is_all_fenced, within_s=FENCED_WITHIN_S)
    while True:  # The end of one hold may make that of another harmless.
        have_ended = [await _end_hold(run, intent, hold) for hold in list_remaining_holds(run)]
        if not any(have_ended):
            return


async def _end_hold(run: Run, intent: RescueIntent, hold: Hold) -> bool:
    """Take one resource out of temporary maintenance mode unless that endangers a guest, and wait
    for what Pacemaker then does. Return whether the mode has ended."""
    actions: Sequence[Action] = ()

    async def simulate() -> Sequence[Action]:
        nonlocal actions
        actions = await run.allowing((intent.vm, *intent.confirmed)).require_release([hold])
        return actions

    try:
        await run.after_copy(hold.end, Stage.RELEASING, check=simulate)
    except Refused as error:
        run.say(Stage.RELEASING, f"{hold.resource} has to wait: {error.what}")
        return False
    is_over = partial(_is_released, run, hold)
    if not await run.until(is_over, within_s=SHOWN_WITHIN_S):
        raise WorkflowFailed(f"{hold.resource} is still in maintenance mode after {hold.end.name}")
    if actions:
        await wait_until_settled(run.backend, {action.primitive for action in actions})
    return True


def require_no_holds(run: Run, intent: RescueIntent, problem: str | None = None) -> None:
    """Close the journal entry and raise `WorkflowFailed` if this rescue leaves other resources in
    maintenance mode. `problem`: why the rescued VM stays in that mode too."""
    holds = list_remaining_holds(run)
    if not holds:
        return
    names = all_of(hold.resource for hold in holds)
    run.entry.close("left in maintenance")
    left = f"vmferry left {names} in maintenance mode, because ending it would endanger a guest"
    if problem:
        raise WorkflowFailed(f"{problem}; {left}", fix=advise_recovery(intent.vm))
    # The end of the operation reverts the holds that have a record, or says how to.
    recorded = {each.resource for each in run.records}
    unrecorded = (hold.resource for hold in holds if hold.resource not in recorded)
    ends = all_of(f"`vmferry maintenance {shlex.quote(name)} --end`" for name in unrecorded)
    raise WorkflowFailed(left, fix=f"fix the cause, then run {ends}" if ends else None)


def advise_recovery(vm: str) -> str:
    """Tell the operator how to take a VM safely out of the maintenance mode left by a rescue."""
    return f"fix the cause, then run `vmferry abort {vm}`"


def list_remaining_holds(run: Run) -> list[Hold]:
    """Return the other resources that this rescue still keeps in maintenance mode."""
    return [
        hold for hold in list_recorded_holds(run.entry) if not _is_released(run, hold, run.cluster)
    ]


def _is_all_fenced(cluster: Cluster) -> bool:
    """Return whether no node waits to be fenced."""
    return not any(node.unclean for node in cluster.nodes)


def _is_failing_over(cluster: Cluster) -> bool:
    """Return whether a node waits to be fenced, or a guest is being started."""
    return not _is_all_fenced(cluster) or any(vm.state is VMState.STARTING for vm in cluster.vms)


def _is_released(run: Run, hold: Hold, cluster: Cluster) -> bool:
    """Return whether vmferry's temporary maintenance mode on a resource has ended, even if an
    administrator, or a rescue of that VM itself, has set their own since."""
    records = [r for r in cluster.records if r.resource == hold.resource and r.maintenance]
    if any(record.cause == hold.resource for record in records):
        return True
    resource = cluster.vm(hold.resource) or cluster.resource(hold.resource)
    value = resource.own_maintenance if resource else None
    if value != "true":
        return value != resource_commands.HELD
    # Colleagues write this spelling. So did earlier releases, the first of them without a record.
    return not records and run.entry.intent.run is not None


def _name_unconfirmed_stops(
    cluster: Cluster, intent: RescueIntent, actions: Sequence[Action]
) -> str:
    """Name the other guests that these actions would stop without consent; empty if none."""
    allowed = {intent.vm, *intent.confirmed}
    return ", ".join(vm for vm in stopped_guests(cluster, actions) if vm not in allowed)
