"""Keeps guests on their nodes during a restart.

Stickiness does not apply to a stopped resource, so Pacemaker may start it anywhere, and leave a
local TPM or UEFI variables behind. A pin is the recorded constraint of a move, for the node where
the VM already runs. It is set in the write that stops the guest, and removed after the start.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager, suppress

from backends.analysis.constraints import find_displaceable
from backends.analysis.health.lifting import advise_on_move_constraint
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.format import Closed
from backends.journal.intents import BatchIntent
from backends.model.change import ChangeKind
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind
from backends.model.commands import constraint_commands, edit_marks, resource_commands
from backends.model.errors import CommandFailed, NotPermitted, Refused, VmferryError, WorkflowFailed
from backends.model.meaning import Verb
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import wait_until_settled

Pin = tuple[str, str]
"""A VM and its node."""


async def plan_pins(
    backend: Backend, restart: Sequence[Command], actions: tuple[Action, ...]
) -> tuple[tuple[str, ...], tuple[Action, ...]]:
    """Choose the VMs that a temporary location constraint keeps on their nodes during a restart.
    Return them, and Pacemaker's predicted actions. `actions`: the prediction without such
    constraints."""
    cluster = backend.cluster
    stopped = stopped_guests(cluster, actions)
    vms = list_pinnable(cluster, stopped)
    if not vms or not await may_pin(backend, vms):
        return (), actions
    while vms:
        names = tuple(vm.id for vm in vms)
        with_pins = await predict_side_effects(backend, pin_restart(cluster, restart, names))
        if not set(stopped_guests(cluster, with_pins)) <= set(stopped):
            break  # A pin must not cost another guest its place.
        staying = [vm for vm in vms if _stays(vm, with_pins)]
        if len(staying) == len(vms):
            return names, with_pins
        vms = staying
    return (), actions


def pin_restart(
    cluster: Cluster, restart: Sequence[Command], pinned: Sequence[str]
) -> tuple[Command, ...]:
    """Return a restart's commands with temporary location constraints that keep the `pinned` VMs on
    their nodes: set with the stops, and removed after the starts."""
    half = len(restart) // 2
    stops, starts = restart[:half], restart[half:]
    return (*pin_stops(cluster, stops, pinned), *starts, *_unpin(sorted(pinned)))


def pin_stops(
    cluster: Cluster, stops: Sequence[Command], pinned: Sequence[str]
) -> tuple[Command, ...]:
    """Return the stop commands in one CIB write with a location constraint for each `pinned` VM, so
    that it starts again on its present node."""
    pins = [_make_pin(vm) for vm in list_pinnable(cluster, pinned)]
    return edit_marks.together("stop", (*stops, *pins)) if pins else tuple(stops)


def list_halfway(run: Run) -> set[str]:
    """Return the VMs that a restart has stopped, and has not told Pacemaker to start yet."""
    return {
        record.resource
        for record in run.records
        if any(setting.name == "target-role" for setting in record.settings)
    }


async def remove_pins(run: Run) -> None:
    """Remove the location constraints that kept VMs on their nodes during a restart, once they have
    started. Raises `WorkflowFailed`."""
    await _remove_when_settled(run, _list_sent(run))


@asynccontextmanager
async def removing_pins_on_failure(run: Run) -> AsyncIterator[None]:
    """Remove a restart's temporary location constraints if the enclosed block fails for good. A
    restart that can still be resumed keeps them."""
    try:
        yield
    except WorkflowFailed:
        if any(isinstance(line, Closed) for line in run.entry.lines):
            with suppress(VmferryError):  # The first failure is the one to report.
                await _remove_when_settled(replace(run, entries=()), _list_sent(run))
        raise


async def _remove_when_settled(run: Run, pins: Sequence[Pin]) -> None:
    """Wait until Pacemaker has finished with the restarted VMs, and remove their temporary location
    constraints. Raises `WorkflowFailed` if one has to stay."""
    if not (names := _list_pinned(run.cluster, pins)):
        return
    await wait_until_settled(run.backend, names)
    reason = await _try_removal(run, pins)
    if reason is None:
        return
    for pin in pins:  # One that has to stay does not keep the others.
        await _try_removal(run, [pin])
    if left := _list_pinned(run.cluster, pins):
        for entry in run.entries:
            entry.close("its constraint stays")
        removals = (f"`{advise_on_move_constraint(run.cluster, vm)}`" for vm in left)
        raise WorkflowFailed(
            f"the restart has left a temporary constraint on {all_of(left)} ({reason})",
            fix=f"to see what would happen without it, run {all_of(removals)}",
        )


async def _try_removal(run: Run, pins: Sequence[Pin]) -> str | None:
    """Remove these temporary location constraints of a restart in one CIB write, or return why that
    failed."""
    try:
        # The consent was for one restart, and does not cover a second.
        await run.allowing(()).change(lambda now: _unpin(_list_pinned(now, pins)), Stage.CLEARING)
    except (Refused, NotPermitted, CommandFailed) as error:
        return error.what
    return None


def _list_pinned(cluster: Cluster, pins: Sequence[Pin]) -> list[str]:
    """Return those of these VMs that still have the restart's location constraint for their
    node."""
    return [name for name, node in pins if has_pin(cluster.vm(name), node)]


def _list_sent(run: Run) -> list[Pin]:
    """Return the VM and node of each temporary location constraint that this restart has sent,
    according to the journal."""
    intent = run.entry.intent
    kind = intent.changes[0].kind if isinstance(intent, BatchIntent) else intent.kind
    if kind != ChangeKind.RESTART:
        return []  # The constraint of `prefer` looks the same, and is meant to stay.
    sent = (each for each in run.entry.sent if each.verb is Verb.SET_CONSTRAINT)
    return sorted({(each.resources[0], each.node or "") for each in sent})


def list_pinnable(cluster: Cluster, names: Iterable[str]) -> list[VM]:
    """Return those of these VMs that can get a temporary `cli-prefer` constraint: they run, and
    have none that it would overwrite."""
    vms = filter(None, map(cluster.vm, names))
    return [vm for vm in vms if vm.node is not None and find_displaceable(vm) is None]


def has_pin(vm: VM | None, node: str) -> bool:
    """Return whether the VM has a `cli-prefer` constraint for this node that does not expire."""
    return vm is not None and any(each.is_move_to(node) for each in vm.constraints)


def _stays(vm: VM, actions: Sequence[Action]) -> bool:
    """Return whether the predicted actions start the VM on its present node, and take it to no
    other."""
    own = (each for each in actions if each.resource == vm.id and not each.is_blocked)
    return {each.target for each in own if each.target} == {vm.node}


async def may_pin(backend: Backend, vms: Sequence[VM]) -> bool:
    """Return whether this login is known to have permission to set location constraints and meta
    attributes for these VMs."""
    like_records = [resource_commands.set_maintenance(vm.id) for vm in vms]
    try:
        doubt = await backend.require_permission([*map(_make_pin, vms), *like_records])
    except NotPermitted:
        return False
    return doubt is None


def _make_pin(vm: VM) -> Command:
    """Return the edit that adds a temporary `cli-prefer` constraint for the VM's present node."""
    constraint = Constraint(f"cli-prefer-{vm.id}", vm.id, vm.node, ConstraintKind.PREFER)
    command = constraint_commands.add_constraint(constraint)
    return edit_marks.for_now(replace(command, purpose=f"keep {vm.id} on {vm.node}"))


def _unpin(names: Iterable[str]) -> tuple[Command, ...]:
    """Return one CIB write that deletes the `cli-prefer` constraints of these VMs."""
    removals = (constraint_commands.delete_constraint(f"cli-prefer-{name}") for name in names)
    return edit_marks.together("unpin", removals)
