"""Decide whether a hold, vmferry's temporary maintenance mode on a resource, may end.

`judge_release` is the only place that has this policy.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Iterator, Sequence

from msgspec import Struct

from backends.analysis.hosts import find_acting_nodes
from backends.analysis.moves.exclusions import why_cannot_keep
from backends.analysis.stops import (
    stopped_guests,
    why_fenced,
    why_migration_fails,
    why_start_fences,
)
from backends.backend import Backend
from backends.model.change import Hold
from backends.model.cluster import LOST, VM, Cluster, NodeState
from backends.model.commands import resource_commands
from backends.model.errors import Refused
from backends.model.plan import Action, ActionKind, Command
from backends.model.record import Record
from backends.model.replace import replace
from backends.operations.checks.bystanders import is_active
from backends.operations.checks.census import PROCESSES
from backends.operations.checks.evictions import find_evicted
from backends.operations.checks.feasibility import find_moves, require_live, require_newest_data
from backends.operations.checks.on_fail_block import needs_block
from backends.operations.checks.overlooked import why_overlooked
from backends.operations.checks.side_effects import predict_diverted_starts, predict_side_effects
from backends.operations.states import is_calm

_ANSWERS_WITHIN_S = 3.0
"""Short, since a failover waits this long for a node that is off."""


class Guard(Struct, frozen=True):
    """What a rescue knows of the VM that it hands back to Pacemaker."""

    vm: str
    source: str | None
    """The node that its migration was leaving."""
    last_node: str | None
    """Where the guest has run last, if that is known."""
    must_stay: bool
    """Whether its migration was aborted, and must not begin again."""


class Release(Struct, frozen=True):
    """A request to take resources out of temporary maintenance mode in one write, with what the
    operator has consented to."""

    holds: Sequence[Hold]
    stoppable: Collection[str] = ()
    """The guests that may stop."""
    unchecked: Collection[str] = ()
    """The VMs that may start or move without an answer about their data."""
    guard: Guard | None = None
    """Set if one of the holds is that of a rescued VM itself."""
    source: str | None = None
    """The node that the VM for whose sake the holds were set is leaving."""
    edits: Sequence[Command] = ()
    """The other commands of the same write."""


class Evidence(Struct, frozen=True):
    """What the scheduler and the nodes say about taking resources out of maintenance mode."""

    actions: tuple[Action, ...]
    """What Pacemaker would do because of the release."""
    diverted: tuple[Action, ...] = ()
    """The starts that are due anyway, but would then go to another node."""
    move_fault: str | None = None
    """The first move among the actions, and why the nodes object to one."""
    start_doubts: tuple[tuple[Action, str], ...] = ()
    """The starts that may not find their newest data, each with the reason."""
    overlooked: str | None = None
    """Why the start of the VM that was probed again may be a second one."""
    evicted: frozenset[str] = frozenset()
    """The held resources that are about to lose their node or their storage."""
    still_up: frozenset[str] = frozenset()
    """The offline nodes that answer, so that their replicas are not lost."""

    @property
    def all_actions(self) -> tuple[Action, ...]:
        """The actions that ending maintenance mode causes, or sends to another node."""
        return (*self.actions, *self.diverted)


class Go(Struct, frozen=True):
    """The verdict that maintenance mode may end, with what Pacemaker will then do."""

    actions: tuple[Action, ...]


class Keep(Struct, frozen=True):
    """The verdict that the resources must stay in maintenance mode."""

    why: str
    """Continues "Pacemaker would"."""
    may_pass: bool
    """Whether waiting may help, since the cluster is still busy with a failure."""


def judge_release(release: Release, cluster: Cluster, evidence: Evidence) -> Go | Keep:
    """Decide from the collected evidence whether resources may leave temporary maintenance mode.
    docs/development/operations.md lists the rules."""
    if (why := next(_list_objections(release, cluster, evidence), None)) is None:
        return Go(evidence.actions)
    is_down = not all(is_active(cluster, hold.resource) for hold in release.holds)
    return Keep(why, may_pass=is_down or bool(cluster.stale) or not is_calm(cluster))


def _list_objections(release: Release, cluster: Cluster, evidence: Evidence) -> Iterator[str]:
    """Yield each reason not to end maintenance mode, in words that continue "Pacemaker would"."""
    guard, actions = release.guard, evidence.all_actions
    is_failover = _is_failover(release, cluster)
    if (probed := _find_probed(release, cluster)) and evidence.overlooked is not None:
        yield f"start {probed.id}, although {evidence.overlooked}"
    yield from _object_for_surviving_guests(cluster, actions)

    stopped = list(stopped_guests(cluster, actions))
    if guard:
        if guard.vm not in evidence.evicted:
            yield from _object_for_guarded_vm(guard, cluster, actions)
        stopped = [vm for vm in stopped if vm != guard.vm]
    if not is_failover:
        yield from _object_to_stops(release, cluster, evidence, stopped)
    yield from _object_to_failing_actions(cluster, evidence, stopped)

    if is_failover:
        return  # Pacemaker would have made these starts without the hold, too.
    for start, doubt in evidence.start_doubts:
        if guard is None or not _has_no_newer_data(cluster, guard, start, evidence.still_up):
            yield f"{start}, and {doubt}"


def _find_probed(release: Release, cluster: Cluster) -> VM | None:
    """Return the VM that was held for its own probe, by a rescue, a cleanup or a refresh."""
    if release.guard is not None:
        return cluster.vm(release.guard.vm)
    held = {hold.resource for hold in release.holds}
    for record in cluster.records:
        if record.maintenance and record.resource in held and record.cause == record.resource:
            return cluster.vm(record.resource)
    return None


def _is_failover(release: Release, cluster: Cluster) -> bool:
    """Return whether all these resources are in maintenance mode only because of another VM's
    migration, and that mode now delays the recovery from a lost node."""
    if release.guard is not None:
        return False
    guarded = {r.resource for r in cluster.records if r.maintenance and r.cause == r.resource}
    return all(
        hold.resource not in guarded and prevents_failover(cluster, hold.resource, release.source)
        for hold in release.holds
    )


def _object_for_guarded_vm(
    guard: Guard, cluster: Cluster, actions: Sequence[Action]
) -> Iterator[str]:
    """Name the actions that would interrupt the rescued VM once it leaves maintenance mode, or
    repeat its aborted migration."""
    vm = cluster.vm(guard.vm)
    if vm is None or vm.node is None:
        return  # There is no guest to interrupt.
    if vm.is_disabled:
        return  # A colleague has ordered its stop.
    own = [action for action in actions if action.resource == vm.id]
    only_migrates = all(each.kind is ActionKind.MIGRATE for each in own)
    if own and (guard.must_stay or not only_migrates):
        yield " and ".join(map(str, own))


def _object_to_stops(
    release: Release, cluster: Cluster, evidence: Evidence, stopped: Sequence[str]
) -> Iterator[str]:
    """Name the stops of a blocked VM's dependents, and the stops of guests without consent."""
    holds = [each for each in release.holds if each.resource not in evidence.evicted]
    for record in _list_needed_holds(cluster, holds):
        yield f"stop {record.resource}, since {record.cause} is blocked"
    unconfirmed = set(stopped_guests(cluster, evidence.actions)) - set(release.stoppable)
    if names := ", ".join(vm for vm in stopped if vm in unconfirmed):
        yield f"stop {names}, which was not confirmed"


