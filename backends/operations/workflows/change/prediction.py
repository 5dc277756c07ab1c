"""Asks the scheduler what a `Change` would do."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence

from msgspec import Struct

from backends.analysis.health.causes import tell_cause, why_no_host
from backends.analysis.stops import INTERRUPTING, drop_stops, stopped_guests, why_fenced
from backends.backend import Backend
from backends.model.change import Change, ChangeKind, ChangeStep, ExpectedState, Hold
from backends.model.cluster import VM, Cluster, VMState
from backends.model.commands.edit_marks import together
from backends.model.plan import Action, ActionKind, Command
from backends.model.replace import replace
from backends.model.text import span_text
from backends.operations.checks.bystanders import find_bystanders
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.workflows.change.kinds import SPECS
from backends.operations.workflows.change.pins import plan_pins
from backends.operations.workflows.change.proofs import with_members
from backends.operations.workflows.change.vms import TRYING_TO_RUN


class PredictedChange(Struct, frozen=True):
    """What the scheduler would do because of a change."""

    change: Change
    """With the steps that keep bystanders running. This is the one to show and to make."""
    actions: tuple[Action, ...]
    stopped: tuple[str, ...]
    """The VMs whose guests are stopped, that of the change included."""
    objection: str | None = None
    """Why the change would not have its effect, or would do harm."""
    dead: tuple[str, ...] = ()
    """The VM that a start stops first, because Pacemaker has not noticed the end of its guest."""


async def predict_change(backend: Backend, change: Change) -> PredictedChange:
    """Simulate each step of the change, and return Pacemaker's additional actions, the guests that
    stop, and any objection. Raises what `Backend.simulate` raises."""
    (change, actions), pending = await asyncio.gather(
        _protect_bystanders(backend, change), backend.simulate(())
    )
    cluster = backend.cluster
    dead = (change.vm,) if revives_guest(cluster, change) else ()
    if dead or (change.kind is ChangeKind.RESTART and cluster.vm(change.vm) is not None):
        pinned, actions = await plan_pins(backend, change.commands, actions)
        change = replace(change, pinned=pinned)
    actions = drop_stops(actions, dead)
    stopped = stopped_guests(cluster, actions)
    if _cuts_stop_short(cluster, change) and change.vm not in stopped:
        stopped = (change.vm, *stopped)
    targets = {a.resource: a.target for a in actions if a.kind is ActionKind.MIGRATE}
    migrating = [vm for vm in cluster.vms if vm.id in targets]
    # A start or a move has its effect too if Pacemaker is about to make it anyway.
    due = actions if SPECS[change.kind].stops_guest else (*actions, *pending)
    objection = (
        why_no_effect(cluster, change, due)
        or _why_too_short(change, migrating)
        or why_fenced(cluster, stopped)
    )
    return PredictedChange(change, actions, stopped, objection, dead)


def revives_guest(cluster: Cluster, change: Change) -> bool:
    """Return whether this is the start of a VM that Pacemaker has to stop first."""
    stops_first = change.steps[0].until == ExpectedState.STOPPED
    return change.kind is ChangeKind.START and stops_first and cluster.vm(change.vm) is not None


async def _protect_bystanders(
    backend: Backend, change: Change
) -> tuple[Change, tuple[Action, ...]]:
    """Return the change and its predicted actions. A cleanup or refresh gets temporary maintenance
    mode for the other resources that its probes would disturb."""
    if not _has_probes(change):
        return change, await predict_side_effects(backend, change.commands)
    bystanders = await find_bystanders(
        backend, change.vm, lambda holds: _with_holds(change, holds).commands
    )
    return _with_holds(change, bystanders.holds), bystanders.actions


async def hold_new_bystanders(backend: Backend, change: Change) -> Change:
    """Add temporary maintenance mode to a planned cleanup or refresh for any further resource that
    its probes would now disturb, as after a new order constraint. Raises what `Backend.simulate`
    raises."""
    if _has_probes(change):
        change, _ = await _protect_bystanders(backend, change)
    return change


def _has_probes(change: Change) -> bool:
    return any(step.until == ExpectedState.PROBED for step in change.steps)


def _with_holds(change: Change, holds: Sequence[Hold]) -> Change:
    """Return the change with one write that puts these other resources into maintenance mode first,
    and one that takes them out last. Those that it holds already are left out."""
    planned = {step.bystander for step in change.steps}
    holds = [hold for hold in holds if hold.resource not in planned]

    def make_steps(edits: Iterable[Command], until: ExpectedState) -> list[ChangeStep]:
        pairs = zip(holds, together(f"bystanders {until}", edits), strict=True)
        return [ChangeStep(edit, until, bystander=hold.resource) for hold, edit in pairs]

    begin = make_steps((hold.begin(change.vm) for hold in holds), ExpectedState.IN_MAINTENANCE)
    end = make_steps((hold.end for hold in holds), ExpectedState.OUT_OF_MAINTENANCE)
    return replace(change, steps=(*begin, *change.steps, *end))


def why_no_effect(cluster: Cluster, change: Change, actions: Sequence[Action]) -> str | None:
    """Return why these predicted actions fall short of the stop, start or move that is asked
    for."""
    name, last = change.vm, change.steps[-1]
    ids = with_members(cluster, change.vm)
    own = [action for action in actions if action.primitive in ids]
    vm = cluster.vm(name)
    if change.kind is ChangeKind.STOP and vm is not None and vm.state in TRYING_TO_RUN:
        return None  # There may be nothing to stop, but the role keeps it from starting.
    if _cuts_stop_short(cluster, change):
        return None
    if SPECS[change.kind].stops_guest and not any(action.kind in INTERRUPTING for action in own):
        return f"Pacemaker would not stop {name}"
    if last.until == ExpectedState.RUNNING:
        return _why_no_start(cluster, change, own)
    if last.until == ExpectedState.PREFERRED and vm is not None:
        return _why_no_move(vm, last.node, own)
    return None


def _why_no_start(cluster: Cluster, change: Change, own: Sequence[Action]) -> str | None:
    """Return an objection unless Pacemaker's predicted actions on the resource (`own`) include a
    start or promotion that is not blocked."""
    starts = [action for action in own if action.kind in (ActionKind.START, ActionKind.PROMOTE)]
    if any(not action.is_blocked for action in starts):
        return None
    vm = cluster.vm(change.vm)
    if starts:
        why = f": {starts[0].reason}"
    elif vm is not None and (cause := why_no_host(cluster, vm, {})):
        why = f": {tell_cause(cause)}"
    else:
        why = " on any node"
    again = " again" if SPECS[change.kind].stops_guest else ""
    return f"Pacemaker would not start {change.vm}{again}{why}"


def _why_no_move(vm: VM, node: str, own: Sequence[Action]) -> str | None:
    """Return an objection if Pacemaker's predicted actions would not bring a running VM to its
    newly preferred node."""
    if vm.node in (None, node):
        return None
    if any(action.target == node and not action.is_blocked for action in own):
        return None
    if own_home := next((each for each in vm.site_preferences if each.node != node), None):
        return (
            f"Pacemaker would not move {vm.id} there, because {own_home.id} prefers "
            f"{own_home.node} with INFINITY. To move it and keep it there, run "
            f"`vmferry move {vm.id} {node} --keep`"
        )
    return (
        f"Pacemaker would not move {vm.id} there: `vmferry move {vm.id} {node} --dry-run` shows why"
    )


def _cuts_stop_short(cluster: Cluster, change: Change) -> bool:
    """Return whether this powers off a stopping VM, for which the scheduler plans nothing new."""
    vm = cluster.vm(change.vm)
    return change.kind is ChangeKind.POWER_OFF and vm is not None and vm.state is VMState.STOPPING


def _why_too_short(change: Change, migrating: Sequence[VM]) -> str | None:
    """Return an objection if the ban or preference may expire during the migration that it causes,
    which would restart the guest."""
    needed_s = sum(
        (vm.migrate_to_timeout_s or 0) + (vm.migrate_from_timeout_s or 0) for vm in migrating
    )
    if change.lifetime_s is None or change.lifetime_s > needed_s:
        return None
    return (
        f"the migration may take up to {span_text(needed_s)}. If the constraint expired before it "
        "finished, the guest would be restarted: choose a longer lifetime"
    )
