"""Asks the scheduler what a `Change` would do."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from msgspec import Struct

from backends.analysis.stops import INTERRUPTING, stopped_guests, why_fenced
from backends.backend import Backend
from backends.model.change import Change, ChangeKind, Hold, Outcome, Step
from backends.model.cluster import VM, Cluster, VMState
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.model.text import span_text
from backends.operations.checks.bystanders import find_bystanders
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.workflows.change.kinds import SPECS
from backends.operations.workflows.change.nodes import (
    BEGIN_CLUSTER_MAINTENANCE,
    END_CLUSTER_MAINTENANCE,
)
from backends.operations.workflows.change.pins import plan_pins
from backends.operations.workflows.change.proofs import with_members
from backends.operations.workflows.change.vms import TRYING_TO_RUN

MOST_HOLDS = 8
"""With more bystanders, the whole cluster is in maintenance during a probe."""


class PredictedChange(Struct, frozen=True):
    """What the scheduler would do because of a change."""

    change: Change
    """With the steps that keep bystanders running. This is the one to show and to make."""
    actions: tuple[Action, ...]
    stopped: tuple[str, ...]
    """The VMs whose guests are stopped, that of the change included."""
    objection: str | None = None
    """Why the change would not have its effect, or would do harm."""


async def predict_change(backend: Backend, change: Change) -> PredictedChange:
    """Ask the scheduler what it would do in every state of the change, without what it would do
    anyway. Raises what `Backend.simulate` raises."""
    (change, actions), pending = await asyncio.gather(
        _protect_bystanders(backend, change), backend.simulate(())
    )
    cluster = backend.cluster
    if change.kind is ChangeKind.RESTART and cluster.vm(change.vm) is not None:
        pinned, actions = await plan_pins(backend, change.commands, actions)
        change = replace(change, pinned=pinned)
    stopped = stopped_guests(cluster, actions)
    if _cuts_stop_short(cluster, change) and change.vm not in stopped:
        stopped = (change.vm, *stopped)
    targets = {a.resource: a.target for a in actions if a.kind is ActionKind.MIGRATE}
    migrating = [vm for vm in cluster.vms if vm.id in targets]
    objection = (
        why_no_effect(
            cluster, change, actions if SPECS[change.kind].stops_guest else (*actions, *pending)
        )
        or _why_too_short(change, migrating)
        or why_fenced(cluster, stopped)
    )
    return PredictedChange(change, actions, stopped, objection)


async def _protect_bystanders(
    backend: Backend, change: Change
) -> tuple[Change, tuple[Action, ...]]:
    """The change with the holds that its probes need, and its actions."""
    if any(step.until == Outcome.PROBED for step in change.steps):
        bystanders = await find_bystanders(
            backend, change.vm, lambda holds: _with_holds(change, holds).commands, most=MOST_HOLDS
        )
        if not bystanders.disturbed:
            return _with_holds(change, bystanders.holds), bystanders.actions
        change = _in_cluster_maintenance(change)
    return change, await predict_side_effects(backend, change.commands)


async def hold_new_bystanders(backend: Backend, change: Change) -> Change:
    """Return a planned change with the further holds that its probes need by now, as after a new
    order. Raises what `Backend.simulate` raises."""
    if not any(step.until == Outcome.PROBED for step in change.steps):
        return change
    bystanders = await find_bystanders(
        backend, change.vm, lambda holds: _with_holds(change, holds).commands, most=MOST_HOLDS
    )
    planned = {step.bystander for step in change.steps}
    return _with_holds(change, [hold for hold in bystanders.holds if hold.resource not in planned])


def _with_holds(change: Change, holds: Sequence[Hold]) -> Change:
    """They end last: if the probe finds the resource stopped, it is started beside them."""
    begin = (Step(h.begin(change.vm), Outcome.IN_MAINTENANCE, bystander=h.resource) for h in holds)
    end = (Step(hold.end, Outcome.OUT_OF_MAINTENANCE, bystander=hold.resource) for hold in holds)
    return replace(change, steps=(*begin, *change.steps, *end))


def _in_cluster_maintenance(change: Change) -> Change:
    begin = replace(BEGIN_CLUSTER_MAINTENANCE, bystander="")
    end = replace(END_CLUSTER_MAINTENANCE, bystander="")
    probes = (step for step in change.steps if step.until == Outcome.PROBED)
    return replace(change, steps=(begin, *probes, end))


def why_no_effect(cluster: Cluster, change: Change, actions: Sequence[Action]) -> str | None:
    name, last, ids = change.vm, change.steps[-1], with_members(cluster, change.vm)
    own = [action for action in actions if action.primitive in ids]
    vm = cluster.vm(name)
    if change.kind is ChangeKind.STOP and vm is not None and vm.state in TRYING_TO_RUN:
        return None  # There may be nothing to stop, but the role keeps it from starting.
    if _cuts_stop_short(cluster, change):
        return None
    if SPECS[change.kind].stops_guest and not any(action.kind in INTERRUPTING for action in own):
        return f"Pacemaker would not stop {name}"
    if last.until == Outcome.RUNNING:
        starts = [action for action in own if action.kind in (ActionKind.START, ActionKind.PROMOTE)]
        if all(action.is_blocked for action in starts):
            why = f": {starts[0].reason}" if starts else " on any node"
            again = " again" if SPECS[change.kind].stops_guest else ""
            return f"Pacemaker would not start {name}{again}{why}"
    elsewhere = vm is not None and vm.node not in (None, last.node)
    arrives = any(action.target == last.node and not action.is_blocked for action in own)
    if last.until == Outcome.PREFERRED and elsewhere and not arrives:
        return (
            f"Pacemaker would not move {name} there: "
            f"`vmferry move {name} {last.node} --dry-run` says why"
        )
    return None


def _cuts_stop_short(cluster: Cluster, change: Change) -> bool:
    """Return whether this powers off a stopping VM, for which the scheduler plans nothing new."""
    vm = cluster.vm(change.vm)
    return change.kind is ChangeKind.POWER_OFF and vm is not None and vm.state is VMState.STOPPING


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