def _object_to_failing_actions(
    cluster: Cluster, evidence: Evidence, stopped: Sequence[str]
) -> Iterator[str]:
    """Name the actions that would get a node fenced, and the moves that would fail or lose data."""
    actions = evidence.all_actions
    if why := why_fenced(cluster, stopped) or why_start_fences(cluster, actions):
        yield f"act, although {why}"
    for action in actions:
        if why := why_migration_fails(cluster, action):
            yield f"{action}, and {why}"
    if evidence.move_fault is not None:
        yield evidence.move_fault


def _object_for_surviving_guests(cluster: Cluster, actions: Iterable[Action]) -> Iterator[str]:
    """Name the actions that would harm a guest which still runs on a node where Pacemaker has
    stopped: fencing that node, or starting a second instance."""
    for action in actions:
        node, vm = cluster.node(action.resource), cluster.vm(action.resource)
        if action.kind is ActionKind.FENCE and node is not None and not node.unclean:
            yield f"fence {node.name}, where Pacemaker has stopped and guests may still run"
        elif action.revives and vm is not None and {*vm.found_on} - {action.target}:
            yield f"{action}, although its guest runs on {vm.found_on[0]}"


def prevents_failover(cluster: Cluster, resource: str, source: str | None) -> bool:
    """Return whether this resource's maintenance mode keeps Pacemaker from recovering what went
    down with a node: the resource itself, or the VM that was migrating from `source`."""
    lost = {node.name: node for node in cluster.nodes if node.state in LOST}
    is_source_gone = source in lost and not lost[source].unclean
    return is_source_gone or (bool(lost) and not is_active(cluster, resource))


