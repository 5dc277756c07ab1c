"""The plan of an evacuation: what happens to each VM, and by which commands. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import StrEnum

from msgspec import Struct, field

from backends.analysis.constraints import plan_clearing, plan_unbanning
from backends.analysis.health.sightings import describe_sighting
from backends.analysis.hosts import why_no_libvirt, why_start_fails
from backends.analysis.moves.batches import (
    at_once,
    group_into_writes,
    list_move_edits,
    list_restart_edits,
    needs_own_batch,
)
from backends.analysis.moves.capacity import Capacity, pool
from backends.analysis.moves.footprint import on_arrival
from backends.analysis.moves.pace import Pace
from backends.analysis.moves.queue import Move
from backends.analysis.moves.risks import automatic_protection, risks
from backends.analysis.op_history import ran_on_before
from backends.analysis.states import immovable_text, state_text
from backends.analysis.stops import (
    INTERRUPTING,
    shutdown_warnings,
    stopped_guests,
    stops_guest,
    why_migration_fails,
)
from backends.model.cluster import VM, CibVersion, Cluster
from backends.model.commands import constraint_commands, history_commands, node_commands
from backends.model.overview import Memory
from backends.model.plan import Action, ActionKind, Command, VerdictKind
from backends.model.replace import replace
from backends.model.resources import Resource
from backends.model.text import some_of
from backends.operations.workflows.evacuation.barriers import advise_on_barriers, describe_barriers


class EvacuationWay(StrEnum):
    """The two ways to empty a node."""

    VM_BY_VM = "VM by VM"
    """Live moves in a queue, then standby for the other VMs, then the constraints are removed."""
    STANDBY = "by standby"
    """All at once, in the order that Pacemaker chooses."""


class Departure(StrEnum):
    """What an evacuation does to one VM."""

    LIVE = "moves live"
    REBOOT = "is restarted elsewhere"
    STOP = "is stopped"
    STAY = "stays"


class EvacuatedVM(Struct, frozen=True):
    """One VM. Sometimes a move can migrate it live and a standby cannot, because the standby also
    stops what the VM depends on."""

    vm: str
    by_standby: Departure
    """What a standby would do to it."""
    standby_target: str | None = None
    """Where a standby would send it."""
    target: str | None = None
    """Where a move would migrate it live; `None` if no node qualifies."""
    why: str | None = None
    """Why a standby does not migrate it live."""
    alone: bool = True
    """Whether no other VM may migrate in parallel."""
    stayed_on: tuple[str, ...] = ()
    """The nodes where it ran before, as far as Pacemaker remembers."""
    shutdown_limit_s: float | None = None
    """How long its guest has to shut down if it is stopped."""
    clears: tuple[Command, ...] = ()
    """Remove the constraints of its move."""
    is_elsewhere: bool = False
    """Whether it runs on another node, and is stopped because of those that leave."""
    loses_data: bool = False
    """Whether a standby would send it to a node that has older data."""
    overfills: bool = False
    """Whether no target has memory left for it, VM by VM."""
    is_left_out: bool = False
    """Whether it stays because of the operator's edits."""
    loses_storage: bool = False
    """Whether it has to stay, and a standby would stop something that its guest uses."""
    advice: str | None = None
    """What would let another node run it, if a standby would stop it. It follows the VM's name."""
    stops_after_move: bool = False
    """Whether its guest is stopped although it has moved live, as when it is ordered after a VM
    that the standby restarts."""
    is_harmed_live: bool = False
    """Whether it is restarted because a live migration would harm it. A standby that somebody else
    sets would migrate it."""

    @property
    def awaits_standby(self) -> bool:
        """Whether it has no move of its own, but the standby migrates it live."""
        return self.target is None and self.by_standby is Departure.LIVE

    @property
    def why_left_behind(self) -> str:
        """Why it stays if the node is not put into standby."""
        return self.why or "it can only leave with the standby"

    def fate(self, way: EvacuationWay) -> Departure:
        """Return what happens to the VM in this way of evacuating."""
        moved = way is EvacuationWay.VM_BY_VM and self.target is not None
        return Departure.LIVE if moved and not self.stops_after_move else self.by_standby

    def migrates(self, way: EvacuationWay) -> bool:
        """Return whether the VM leaves the node live, whatever happens to it afterwards."""
        moved = way is EvacuationWay.VM_BY_VM and self.target is not None
        return moved or self.by_standby is Departure.LIVE

    def goes_to(self, way: EvacuationWay) -> str | None:
        """Return the VM's new node in this way of evacuating; `None` if it stays or stops."""
        moved = way is EvacuationWay.VM_BY_VM and self.target is not None
        return self.target if moved else self.standby_target


