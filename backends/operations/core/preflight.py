"""Check each change right before it is sent, so that no guest is stopped without a confirmation."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from functools import partial

from backends.analysis.constraints import clear_command
from backends.analysis.moves.batches import earlier_stays
from backends.analysis.op_history import ran_on_before, was_only_probed
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.store import JournalEntry
from backends.model import commands as build_commands
from backends.model.cluster import VM
from backends.model.commands import moves
from backends.model.errors import Refused
from backends.model.plan import Action, ActionKind, Command, Plan
from backends.operations.core.facts import require_live as require_live
from backends.operations.core.protection import protections
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    has_no_migration,
    report_until_no_migration,
    require_vm,
    require_writer,
    send,
    sending,
    wait_for,
)


async def can_run_together(backend: Backend, plans: Sequence[Plan]) -> bool:
    """Whether these moves are all live in one write, with no effect that no plan mentions.

    Raises what `Backend.simulate` raises.
    """
    places = {vm: plan.node for plan in plans for vm in plan.vms}
    said = {action.what for plan in plans for action in plan.verdict.actions}
    predicted = await predict_side_effects(backend, [moves(places)])
    live = {a.resource: a.target for a in predicted if a.kind is ActionKind.MIGRATE}
    arrive = all(live.get(vm) == node for vm, node in places.items())
    return arrive and all(a.resource in places or a.what in said for a in predicted)


PROBED_WITHIN_S = 30.0


async def wait_until_safe(
    backend: Backend,
    entry: JournalEntry,
    command: Command,
    report: ProgressCallback,
    confirmed: Collection[str] = (),
    stage: Stage = Stage.PREPARING,
    on_predicted: Callable[[Sequence[Action]], None] = lambda _: None,
) -> None:
    """Wait until no migration is running and the command can be sent safely.

    If the command migrates a VM to a node where it has been before, its old history there is
    deleted first. That takes a while, so everything is checked again afterwards. `on_predicted` is
    called each time with the predicted actions, the last time right before the command may be sent.
    Raises `Refused` if a guest would be stopped, or its migration would fail, and it is not among
    the `confirmed`.
    """
    while True:
        await report_until_no_migration(backend, entry.intent.vm, report, stage)
        await backend.refresh()
        cluster = backend.cluster
        if cluster.migrations:
            continue
        predicted = await predict_side_effects(backend, [command])
        on_predicted(predicted)
        unconfirmed = [vm for vm in stopped_guests(cluster, predicted) if vm not in confirmed]
        if unconfirmed:
            names = ", ".join(unconfirmed)
            raise Refused(f"Pacemaker would immediately stop {names}, which you did not confirm")
        await require_live(backend, moved_vms(backend, predicted), report, confirmed)
        stays = list(earlier_stays(cluster, predicted))
        if not stays and has_no_migration(backend.cluster):
            return
        for vm, node in stays:
            await clear_old_history(backend, entry, vm, node, report)


def moved_vms(backend: Backend, actions: Sequence[Action]) -> dict[str, str]:
    """The target of each VM that changes its node, live or with a restart."""
    return {
        action.resource: action.target
        for action in actions
        if action.target and action.source not in (None, action.target)
        if backend.cluster.vm(action.resource) is not None
    }


async def clear_old_history(
    backend: Backend, entry: JournalEntry, vm_id: str, node: str, report: ProgressCallback
) -> bool:
    """Delete the VM's history on a node where it was before; see `commands.clear_node_history`.
    Returns whether there was any.

    Other migrations may begin during the check; then it is repeated. Raises `Refused` if the
    deletion would have other effects.
    """
    if not ran_on_before(require_vm(backend.cluster, vm_id), node):
        return False
    command, judged = build_commands.clear_node_history(vm_id, node), False
    while not (judged and has_no_migration(backend.cluster)):
        await report_until_no_migration(backend, vm_id, report)
        await backend.refresh()
        if predicted := await predict_side_effects(backend, [command]):
            raise Refused(
                f"clearing the old history of {vm_id} on {node} would also "
                + " and ".join(map(str, predicted))
            )
        judged = True
    report(sending(vm_id, Stage.PREPARING, command))
    await send(backend, entry, Stage.PREPARING, command)
    what = f"Pacemaker to clear the history of {vm_id} on {node}"
    forgotten = partial(_is_forgotten, backend, node)
    await wait_for(backend, vm_id, forgotten, what, within_s=PROBED_WITHIN_S, queued=True)
    return True


def _is_forgotten(backend: Backend, node: str, vm: VM) -> bool:
    """Whether the old history on the node is gone and the VM was probed there again. On a node
    where Pacemaker never probes, an empty history is enough, since nothing depends on a probe
    there."""
    probes = backend.cluster.startup_probes is True and node not in vm.settings.unprobed_nodes
    return was_only_probed(vm, node) if probes else not any(op.node == node for op in vm.history)


async def require_permission(
    backend: Backend, vm: str, commands: Sequence[Command], report: ProgressCallback
) -> None:
    """Raises `NotPermitted` with the missing permission. Reports it if that cannot be found out."""
    unknown = await require_writer(backend).require_permission(commands)
    if unknown is not None:
        report(Progress(vm, Stage.PREPARING, unknown))


def commands_of_move(vm: VM, node: str, *, protect: bool = False) -> tuple[Command, ...]:
    """Every command that moving this VM takes. `protect`: with `on-fail=block`."""
    return (
        *(protections([vm]) if protect else ()),
        *((build_commands.clear_node_history(vm.id, node),) if ran_on_before(vm, node) else ()),
        build_commands.move(vm.id, node),
        clear_command(vm, node),
    )