def _list_needed_holds(cluster: Cluster, holds: Iterable[Hold]) -> Iterator[Record]:
    """Yield the CIB records of running resources that must stay in maintenance mode, because a VM
    that they depend on is blocked by a failed migration and is not being recovered."""
    names = {hold.resource for hold in holds if is_active(cluster, hold.resource)}
    for record in cluster.records:
        cause = cluster.vm(record.cause) if record.resource in names else None
        if cause and not cause.maintenance and needs_block(cluster, cause.id):
            yield record


def _has_no_newer_data(
    cluster: Cluster, guard: Guard, start: Action, still_up: Collection[str]
) -> bool:
    """Return whether this action starts the rescued VM, and no newer disk replica can be expected:
    it starts where it ran last, or its migration source is unclean, or offline and silent.

    If the source is not known, any node counts as the source.
    """
    sources = [cluster.node(guard.source)] if guard.source else cluster.nodes
    silent = [node for node in sources if node is None or node.name not in still_up]
    is_lost = any(n is None or n.state in (NodeState.UNCLEAN, NodeState.OFFLINE) for n in silent)
    return start.resource == guard.vm and (is_lost or start.target == guard.last_node)


def list_held(records: Iterable[Record]) -> list[Hold]:
    """Return the temporary maintenance modes that these CIB records of vmferry describe."""
    return [Hold(each.resource, each.maintenance.before) for each in records if each.maintenance]


async def examine_release(backend: Backend, release: Release) -> Go | Keep:
    """Ask the scheduler and the nodes whether resources can safely leave temporary maintenance
    mode. Raises what `Backend.simulate` raises."""
    edits = [*(hold.end for hold in release.holds), *release.edits]
    # A stop that a colleague has ordered meanwhile is no harm, nor is what follows from it.
    disabled = (vm.id for vm in backend.cluster.vms if vm.is_disabled and vm.nodes)
    enabling = [resource_commands.set_meta(name, "target-role", "Started") for name in disabled]
    actions = await _predict_actions(backend, release, [*enabling, *edits])
    evidence = Evidence(actions, await predict_diverted_starts(backend, edits))
    if actions:
        evicted = await find_evicted(backend, {hold.resource for hold in release.holds})
        evidence = replace(evidence, evicted=frozenset(evicted))
        release = _allow_departures(release, backend.cluster, evicted)
    acting = find_acting_nodes(backend.cluster, (*actions, *evidence.diverted))
    verdict = judge_release(release, await backend.wait_for_libvirt(acting), evidence)
    probed = _find_probed(release, backend.cluster)
    # If only libvirt has found the guest, the nodes may show why. The operator has to fix that.
    if isinstance(verdict, Go) or (probed and probed.found_on):
        evidence = await _ask_nodes(backend, release, evidence)
        verdict = judge_release(release, backend.cluster, evidence)
    if enabling and isinstance(verdict, Go):
        return Go(await _predict_actions(backend, release, edits))
    return verdict