class EvacuationPlan(Struct, frozen=True):
    """Both ways to evacuate a node, for the operator to choose one and confirm it."""

    node: str
    vms: tuple[EvacuatedVM, ...]
    also: tuple[Action, ...] = ()
    """What the standby does to resources that are not VMs."""
    cluster: Cluster = field(default_factory=Cluster)
    """The state from which the plan was made."""
    warnings: tuple[str, ...] = ()
    """Warnings that apply to both ways."""
    move_risks: tuple[str, ...] = ()
    """What may go wrong VM by VM."""
    standby_risks: tuple[str, ...] = ()
    """What may go wrong by standby."""
    version: CibVersion | None = None
    at_once: int | None = None
    """The operator's limit for how many VMs migrate in parallel."""
    pace: Pace = field(default_factory=Pace)
    """How the VMs share the link at first."""
    protections: tuple[Command, ...] = ()
    """Sent first, so that no failed migration restarts a guest."""
    objections: tuple[str, ...] = ()
    """Why the standby itself would cost a guest its disk."""
    failing_starts: tuple[str, ...] = ()
    """Why the standby would keep guests down for longer."""

    by_moves: tuple[Action, ...] = ()
    """What the scheduler does in response to the live moves."""
    by_standby: tuple[Action, ...] = ()
    """What it does in response to the standby. For a VM that has a move: if that were not made."""
    by_clearing: tuple[Action, ...] = ()
    """What it does once the constraints are removed, as it may without stickiness."""
    pins: Mapping[str, str] = field(default_factory=dict)
    """The VMs of other nodes that are kept in place during the moves, with their nodes."""

    def actions(self, way: EvacuationWay, *, standby: bool) -> tuple[Action, ...]:
        """Return Pacemaker's predicted actions for this way of evacuating. `standby`: whether the
        node is put into standby."""
        moved = {move.vm for move in self.moves if way is EvacuationWay.VM_BY_VM}
        actions: list[Action] = []
        if moved:
            actions += self.by_moves
        if standby:
            actions += (each for each in self.by_standby if each.resource not in moved)
        if moved and standby:
            actions += self.by_clearing
        distinct = {each.what: each for each in actions}
        return tuple(distinct.values())

    def side_effects(self, way: EvacuationWay, *, standby: bool) -> tuple[Action, ...]:
        """Return Pacemaker's predicted actions beyond the planned moves and stops of VMs, such as
        the stop of the node's storage."""
        own = {each.vm for each in self.vms if standby or each.migrates(way)}
        actions = self.actions(way, standby=standby)
        return tuple(a for a in actions if a.resource not in own or a.target == self.node)

    def all_warnings(self, way: EvacuationWay) -> tuple[str, ...]:
        """Return all warnings for this way of evacuating: failing starts, shutdown timeouts, and
        risks."""
        return (*self.failing_starts, *self.shutdown_limits(way), *self.risks(way))

    def risks(self, way: EvacuationWay) -> tuple[str, ...]:
        """Return the warnings of what may go wrong in this way of evacuating."""
        risks = self.move_risks if way is EvacuationWay.VM_BY_VM else self.standby_risks
        return (*risks, *self.warnings)

    def shutdown_limits(self, way: EvacuationWay) -> tuple[str, ...]:
        """Return warnings of how long the guests that would be stopped have to shut down."""
        ends = self.interrupted(way)
        return tuple(
            shutdown_warnings((e.vm, e.shutdown_limit_s) for e in self.vms if e.vm in ends)
        )

    def having(self, way: EvacuationWay, *fates: Departure) -> tuple[str, ...]:
        """Return the VMs with one of these outcomes."""
        return tuple(leaving.vm for leaving in self.vms if leaving.fate(way) in fates)

    def interrupted(self, way: EvacuationWay) -> tuple[str, ...]:
        """Return the VMs whose guests this way of evacuating would stop or restart."""
        return self.having(way, Departure.REBOOT, Departure.STOP)

    def list_advice(self, way: EvacuationWay) -> tuple[str, ...]:
        """Return the steps that would spare the guests that no other node can run."""
        by_advice: dict[str, list[str]] = {}
        for each in self.vms:
            if each.advice and each.fate(way) is Departure.STOP:
                by_advice.setdefault(each.advice, []).append(each.vm)
        return tuple(f"{some_of(vms)} {advice}" for advice, vms in by_advice.items())

    def forbidding_standby(self, way: EvacuationWay) -> tuple[EvacuatedVM, ...]:
        """Return the VMs that have to stay, and that a standby would move or harm."""
        staying = (each for each in self.vms if each.fate(way) is Departure.STAY)
        return tuple(
            e for e in staying if e.loses_data or e.loses_storage or e.is_left_out or e.overfills
        )

    @property
    def misfits(self) -> tuple[str, ...]:
        """The VMs for which no target has memory left."""
        return tuple(each.vm for each in self.vms if each.overfills)

    def loads(self, way: EvacuationWay) -> tuple[Memory, ...]:
        """Return the memory that each target would have to provide."""
        capacity = Capacity(self.cluster)
        for leaving in self.vms:
            vm, target = self.cluster.vm(leaving.vm), leaving.goes_to(way)
            if vm is None or target is None:
                continue
            if target == vm.node:
                continue  # It is restarted where it already has its memory.
            capacity.take([on_arrival(vm, is_live=leaving.migrates(way))], target)
        return tuple(sorted(capacity.list_changes(), key=lambda each: each.node))

    @property
    def moves(self) -> tuple[Move, ...]:
        """The planned live moves, for the queue. Each accepts live side effects, and a shortage of
        ordinary memory that the plan shows. Each keeps its location constraint, so that the VM
        cannot return before the standby."""
        loads = self.loads(EvacuationWay.VM_BY_VM)
        doubted = {(each.node, False) for each in loads if not each.fits and not each.huge_pages}
        moves = []
        for leaving in self.vms:
            if leaving.target is None:
                continue
            vm = self.cluster.vm(leaving.vm)
            may_overfill = vm is not None and pool(vm, leaving.target) in doubted
            worst = VerdictKind.NO_ROOM if may_overfill else VerdictKind.RETURNS
            moves.append(Move(leaving.vm, leaving.target, worst, keep=True))
        return tuple(moves)

    def commands(self, way: EvacuationWay, *, allow_reboot: bool = False) -> tuple[Command, ...]:
        """Return the evacuation's commands, in their order. If guests would be stopped and
        `allow_reboot` is not set, an evacuation VM by VM leaves out the standby."""
        restarts = list_restart_edits(self.actions(way, standby=True))
        standby = (*restarts, node_commands.standby(self.node, on=True))
        if way is EvacuationWay.STANDBY:
            if self.forbidding_standby(way):
                return ()
            return (*self.protections, *_list_history_cleanups(self.vms, way), *standby)

        due = list(self.protections)
        if self.pins:
            due.append(constraint_commands.pin(self.pins))
        due += self._list_move_commands()
        are_stops_confirmed = allow_reboot or not self.interrupted(way)
        if are_stops_confirmed and not self.forbidding_standby(way):
            without_move = [each for each in self.vms if each.target is None]
            due += _list_history_cleanups(without_move, way)
            due += standby
        due += (clear for each in self.vms if each.target for clear in each.clears)
        due += constraint_commands.unpin(self.pins)
        return tuple(due)

    def _list_move_commands(self) -> Iterator[Command]:
        """Yield the commands for the live moves, in the batches that the queue would start."""
        live = {leaving.vm: leaving for leaving in self.vms if leaving.target is not None}
        trips = {vm: (self.node, leaving.target or "") for vm, leaving in live.items()}
        alone = {leaving.vm for leaving in self.vms if leaving.alone} | self.pace.alone
        for wave in group_into_writes(self.cluster, trips, alone, self.pace.at_once):
            yield from _list_history_cleanups([live[vm] for vm in wave], EvacuationWay.VM_BY_VM)
            yield from list_move_edits(self.cluster, {vm: trips[vm][1] for vm in wave})
            for vm in filter(None, map(self.cluster.vm, wave)):
                yield from plan_unbanning(self.cluster, vm, trips[vm.id][1])


