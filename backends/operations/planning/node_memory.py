"""Sums the memory that a plan's guests take on each node, and finds those that do not fit."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from itertools import product

from backends.analysis.moves.capacity import Capacity, Pool, pool
from backends.analysis.moves.footprint import needed_bytes, on_arrival
from backends.model.cluster import VM, Cluster
from backends.model.overview import Fate, Memory, Row
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.model.text import bytes_text, some_of
from backends.operations.planning.proposal import AnyProposal

_MIGRATING = (Fate.LIVE, Fate.BUSY, Fate.RETURNS)


def sum_memory(cluster: Cluster, rows: Sequence[Row]) -> Iterator[Memory]:
    """Yield the memory of each node that gains or loses a guest."""
    capacity = Capacity(cluster)
    unsized: set[Pool] = set()
    for row in rows:
        vm = cluster.vm(row.vm)
        if vm is None or not (row.changes_node or row.fate in (Fate.STOPS, Fate.STARTS)):
            continue
        source = None if row.fate is Fate.STARTS else row.source
        if source is not None:
            capacity.vacate(vm, source)
        if row.target is not None:
            capacity.take([_size_on_arrival(vm, row)], row.target)
        if vm.memory_bytes is None:
            unsized.update(pool(vm, node) for node in (source, row.target) if node)
    for memory in capacity.list_changes():
        is_partial = (memory.node, memory.huge_pages) in unsized
        # If the VMs of known size already overfill the node, that must still be shown.
        yield replace(memory, added=None) if is_partial and not memory.shortage else memory


def find_peaks(cluster: Cluster, proposal: AnyProposal) -> Iterator[Memory]:
    """Yield each receiving node's memory at its fullest, while the nodes are evacuated one after
    the other."""
    pools = defaultdict[tuple[str, bool], list[Memory]](list)
    for node, actions in proposal.work.turns:
        for each in sum_memory(cluster, _convert_to_rows(actions)):
            if each.node != node and (each.added is None or each.added > 0):
                pools[each.node, each.huge_pages].append(replace(each, while_empty=node))
    for key in product((node.name for node in cluster.nodes), (False, True)):
        if turns := pools[key]:
            yield max(turns, key=lambda each: (each.shortage, each.added is None, each.added))


def mark_misfits(
    cluster: Cluster, rows: Sequence[Row], memory: Sequence[Memory], newcomers: Collection[str]
) -> tuple[Row, ...]:
    """Mark the rows of the VMs that no longer fit into their target's memory when they arrive."""
    marked = {row.vm: row for row in rows}
    for full in memory:
        if not full.shortage:
            continue
        sizes = _measure_arrivals(cluster, rows, full, newcomers)
        room = max(0, sum(sizes.values()) - full.shortage)
        for name, size in sizes.items():
            if size <= room:
                room -= size
            else:
                why = f"needs {bytes_text(size)}, {bytes_text(room)} left"
                marked[name] = replace(marked[name], fate=Fate.NO_ROOM, why=why)
    return tuple(marked.values())


def _measure_arrivals(
    cluster: Cluster, rows: Sequence[Row], full: Memory, newcomers: Collection[str]
) -> dict[str, int]:
    """Return the bytes that each arriving VM needs of an overfilled node. The VMs that are already
    known not to fit come last."""
    sizes = {}
    for row in sorted(rows, key=lambda row: row.fate is Fate.NO_ROOM):
        if row.target != full.node:
            continue
        if full.while_empty not in (None, row.source):
            continue  # It arrives in another turn.
        migrates = row.fate in (*_MIGRATING, Fate.NO_ROOM)
        is_newcomer = row.fate is Fate.STARTS and row.vm in newcomers
        if not (migrates or is_newcomer):
            continue
        vm = cluster.vm(row.vm)
        if vm is not None and bool(vm.on_huge_pages) is full.huge_pages:
            sizes[row.vm] = needed_bytes(_size_on_arrival(vm, row)) or 0
    return sizes


def warn_of_growth(cluster: Cluster, proposal: AnyProposal, rows: Sequence[Row]) -> Iterator[str]:
    """Yield a warning if guests fit on their targets only while they use less than they may."""
    turns = [_convert_to_rows(actions) for _, actions in proposal.work.turns] or [list(rows)]
    tight: list[Row] = []
    for moves in turns:
        tight += _find_tight_arrivals(cluster, moves)
    if tight:
        nodes = some_of(sorted({row.target for row in tight if row.target}))
        vms = some_of(sorted({row.vm for row in tight}))
        yield f"{nodes} would not have enough memory if {vms} grew to the configured maximum"


def _find_tight_arrivals(cluster: Cluster, moves: Sequence[Row]) -> Iterator[Row]:
    """Yield the moves of guests that together could outgrow the free memory of their target."""
    for memory in sum_memory(cluster, moves):
        if memory.huge_pages or memory.shortage or memory.free_after is None:
            continue
        arriving = [row for row in moves if row.changes_node and row.target == memory.node]
        growing = [row for row in arriving if _measure_growth(cluster, row)]
        if sum(_measure_growth(cluster, row) for row in growing) > memory.free_after:
            yield from growing


def _measure_growth(cluster: Cluster, row: Row) -> int:
    """Return the bytes by which a guest could outgrow what the plan counts for it."""
    vm = cluster.vm(row.vm)
    if vm is None or vm.memory_bytes is None:
        return 0
    return vm.memory_bytes - (needed_bytes(_size_on_arrival(vm, row)) or 0)


def _size_on_arrival(vm: VM, row: Row) -> VM:
    """Return the VM with the memory that it takes on its target, which depends on whether it boots
    there."""
    boots = row.fate is Fate.STARTS or row.fate.stops_guest
    return on_arrival(vm, is_live=not boots)


def _convert_to_rows(actions: Sequence[Action]) -> list[Row]:
    """Convert the scheduler's moves into rows of the plan's table, for summing their memory."""
    rows = []
    for action in actions:
        fate = Fate.LIVE if action.kind is ActionKind.MIGRATE else Fate.RESTARTS
        rows.append(Row(action.resource, fate, action.source, action.target))
    return rows
