"""Keep the VMs of other nodes in place while a node is emptied.

Without stickiness, Pacemaker refills the node as its VMs leave. A pin is the recorded constraint of
a move, for the node where the VM already runs. Unlike a ban, it does not hinder a failover.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from backends.analysis.constraints import clearing_own
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.format import Note
from backends.journal.intents import EvacuationIntent
from backends.model.cluster import VM, Cluster
from backends.model.commands import constraint_commands
from backends.model.errors import Refused
from backends.model.plan import Action, Command
from backends.model.text import some_of
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import require_vm
from backends.operations.workflows.change.pins import has_pin, list_pinnable, may_pin
from backends.operations.workflows.move.planner import AcceptedMoves, MovePlanner, list_arrivals

_PINNED, _KEPT = "pinned", "still pinned"
"""Stages of the journal's notes. A record does not tell a pin from the constraint of a move."""

Pins = Mapping[str, str]
"""Nodes by VM."""


async def plan_pins(
    backend: Backend, node: str, moves: AcceptedMoves
) -> tuple[Pins, tuple[Action, ...]]:
    """Plan location constraints that keep the VMs of other nodes in place, if the evacuation's
    moves would displace any. Return their nodes by VM, and Pacemaker's predicted actions."""
    cluster = backend.cluster
    drifting = list_displaced(cluster, node, moves.actions)
    if not drifting:
        return {}, moves.actions
    # If only those were pinned, Pacemaker would take the next VM without stickiness instead.
    names = drifting | {vm.id for vm in cluster.vms if vm.stickiness == 0 and vm.node != node}
    forced: set[str] = set()
    while True:
        vms = list_movable(cluster, names - forced)
        pins = {vm.id: vm.nodes[0] for vm in vms}
        if not pins:
            return {}, moves.actions
        actions = await MovePlanner(backend, [constraint_commands.pin(pins)]).predict(moves.targets)
        displaced = list_displaced(cluster, node, actions)
        if displaced <= names and displaced.isdisjoint(pins):
            break
        forced |= displaced & pins.keys()  # A mandatory colocation outweighs their pins.
        names |= displaced
    all_arrive = moves.targets.items() <= list_arrivals(actions).items()
    stops_more = {*stopped_guests(cluster, actions)} - {*stopped_guests(cluster, moves.actions)}
    is_better = all_arrive and not stops_more and len(displaced) < len(drifting)
    if is_better and await may_pin(backend, vms):
        return pins, actions
    return {}, moves.actions


def list_displaced(cluster: Cluster, node: str, actions: Sequence[Action]) -> set[str]:
    """Return the VMs of other nodes that these actions move or stop."""
    others = {vm.id for vm in cluster.vms if vm.node not in (None, node)}
    return others & {each.resource for each in actions}


def list_movable(cluster: Cluster, names: Iterable[str]) -> list[VM]:
    """Return those of these VMs that are managed, run on one node, and have no `cli-prefer`
    constraint yet."""
    vms = list_pinnable(cluster, sorted(names))
    return [vm for vm in vms if vm.managed and not vm.maintenance and vm.nodes == (vm.node,)]


async def set_pins(run: Run, node: str, pins: Pins) -> None:
    """Set the location constraints that keep the VMs of other nodes in place, and take over any
    that the node's last evacuation has left. Raises what `Run.change` raises."""
    if left := _find_earlier_pins(run, node):
        run.entry.note(_PINNED, "the last evacuation has left pins", places=tuple(left.items()))
    if not pins:
        return

    def list_due(cluster: Cluster) -> dict[str, str]:
        """Return the node of each VM to keep in place, if it still runs where the plan saw it."""
        # A colleague may have moved a VM since the plan. Its pin would move it back.
        return {vm.id: pins[vm.id] for vm in list_movable(cluster, pins) if vm.node == pins[vm.id]}

    def list_edits(cluster: Cluster) -> list[Command]:
        """Return the edit that adds the location constraints which keep VMs in place."""
        due = list_due(cluster)
        return [constraint_commands.pin(due)] if due else []

    async def write_journal() -> None:
        """Note in the journal which VMs get a location constraint, and for which nodes."""
        run.entry.note(_PINNED, "pinning VMs", places=tuple(list_due(run.cluster).items()))

    await run.allowing(()).change(list_edits, Stage.PREPARING, check=write_journal)


def find_pins(run: Run) -> Pins:
    """Return the VMs of other nodes that this evacuation still keeps in place by a location
    constraint, each with its node."""
    return _read_pins(run.cluster, run.entry.notes, _PINNED)


def _find_earlier_pins(run: Run, node: str) -> Pins:
    """Return the VMs that a location constraint from the node's last evacuation still keeps in
    place, each with its node."""
    if not any(has_pin(vm, vm.node) for vm in run.cluster.vms if vm.node):
        return {}  # This spares the search of the journal.
    for intent, lines in run.journal.finished_entries(run.cluster):
        if isinstance(intent, EvacuationIntent) and intent.node == node:
            return _read_pins(run.cluster, (e for e in lines if isinstance(e, Note)), _KEPT)
    return {}


def _read_pins(cluster: Cluster, notes: Iterable[Note], stage: str) -> Pins:
    """Return the VMs and nodes in the journal's notes of this stage, where the VM still has a
    `cli-prefer` constraint for that node."""
    noted: dict[str, str] = {}
    for note in notes:
        if note.stage == stage:
            noted.update(note.places)
    return {vm: node for vm, node in noted.items() if has_pin(cluster.vm(vm), node)}


def list_pin_removals(run: Run, vms: Iterable[str]) -> list[Command]:
    """Return the edits that remove the location constraints by which this evacuation keeps these
    VMs in place."""
    pins, edits = find_pins(run), []
    for vm in vms:
        if vm in pins:
            edits += clearing_own(run.cluster, require_vm(run.cluster, vm), pins[vm])
    return edits


async def remove_pins(run: Run, *, may_migrate: bool) -> None:
    """Remove the location constraints that kept the VMs of other nodes in place, except where that
    would stop a guest. Without `may_migrate`, also except where it would migrate a VM."""
    if not (pins := find_pins(run)):
        return
    vms = await _choose_removable(run) if may_migrate else []
    with suppress(Refused):  # The last line names the pins that stay.
        await run.allowing(()).revert(
            lambda _: [each for each in run.records if each.cause in pins],
            lambda _: list_pin_removals(run, vms),
        )
    if kept := find_pins(run):
        run.entry.note(_KEPT, "pins remain", places=tuple(kept.items()))


async def _choose_removable(run: Run) -> list[str]:
    """Return the VMs kept in place whose location constraints can be removed without stopping a
    guest."""
    vms = [*find_pins(run)]
    while vms:
        actions = await predict_side_effects(run.backend, list_pin_removals(run, vms), at_once=True)
        stopped = {*stopped_guests(run.cluster, actions)}
        if not stopped:
            return vms
        if stopped.isdisjoint(vms):
            return []  # It is not known which pin protects that guest.
        vms = [vm for vm in vms if vm not in stopped]
    return []


def describe_pins(run: Run) -> list[str]:
    """Return a clause for the final message that names the VMs which the evacuation's location
    constraints still keep in place, if any."""
    if not (vms := [*find_pins(run)]):
        return []
    return [
        f"constraints keep {some_of(vms)} in place until you complete the evacuation or run "
        "`vmferry clear`"
    ]