def _list_history_cleanups(leaving: Sequence[EvacuatedVM], way: EvacuationWay) -> Iterator[Command]:
    """Yield the commands that clear a VM's operation history on its target, for each VM that
    migrates live to a node where it has run before."""
    for each in leaving:
        target = each.goes_to(way)
        if target in each.stayed_on and each.migrates(way):
            yield history_commands.clear_node_history(each.vm, target or "")


def list_vms_on(cluster: Cluster, node: str) -> tuple[VM, ...]:
    """Return the VMs that run on the node, or that Pacemaker considers active there."""
    return tuple(vm for vm in cluster.vms if vm.node == node or node in vm.nodes)


def list_active_resources(cluster: Cluster, node: str) -> tuple[Resource, ...]:
    """Return the node's active resources, such as storage, but no VMs or fence devices."""
    active = (each for each in cluster.resources if node in dict(each.roles))
    return tuple(each for each in active if not each.is_fence_device)


def describe_leftovers(cluster: Cluster, name: str) -> Iterator[str]:
    """Describe what keeps a node from being empty, besides its VMs."""
    for resource in list_active_resources(cluster, name):
        state = "has failed and is" if resource.failed else "is"
        yield f"{resource.id} {state} still active on {name}"
    yield from describe_strays(cluster, name)


