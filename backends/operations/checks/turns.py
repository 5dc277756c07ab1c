"""Lets VMs whose places depend on each other migrate one after the other.

When a copy fails, the scheduler places its companions anew. One that is being copied then is
stopped on both nodes, and started again. One that has not begun, or has arrived, keeps running.

But what must run with a blocked VM is stopped as soon as anything calls for a start of that VM: an
order in which it comes first, or a probe on its target from before its parameters were changed. So
nothing waits for such a primary, and it is probed on its target again.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import chain, combinations, permutations

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.model.commands import constraint_commands
from backends.model.plan import Command
from backends.model.text import all_of
from backends.pacemaker.cib.dependencies import read_ties
from backends.pacemaker.cib.shared import read_shared


class Companions(Struct, frozen=True):
    vms: tuple[str, ...]
    """The VMs, in the order in which they migrate."""
    primaries: frozenset[str] = frozenset()
    """The VMs with which another companion is colocated."""
    parallel: tuple[str, ...] = ()
    """The VMs that still migrate at the same time as another companion."""
    losses: tuple[tuple[str, str], ...] = ()
    """Pairs of VMs: if the first is blocked, the second stops. A migrating VM cannot be held."""
    take_turns: bool = False
    """Whether their migrations are serialized."""


async def find_companions(
    backend: Backend, migrating: Sequence[str], moved: Collection[str] = ()
) -> tuple[Companions, ...]:
    """Group the migrating VMs whose placements depend on each other. `moved`: the VMs that get a
    constraint; the other VMs migrate as a side effect."""
    if len(migrating) < 2:
        return ()
    return await run_in_thread(_read_companions, await backend.configuration(), migrating, {*moved})


async def find_tied(backend: Backend, moved: Sequence[str]) -> set[str]:
    """Return the VMs that have a companion, and so must not share a write with other moves."""
    return {vm for each in await find_companions(backend, moved) for vm in each.vms}


def _read_companions(
    cib: bytes, migrating: Sequence[str], moved: set[str]
) -> tuple[Companions, ...]:
    shared, names = read_shared(cib), {*migrating}
    graph = shared.dependencies
    earlier = {vm: graph.ordered_after(vm).keys() & names for vm in migrating}
    primaries = frozenset(one for vm in names for one in graph.colocated_with(vm) if one in names)
    firsts = {one for each in graph.orders.values() for one in each}
    ties: list[Collection[str]] = [*_group(migrating, read_ties(shared.root, shared.members))]
    if moved and names - moved.union(*(each for each in ties if moved.intersection(each))):
        ties = [names]  # one makes room, and no constraint tells for which

    def rank(vm: str) -> tuple[int, bool, bool]:
        """Sort by configured orders first: contradicting one would be a loop that blocks all
        moves."""
        return len(earlier[vm]), vm in primaries, vm not in moved

    def is_one_move(pair: tuple[str, str]) -> bool:
        return not moved.issuperset(pair) or any({*pair} <= {*each} for each in ties)

    def is_lost_with(pair: tuple[str, str]) -> bool:
        """Return whether Pacemaker stops the second VM if the first VM is blocked."""
        blocked, vm = pair
        own = graph.colocated_with(vm).keys() & names
        is_torn = len(graph.colocations.get(vm, {}).keys() & names) > 1
        return blocked in earlier[vm] or (blocked in own and (blocked in firsts or is_torn))

    def describe(vms: tuple[str, ...]) -> Companions:
        pairs = filter(is_one_move, combinations(vms, 2))
        losses = tuple(filter(is_lost_with, filter(is_one_move, permutations(vms, 2))))
        parallel = ((one, vm) for one, vm in pairs if one in primaries and one not in earlier[vm])
        return Companions(vms, primaries & {*vms}, (*dict.fromkeys(chain(*parallel)),), losses)

    ordered = ({vm, *others} for vm, others in earlier.items())
    return tuple(map(describe, _group(sorted(migrating, key=rank), (*ties, *ordered))))


def _group(names: Sequence[str], ties: Iterable[Collection[str]]) -> Iterator[tuple[str, ...]]:
    groups: dict[str, frozenset[str]] = {}
    for tie in ties:
        merged = frozenset(tie).union(*{groups[name] for name in tie if name in groups})
        groups |= dict.fromkeys(merged, merged)
    for group in dict.fromkeys(groups[name] for name in names if name in groups):
        if len(members := tuple(name for name in names if name in group)) > 1:
            yield members


def list_turns(companions: Iterable[Companions], migrating: Collection[str]) -> Iterator[Command]:
    for each in companions:
        first, turns = None, {}
        for vm in filter(migrating.__contains__, each.vms):
            if first is not None:
                turns[vm] = first
            if vm not in each.primaries:
                first = vm
        if turns:
            yield constraint_commands.take_turns(turns)


def describe_risks(companions: Companions) -> Iterator[str]:
    if parallel := companions.parallel if companions.take_turns else companions.vms:
        yield (
            f"{all_of(parallel)} migrate together: if one copy fails, Pacemaker may restart the "
            "guest of another before vmferry can guard it"
        )
    for vm in dict(companions.losses):
        later = sorted(then for first, then in companions.losses if first == vm)
        guests = "the guests" if later[1:] else "the guest"
        yield f"if the migration of {vm} fails, Pacemaker also stops {guests} of {all_of(later)}"
