"""Ask the scheduler which other guests it would stop if one of a plan's migrations failed.

That takes six simulations for each move. Independent, protected VMs on the same route affect others
only through their nodes, so one of them is tried first. If it harms nobody, neither do the rest.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from itertools import chain, starmap

from backends.analysis.moves.batches import earlier_stays
from backends.analysis.moves.ties import list_joint_moves
from backends.analysis.moves.verdict import make_plan
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.commands.constraint_commands import moves
from backends.model.commands.history_commands import clear_node_history
from backends.model.errors import VmferryError
from backends.model.plan import ActionKind, Verdict, VerdictKind
from backends.operations.checks.safeguards import Safeguards, choose_safeguards


async def warn_of_failures(
    backend: Backend, safeguards: Safeguards, verdicts: Sequence[Verdict]
) -> tuple[str, ...]:
    """Return warnings that name the other guests which a failure of these moves would stop. Raises
    what `Backend.simulate` raises."""

    async def ask(verdict: Verdict) -> tuple[str, ...]:
        """Simulate the ways in which one move can fail, and warn of other guests that stop."""
        move = moves(dict.fromkeys(verdict.vms, verdict.node))
        guards = await choose_safeguards(backend, safeguards, [move], verdict.actions)
        # The move deletes these histories first. With them, an arrival could pass for a failure.
        stays = earlier_stays(backend.cluster, verdict.actions)
        outdated = dict.fromkeys((*stays, *safeguards.list_probes(verdict.actions)))
        first = (*starmap(clear_node_history, outdated), *guards)
        groups = (each for each in safeguards.companions if verdict.vms[0] in each.vms)
        racing = [vm for each in groups for vm in each.racing]
        return await backend.stopped_by_failures(make_plan(backend.cluster, verdict), first, racing)

    async def ask_as_sent(verdict: Verdict) -> tuple[str, ...]:
        """Return the warnings for one verdict. If its VMs are sent one after the other, ask again
        for each write: a VM that is held, or has arrived, survives what would end its copy."""
        warnings = await ask(verdict)
        writes = _list_writes(backend.cluster, safeguards, verdict)
        if not warnings or len(writes) == 1:
            return warnings
        previews = await asyncio.gather(*(backend.preview(vms, [verdict.node]) for vms in writes))
        parts = [each.get(verdict.node) for each in previews]
        possible = [part for part in parts if part and part.kind is not VerdictKind.REFUSED]
        if len(possible) < len(parts):
            return warnings  # One depends on an earlier move, and cannot be simulated by itself.
        return tuple(chain(*await asyncio.gather(*map(ask, _drop_taken_along(possible)))))

    async def ask_group(alike: Sequence[Verdict]) -> tuple[str, ...]:
        """Return the warnings for similar moves. If the first has none, skip the others."""
        warnings = await ask_as_sent(alike[0])
        if not warnings:
            return ()
        return tuple(chain(warnings, *await asyncio.gather(*map(ask, alike[1:]))))

    groups = await _group_alike(backend, safeguards, _drop_taken_along(verdicts))
    return tuple(chain.from_iterable(await asyncio.gather(*map(ask_group, groups))))


def _list_writes(
    cluster: Cluster, safeguards: Safeguards, verdict: Verdict
) -> list[tuple[str, ...]]:
    """Split the VMs of a verdict as the queue will. Companions are sent one by one, unless they can
    only move together. The others may share a write."""
    writes = []
    others: list[str] = []
    for vms in list_joint_moves(cluster, dict.fromkeys(verdict.vms, verdict.node)):
        if safeguards.tied.isdisjoint(vms):
            others += vms
        else:
            writes.append(vms)
    return [*writes, tuple(others)] if others else writes


def _drop_taken_along(verdicts: Sequence[Verdict]) -> list[Verdict]:
    """Return the moves without those that are never sent, because an earlier one has already taken
    their VMs to the target."""
    places: dict[str, str | None] = {}
    sent = []
    for verdict in verdicts:
        if any(places.get(vm) != verdict.node for vm in verdict.vms):
            sent.append(verdict)
            places |= {action.resource: action.target for action in verdict.actions}
    return sent


async def _group_alike(
    backend: Backend, safeguards: Safeguards, verdicts: Sequence[Verdict]
) -> list[list[Verdict]]:
    """Group the moves of independent VMs by source and target. Any other move is a group of its
    own."""
    plain = [each for each in verdicts if _is_plain(backend, safeguards, each)]
    independent = await _find_independent(backend, plain)
    groups: dict[object, list[Verdict]] = defaultdict(list)
    for index, verdict in enumerate(verdicts):
        if verdict.vms[0] in independent:
            groups[verdict.actions[0].source, verdict.node].append(verdict)
        else:
            groups[index].append(verdict)
    return [*groups.values()]


def _is_plain(backend: Backend, safeguards: Safeguards, verdict: Verdict) -> bool:
    """Return whether one VM migrates, and a failure can only block it or fence its source."""
    name = verdict.vms[0]
    actions = [(each.kind, each.resource) for each in verdict.actions]
    if verdict.kind is VerdictKind.REFUSED or actions != [(ActionKind.MIGRATE, name)]:
        return False
    vm, safeguard = backend.cluster.vm(name), safeguards.of(name)
    if vm is None or safeguard is None:
        return False
    return safeguard.protect and not safeguard.dependents and vm.stop_on_fail == "fence"


async def _find_independent(backend: Backend, verdicts: Sequence[Verdict]) -> set[str]:
    """Return the VMs whose places influence no other resource."""
    if len(verdicts) < 2:
        return set()
    if b"placement-strategy" in await backend.configuration():
        return set()  # After a fencing, a VM's size may decide whether others still fit.
    by_target: dict[str, list[str]] = defaultdict(list)
    for verdict in verdicts:
        by_target[verdict.node].append(verdict.vms[0])
    independent: set[str] = set()
    for node, vms in by_target.items():
        if len(vms) > 1:
            with suppress(VmferryError):  # Then each of them is simulated.
                independent.update(await backend.predict_independent(sorted(vms), [node]))
    return independent