def describe_strays(cluster: Cluster, name: str) -> Iterator[str]:
    """Describe the guests on a node that Pacemaker does not know to be there. No standby moves
    them."""
    node = cluster.node(name)
    for domain in node.unmanaged_domains if node else ():
        yield f"{domain.name} is running on {name} outside Pacemaker"
    yield from (describe_sighting(vm) for vm in cluster.vms if name in vm.found_on)


def make_evacuation_plan(
    cluster: Cluster,
    node: str,
    standby: Sequence[Action],
    targets: Mapping[str, str],
    moves: Sequence[Action] = (),
    clearing: Sequence[Action] = (),
) -> EvacuationPlan:
    """Return the plan for a node. `standby`: what the scheduler would do in response to a standby.
    `targets`: where a move would migrate each VM live. `moves`: what it would do in response to
    these moves, and `clearing` to the removal of their constraints."""
    stops = [each for each in (*moves, *standby, *clearing) if stops_guest(cluster, each)]
    planned = {action.resource: action for action in (*standby, *stops)}
    here = [vm.id for vm in list_vms_on(cluster, node)]
    names = dict.fromkeys(
        (*targets, *here, *stopped_guests(cluster, (*standby, *moves, *clearing)))
    )
    vms = [vm for vm in map(cluster.vm, names) if vm is not None]
    entries = (_plan_vm(cluster, node, vm, planned.get(vm.id), targets.get(vm.id)) for vm in vms)
    late = targets.keys() & stopped_guests(cluster, clearing)
    plan = EvacuationPlan(
        node=node,
        vms=tuple(replace(each, stops_after_move=each.vm in late) for each in entries),
        by_moves=tuple(moves),
        by_standby=tuple(standby),
        by_clearing=tuple(clearing),
        also=tuple(action for action in standby if cluster.vm(action.resource) is None),
        cluster=cluster,
        version=cluster.version,
        pace=Pace(at_once(cluster)),
        warnings=tuple(_warn_of_failing_stops(cluster, node)) if vms else (),
        failing_starts=tuple(filter(None, (why_start_fails(cluster, each) for each in standby))),
    )
    return with_risks(cluster, plan)


def _warn_of_failing_stops(cluster: Cluster, node: str) -> Iterator[str]:
    """Yield a warning if libvirt is down on the node. Without libvirt, VirtualDomain cannot stop a
    guest, and its stop operation fails."""
    if (down := why_no_libvirt(cluster, node)) is not None:
        fenced = cluster.fencing_enabled is not False
        end = f"fence {node} with all its guests" if fenced else "leave them blocked there"
        yield f"{down}: if Pacemaker cannot shut the guests down either, it will {end}"


def with_misfits(plan: EvacuationPlan, misfits: Collection[str]) -> EvacuationPlan:
    """Return the plan with the VMs that exceed their target's free memory flagged, and sorted
    last."""
    vms = (
        replace(each, overfills=each.vm in misfits and bool(each.goes_to(EvacuationWay.VM_BY_VM)))
        for each in plan.vms
    )
    return replace(
        plan,
        vms=tuple(sorted(vms, key=lambda each: each.overfills)),
        by_moves=tuple(sorted(plan.by_moves, key=lambda each: each.resource in misfits)),
    )


