"""End the holds on other resources as soon as they do more harm than good."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress

from backends.analysis.moves.exclusions import why_cannot_keep
from backends.model.cluster import CibVersion, Cluster, Phase
from backends.model.errors import Refused
from backends.model.plan import Action, ActionKind, Command
from backends.model.record import Record
from backends.operations.checks.bystanders import find_outermost, is_active, list_active_nodes
from backends.operations.checks.evictions import find_evicted
from backends.operations.checks.hold_release import list_held, prevents_failover
from backends.operations.progress import Stage, note
from backends.operations.sending.run import Run
from backends.operations.supervising.rescue.absence import forget_dead_guest

_AGAIN_AFTER_S = 2.0


class HoldWatch:
    """Looks after the resources that one operation holds for the sake of a VM."""

    def __init__(self) -> None:
        self._judged: CibVersion | None = None
        """The CIB for which the scheduler has last answered."""
        self._rests_until = 0.0

    async def tend(
        self, run: Run, sources: Mapping[str, str | None], aborted: Collection[str]
    ) -> None:
        """End the holds that have to end now. Call it with each cluster state. `sources`: the node
        that each supervised VM is leaving. `aborted`: the VMs whose copies are being aborted.
        Raises what `Run.during_copy` raises."""
        version = run.cluster.version
        if version != self._judged:
            await _end_evicted(run)
            await _end_banished(run, aborted)
            self._judged = version
        if time.monotonic() >= self._rests_until and await _recover_down(run, sources):
            self._rests_until = time.monotonic() + _AGAIN_AFTER_S


def list_holds(run: Run) -> list[Record]:
    """Return the records of this operation's holds, except the guards, which only a rescue ends."""
    held = (each for each in run.records if each.maintenance)
    return [r for r in held if r.cause != r.resource or r.resource in run.supervisor.probed]


async def _end(run: Run, holds: Sequence[Record]) -> None:
    """End these holds without further checks. What Pacemaker then does, it would have done without
    vmferry. So its migrations get no `on-fail=block`, which a standby would not wait for either."""
    keys = {each.key for each in holds}

    def list_ends(_: Cluster) -> list[Command]:
        return [each.end for each in list_held(r for r in run.records if r.key in keys)]

    if not holds:
        return
    await run.during_copy(list_ends, Stage.RELEASING)
    for each in holds:
        text = f"{each.resource} has to leave its node, so vmferry has ended its maintenance mode"
        run.report(note(each.cause, text))


async def _end_evicted(run: Run) -> None:
    """End the holds of the resources that are about to lose their node or their storage."""
    alive = [each for each in list_holds(run) if not _has_no_guest(run.cluster, each)]
    if any(node.shutting_down for node in run.cluster.nodes):
        # That node answers no probe, so a VM whose history is being deleted would start twice.
        alive = [each for each in alive if each.cause != each.resource]
    evicted = await find_evicted(run.backend, {each.resource for each in alive})
    await _end(run, [each for each in alive if each.resource in evicted])


async def _end_banished(run: Run, aborted: Collection[str]) -> None:
    """End the holds of the resources that a standby, a ban, a rule or node health sends away."""
    cluster = run.cluster
    holds = [r for r in list_holds(run) if r.cause not in aborted and _may_be_banished(cluster, r)]
    if not holds:
        return
    actions = await run.backend.simulate([each.end for each in list_held(holds)])
    arriving = {each.resource for each in actions if each.kind is ActionKind.MIGRATE}
    leaving = {
        find_outermost(cluster, each.primitive)
        for each in actions
        if each.source not in (None, each.target) and not each.is_blocked
    }
    # If the VM itself is in trouble, its dependents seem to leave because of that.
    for hold in (each for each in holds if each.resource in leaving and each.cause in arriving):
        with suppress(Refused):  # The end of the operation tries again, and names what is left.
            await run.require_release(list_held([hold]))
            await _end(run, [hold])


def _may_be_banished(cluster: Cluster, hold: Record) -> bool:
    migration = cluster.migration(hold.cause)
    if migration is None or migration.phase is not Phase.COPYING:
        return False  # The hold is about to end anyway, or a rescue needs it.
    if (vm := cluster.vm(hold.resource)) is None:
        return True  # Only the scheduler can tell.
    nodes = list_active_nodes(cluster, vm.id)
    return not vm.missing and any(why_cannot_keep(cluster, vm, node) for node in nodes)


def _has_no_guest(cluster: Cluster, hold: Record) -> bool:
    vm = cluster.vm(hold.resource)
    return vm is not None and vm.missing and not vm.found_on


async def _recover_down(run: Run, sources: Mapping[str, str | None]) -> bool:
    """End the holds that keep a resource down or delay a failover, where that harms no guest.
    Return whether there were any."""
    has_any = False
    for hold in list_holds(run):
        cluster, source = run.cluster, sources.get(hold.cause)
        is_down = _has_no_guest(cluster, hold) or not is_active(cluster, hold.resource)
        if not (is_down or prevents_failover(cluster, hold.resource, source)):
            continue
        has_any = True
        await forget_dead_guest(run, hold.resource)
        if not _is_needed(run.cluster, hold):
            await _end_checked(run, hold, source)
    return has_any


def _is_needed(cluster: Cluster, hold: Record) -> bool:
    """Return whether the VM is being probed for whose sake the hold was set. Whoever does that also
    ends the hold."""
    cause = cluster.vm(hold.cause)
    return cause is None or cause.maintenance


async def _end_checked(run: Run, hold: Record, source: str | None) -> None:
    holds = list_held([hold])

    async def check() -> Sequence[Action]:
        if hold.key not in {each.key for each in run.records} or _is_needed(run.cluster, hold):
            raise Refused("the resources in maintenance mode have changed in the meantime")
        return await run.require_release(holds, source=source)

    with suppress(Refused):  # It is tried again, and the last line names what is left.
        await run.during_copy(holds[0].end, Stage.RELEASING, check=check)
