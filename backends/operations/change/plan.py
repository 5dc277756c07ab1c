"""Asks the scheduler what a `Change` would do."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from msgspec import Struct

from backends.analysis.hosts import why_no_libvirt, why_start_fails
from backends.analysis.moves.risks import warnings
from backends.analysis.stops import INTERRUPTING, stopped_guests, why_migration_fails
from backends.backend import Backend
from backends.model.change import Change, Outcome
from backends.model.cluster import VM, Cluster
from backends.model.plan import Action, ActionKind
from backends.model.text import span_text
from backends.operations.change.kinds import STOPPING
from backends.operations.change.proofs import with_members


class PredictedChange(Struct, frozen=True):
    """What the scheduler would do because of a change."""

    actions: tuple[Action, ...]
    stopped: tuple[str, ...]
    """The VMs whose guests are stopped, that of the change included."""
    objection: str | None = None
    """Why the change would not have its effect, or would do harm."""
    risks: tuple[str, ...] = ()
    """Of the starts and live migrations that it causes."""

    def others(self, change: Change) -> tuple[str, ...]:
        """The VMs that are stopped besides the one that the change is about."""
        return tuple(name for name in self.stopped if name != change.vm)


async def predict_change(backend: Backend, change: Change) -> PredictedChange:
    """Ask the scheduler what it would do after each command, without what it would do anyway.

    Of several probes in a row, only the last is asked about. Raises what `Backend.simulate` raises.
    """
    steps = [step for step in change.steps if step.command.node is None]
    sent = [step.command for step in steps]
    probes = [n for n, step in enumerate(steps) if step.until == Outcome.PROBED]
    anyway, *predicted = await asyncio.gather(
        backend.simulate(()),
        *(backend.simulate(sent[: n + 1]) for n in range(len(sent)) if n not in probes[:-1]),
    )
    known = {action.what for action in anyway}
    actions = tuple({a.what: a for each in predicted for a in each if a.what not in known}.values())
    cluster = backend.cluster
    stopped = stopped_guests(cluster, actions)
    targets = {a.resource: a.target for a in actions if a.kind is ActionKind.MIGRATE}
    migrating = [vm for vm in cluster.vms if vm.id in targets]
    objection = (
        _why_no_effect(cluster, change, actions if change.kind in STOPPING else predicted[-1])
        or _why_too_short(change, migrating)
        or (_why_fenced(cluster, stopped) if change.kind in STOPPING else None)
    )
    risks = tuple(warnings(cluster, migrating, targets)) if migrating else ()
    failing = (
        f"the migration of {action.resource} is expected to fail: {why}"
        for action in actions
        if (why := why_migration_fails(cluster, action)) is not None
    )
    starts = filter(None, (why_start_fails(cluster, action) for action in actions))
    return PredictedChange(actions, stopped, objection, (*starts, *failing, *risks))


def _why_no_effect(cluster: Cluster, change: Change, actions: Sequence[Action]) -> str | None:
    name, last, ids = change.vm, change.steps[-1], with_members(cluster, change.vm)
    own = [action for action in actions if action.resource.partition(":")[0] in ids]
    if change.kind in STOPPING:
        stops = any(action.kind in INTERRUPTING for action in own)
        return None if stops else f"Pacemaker would not stop {name}"
    if last.until == Outcome.RUNNING:
        starts = [action for action in own if action.kind in (ActionKind.START, ActionKind.PROMOTE)]
        if all(action.is_blocked for action in starts):
            why = f": {starts[0].reason}" if starts else " on any node"
            return f"Pacemaker would not start {name}{why}"
    vm = cluster.vm(name)
    elsewhere = vm is not None and vm.node not in (None, last.node)
    arrives = any(action.target == last.node and not action.is_blocked for action in own)
    if last.until == Outcome.PREFERRED and elsewhere and not arrives:
        return (
            f"Pacemaker would not move {name} there: `vmferry preview {name} {last.node}` says why"
        )
    return None


def _why_too_short(change: Change, migrating: Sequence[VM]) -> str | None:
    """A constraint that expires during the migration makes Pacemaker restart the guest."""
    needed_s = sum(
        (vm.migrate_to_timeout_s or 0) + (vm.migrate_from_timeout_s or 0) for vm in migrating
    )
    if change.lifetime_s is None or change.lifetime_s > needed_s:
        return None
    return (
        f"the migration may take up to {span_text(needed_s)}. If the constraint expired before it "
        "finished, the guest would be restarted: choose a longer lifetime"
    )


def _why_fenced(cluster: Cluster, stopped: Sequence[str]) -> str | None:
    for vm in cluster.vms:
        if vm.id in stopped and (down := why_no_libvirt(cluster, vm.node)) is not None:
            return f"{down}: {vm.id} could not be shut down there, and the node would be fenced"
    return None