def _allow_departures(release: Release, cluster: Cluster, evicted: Collection[str]) -> Release:
    """Let the guests that their nodes cannot keep leave as they would without the hold, even by a
    restart. Whoever has sent them away has asked for that. Nor does a stop harm a dead guest."""
    dead, leaving = [], []
    for vm in filter(None, (cluster.vm(hold.resource) for hold in release.holds)):
        if release.guard and vm.id not in evicted:
            continue  # A guard keeps its guest running, even on a node from which it is banned.
        if vm.missing and not vm.found_on:
            dead.append(vm.id)
        elif vm.id in evicted or (vm.node and why_cannot_keep(cluster, vm, vm.node)):
            leaving.append(vm.id)
    stoppable = (*release.stoppable, *dead, *leaving)
    return replace(release, stoppable=stoppable, unchecked=(*release.unchecked, *leaving))


async def _predict_actions(
    backend: Backend, release: Release, edits: Sequence[Command]
) -> tuple[Action, ...]:
    """Return the actions that these CIB edits cause. For the VM that is being rescued, include
    those that Pacemaker would take anyway."""
    own: list[Action] = []
    if release.guard is not None:
        if not (predicted := await backend.simulate(edits)):
            return ()
        own = [action for action in predicted if action.resource == release.guard.vm]
    effects = await predict_side_effects(backend, edits, at_once=True)
    return tuple({action.what: action for action in (*own, *effects)}.values())


async def _ask_nodes(backend: Backend, release: Release, evidence: Evidence) -> Evidence:
    """Check the predicted moves and starts on the nodes, and add to the evidence any failing move,
    stale replica or possible second instance."""
    cluster, actions = backend.cluster, evidence.all_actions
    probed = _find_probed(release, cluster)
    if probed and any(each.revives and each.resource == probed.id for each in actions):
        evidence = replace(evidence, overlooked=await why_overlooked(backend, probed))
    move_fault = await _find_move_fault(backend, cluster, release, actions)
    if move_fault is not None:
        return replace(evidence, move_fault=f"{find_moves(cluster, actions)[0]}, and {move_fault}")
    doubts = []
    for action in actions:
        if action.resource in release.unchecked:
            continue
        try:
            await require_newest_data(backend, [action])
        except Refused as error:
            doubts.append((action, error.what))
    if release.guard and doubts:
        evidence = replace(evidence, still_up=await _find_nodes_still_up(backend))
    return replace(evidence, start_doubts=tuple(doubts))


async def _find_nodes_still_up(backend: Backend) -> frozenset[str]:
    """Return the offline nodes on which only the cluster services have stopped."""

    async def is_up(node: str) -> bool:
        try:
            async with asyncio.timeout(backend.limit_s(_ANSWERS_WITHIN_S)):
                facts = await backend.collect(node, [PROCESSES])
        except TimeoutError:
            return False
        return any(output.ok for output in facts.outputs.values())

    offline = [node.name for node in backend.cluster.nodes if node.state is NodeState.OFFLINE]
    answers = await asyncio.gather(*map(is_up, offline))
    return frozenset(node for node, answer in zip(offline, answers, strict=True) if answer)


async def _find_move_fault(
    backend: Backend, cluster: Cluster, release: Release, actions: Sequence[Action]
) -> str | None:
    """Return why the nodes object to a move among these actions, if they do."""
    targets = {move.resource: move.target for move in find_moves(cluster, actions)}
    live = {action.resource for action in actions if action.kind is ActionKind.MIGRATE}
    # A migration that is likely to fail may be tried if the failure would only block the VM.
    may_fail = [vm.id for vm in cluster.vms if vm.blocks_on_failure or vm.id not in live]
    try:
        await require_live(
            backend,
            targets,
            lambda _vm, _doubt: None,
            {*may_fail, *release.stoppable},
            does_not_fit=targets,
            unchecked=release.unchecked,
            restarted=targets.keys() - live,
        )
    except Refused as error:
        return error.what
    return None