def with_risks(cluster: Cluster, plan: EvacuationPlan) -> EvacuationPlan:
    """Return the plan with the risks of its live migrations."""
    vms = [vm for vm in (cluster.vm(leaving.vm) for leaving in plan.vms) if vm is not None]

    def live(way: EvacuationWay) -> list[VM]:
        """Return the VMs that migrate live in this way of evacuating."""
        names = {leaving.vm for leaving in plan.vms if leaving.migrates(way)}
        return [vm for vm in vms if vm.id in names]

    def goes(way: EvacuationWay) -> dict[str, str | None]:
        """Return each VM's new node in this way of evacuating."""
        return {leaving.vm: leaving.goes_to(way) for leaving in plan.vms}

    moved = {move.vm for move in plan.moves}
    by_move = risks(cluster, live(EvacuationWay.VM_BY_VM), goes(EvacuationWay.VM_BY_VM))
    guards = automatic_protection(cluster, [vm for vm in vms if vm.id in moved])
    sent = live(EvacuationWay.STANDBY)
    by_standby = (
        *risks(cluster, sent, goes(EvacuationWay.STANDBY)),
        *automatic_protection(cluster, sent, moved=False),
    )
    return replace(plan, move_risks=(*by_move, *guards), standby_risks=by_standby)


def _plan_vm(
    cluster: Cluster, node: str, vm: VM, action: Action | None, target: str | None
) -> EvacuatedVM:
    """Return the plan's entry for one VM. `action`: what a standby would do to it. `target`: where
    a move would migrate it live."""
    standby_target, loses_storage, advice = None, False, None
    is_elsewhere = node not in (vm.node, *vm.nodes)
    if action is None:
        fate, why = Departure.STAY, _why_left_in_place(vm)
    elif immovable_text(vm) and not is_elsewhere and not action.is_blocked:
        # No consent is offered. The guest would be killed, and the node still not be empty.
        fate, why, loses_storage = Departure.STAY, action.reason or _why_left_in_place(vm), True
    elif (failure := why_migration_fails(cluster, action)) is not None:
        fate, why = _predict_failed_migration(vm, failure)
    elif action.kind is ActionKind.STOP:
        fate, why = Departure.STOP, _why_stopped(cluster, vm, node, action)
        advice = None if is_elsewhere else advise_on_barriers(cluster, vm, node)
    else:
        fate = _classify_action(action)
        why = vm.live_migration.reason or action.reason or "the scheduler gives no reason"
        standby_target = action.target

    earlier_nodes = {op.node for op in vm.history if ran_on_before(vm, op.node)}
    return EvacuatedVM(
        vm=vm.id,
        is_elsewhere=is_elsewhere,
        loses_storage=loses_storage,
        is_harmed_live=action is not None and action.avoids_harm,
        by_standby=fate,
        standby_target=standby_target,
        target=target,
        why=None if fate is Departure.LIVE else why,
        advice=advice,
        shutdown_limit_s=vm.shutdown_limit_s,
        clears=() if target is None else plan_clearing(cluster, vm, target, is_evacuated=True),
        alone=needs_own_batch(vm),
        stayed_on=tuple(sorted(earlier_nodes)),
    )


def _why_left_in_place(vm: VM) -> str:
    """Return why a standby of its node does nothing to this VM."""
    if state := immovable_text(vm):
        return f"it is {state}"
    if vm.failed:
        return f"it {state_text(vm)}"
    return "Pacemaker would leave it there"


def _predict_failed_migration(vm: VM, failure: str) -> tuple[Departure, str]:
    """Return what becomes of a VM whose migration is expected to fail, and the explanation."""
    if vm.migrate_to_on_fail == "block":
        why = f"its migration would fail and leave it blocked on this node: {failure}"
        return Departure.STAY, why
    return Departure.REBOOT, f"its migration would fail: {failure}"


def _why_stopped(cluster: Cluster, vm: VM, node: str, stop: Action) -> str:
    """Return why a standby of `node` stops the VM instead of moving it."""
    barriers = describe_barriers(cluster, vm, node) if node in (vm.node, *vm.nodes) else ""
    return barriers or stop.reason or "no node can run it"


def _classify_action(action: Action) -> Departure:
    """Return the outcome for a VM of a scheduler's action other than a stop."""
    if action.kind is ActionKind.MIGRATE:
        return Departure.LIVE
    return Departure.REBOOT if action.kind in INTERRUPTING else Departure.STAY
