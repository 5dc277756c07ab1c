"""Derives the overview of a plan for several VMs from its actions, verdicts and forecasts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import product

from backends.analysis.moves.capacity import Capacity, Pool, pool
from backends.analysis.moves.estimate import busy_text
from backends.analysis.moves.footprint import needed_bytes, on_arrival
from backends.analysis.stops import why_migration_fails
from backends.doctor.advice import failures, in_words
from backends.model.cluster import VM, Cluster
from backends.model.findings import Code
from backends.model.migration import Estimate
from backends.model.overview import Fate, Memory, Overview, Row
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.model.text import bytes_text, rate_text, some_of
from backends.operations.planning.proposal import AnyProposal, Level, P, Proposal, Remark

_MIGRATING = (Fate.LIVE, Fate.BUSY, Fate.RETURNS)


def add_overview(cluster: Cluster, proposal: Proposal[P]) -> Proposal[P]:
    """Add the overview to a completed proposal, in place of its sentences about single VMs."""
    busy = _find_busy(proposal)
    rows = _list_rows(cluster, proposal, busy)
    proposal = replace(
        proposal,
        table=replace(proposal.table, fixable=tuple(row.vm for row in rows if row.is_fixable)),
    )
    proposal = proposal.with_warnings(*_warn_of_growth(cluster, proposal, rows))
    is_wanted = proposal.table.editable or proposal.table.rows or proposal.table.node_rows
    if not is_wanted and (len(rows) < 2 or proposal.migrations.verdicts):
        return proposal
    if proposal.traits.in_turns:
        memory = tuple(_find_peaks(cluster, proposal))
        rows = _mark_misfits(cluster, rows, memory, ())
    else:
        memory, rows = fit_rows(cluster, rows, proposal.table.sized, proposal.table.newcomers)
    # Nothing may hold up a rescue, or the recovery after a fencing. Turns are judged by peaks.
    asks = not (proposal.traits.is_urgent or proposal.stakes.hazard or proposal.traits.in_turns)
    targets = {
        r.target for r in rows if asks and (r.changes_node or r.vm in proposal.table.newcomers)
    }
    targets |= {each.node for each in memory if each.while_empty}
    overfilled = (each.node for each in memory if each.shortage and each.node in targets)
    needs_memory = not proposal.traits.stops_cluster and any(row.target for row in rows)
    listed = {row.vm for row in rows}
    is_steered = all(
        each.vm in busy for each in proposal.migrations.safeguards.forecasts if each.is_busy
    )
    folded = [busy_text([*busy.values()])] if busy and is_steered else []
    return replace(
        proposal,
        table=replace(
            proposal.table,
            overview=Overview(rows, proposal.table.node_rows, memory, shows_memory=needs_memory),
        ),
        briefing=replace(
            proposal.briefing,
            effects=(
                *_name_bystanders(proposal),
                *(each for each in proposal.briefing.effects if each.vm not in listed),
                *dict.fromkeys(_list_side_effects(proposal, rows)),
            ),
            warnings=tuple(each for each in proposal.briefing.warnings if each not in folded),
            risks=(*folded, *proposal.briefing.risks),
        ),
        stakes=replace(
            proposal.stakes,
            overfilled=tuple(dict.fromkeys((*proposal.stakes.overfilled, *overfilled))),
        ),
    )


def add_refused_rows(proposal: Proposal[P]) -> Proposal[P]:
    """List the VMs of a refused plan, if an edit of their rows could make it possible."""
    cluster, edits = proposal.context.backend.cluster, proposal.context.edits
    names = {*edits.left_out, *edits.targets, *(row.vm for row in proposal.table.rows)}
    names |= {vm for verdict in proposal.migrations.verdicts for vm in verdict.vms}
    staying = {row.vm: row for row in proposal.table.rows if row.fate in (Fate.STAYS, Fate.NO_ROOM)}
    rows = tuple(
        Row(vm.id, Fate.LEFT_OUT, vm.node)
        if vm.id in edits.left_out
        else staying.get(vm.id, Row(vm.id, Fate.STAYS, vm.node))
        for vm in cluster.vms
        if vm.id in names and proposal.table.editable
    )
    if not rows and not proposal.table.node_rows:
        return proposal
    fixable = _find_fixable(proposal)
    return replace(
        proposal,
        table=replace(
            proposal.table,
            overview=Overview(rows, proposal.table.node_rows),
            fixable=tuple(row.vm for row in rows if row.is_fixable and row.vm in fixable),
        ),
    )


def _find_fixable(proposal: AnyProposal) -> set[str | None]:
    findings = (proposal.context.report or proposal.work.facts.report).findings
    return {each.vm for each in findings if each.code is Code.NOT_ALLOWED}


def _name_bystanders(proposal: AnyProposal) -> Iterator[Remark]:
    """Name the stops that nobody asked for, which would be lost among those that were."""
    others = [vm for vm in proposal.stakes.stopped if vm not in proposal.stakes.requested]
    if others and proposal.stakes.requested:
        yield Remark(f"This also stops {some_of(others)}", Level.HARM)


def _find_busy(proposal: AnyProposal) -> dict[str, Estimate]:
    """Return the forecasts of the busy VMs that vmferry steers. Any other keeps the warning."""
    safeguards = proposal.migrations.safeguards
    steered = safeguards.protected if proposal.context.policy.tune else ()
    return {each.vm: each for each in safeguards.forecasts if each.is_busy and each.vm in steered}


def _list_rows(
    cluster: Cluster, proposal: AnyProposal, busy: Mapping[str, Estimate]
) -> tuple[Row, ...]:
    """Return a row for each VM. Neither a draft's row nor an edit can hide that a guest stops."""
    actions = defaultdict[str, list[Action]](list)
    for action in proposal.work.actions:
        actions[action.resource].append(action)
    given, left_out = {row.vm: row for row in proposal.table.rows}, proposal.context.edits.left_out
    fixable = _find_fixable(proposal)
    rows = []
    for name in dict.fromkeys((*actions, *proposal.stakes.stopped, *given, *sorted(left_out))):
        row, vm = given.get(name), cluster.vm(name)
        if vm is not None:
            derived = _derive_row(cluster, proposal, vm, actions[name], busy.get(name))
            if name in left_out:
                row = derived or Row(name, Fate.LEFT_OUT, vm.node)
            elif row is None or (name in proposal.stakes.stopped and not row.fate.stops_guest):
                row = derived
        if row is not None:
            needs_fix = row.is_fixable or (row.fate is Fate.RESTARTS and row.changes_node)
            rows.append(replace(row, is_fixable=needs_fix and name in fixable))
    return tuple(rows)


def _derive_row(
    cluster: Cluster,
    proposal: AnyProposal,
    vm: VM,
    actions: Sequence[Action],
    busy: Estimate | None,
) -> Row | None:
    if not actions:
        return (
            Row(vm.id, Fate.RESTARTS, vm.node, vm.node)
            if vm.id in proposal.stakes.stopped
            else None
        )
    first, last = actions[0], actions[-1]
    row = Row(vm.id, Fate.LIVE, first.source or vm.node, first.target)
    failure = _why_it_fails(cluster, proposal, first)
    if vm.id in proposal.stakes.stopped:
        why = "" if vm.id in proposal.stakes.requested else failure or last.reason or ""
        if last.kind is ActionKind.STOP:
            return replace(row, fate=Fate.STOPS, target=None, why=why)
        if row.changes_node and vm.live_migration.possible is False:
            why = vm.live_migration.reason or why
        return replace(row, fate=Fate.RESTARTS, target=first.target or last.target, why=why)
    if first.kind is not ActionKind.MIGRATE or first.is_blocked:
        return Row(vm.id, Fate.STARTS, target=first.target) if first.revives else None
    if failure:
        row = replace(row, fate=Fate.FAILS, why=failure)
    elif last.target == first.source and not proposal.traits.in_turns:
        row = replace(row, fate=Fate.RETURNS, why="once the constraint of the move is removed")
    elif last.target not in (None, first.target) and not (
        proposal.traits.in_turns or proposal.migrations.verdicts
    ):
        row = replace(row, target=last.target, why=f"by way of {first.target}")
    elif busy is not None:
        row = replace(row, fate=Fate.BUSY, why=f"dirties {rate_text(busy.dirty_rate_bytes_per_s)}")
    return row


def _why_it_fails(cluster: Cluster, proposal: AnyProposal, action: Action) -> str | None:
    if action.kind is not ActionKind.MIGRATE:
        return None
    is_expected = action.resource in proposal.migrations.expected_failures
    if is_expected and (found := failures(proposal.work.facts.report, action)):
        return in_words(found[0])
    return why_migration_fails(cluster, action)


def fit_rows(
    cluster: Cluster, rows: Sequence[Row], sized: Sequence[VM], newcomers: Collection[str]
) -> tuple[tuple[Memory, ...], tuple[Row, ...]]:
    """Return the nodes' memory, and the rows with the VMs marked that do not fit. `sized` and
    `newcomers`: see `Proposal`."""
    if by_name := {vm.id: vm for vm in sized}:
        cluster = replace(cluster, vms=tuple(by_name.get(vm.id, vm) for vm in cluster.vms))
    memory = tuple(_sum_memory(cluster, rows))
    return memory, _mark_misfits(cluster, rows, memory, newcomers)


def _sum_memory(cluster: Cluster, rows: Sequence[Row]) -> Iterator[Memory]:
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
            capacity.take([_arriving(vm, row)], row.target)
        if vm.memory_bytes is None:
            unsized.update(pool(vm, node) for node in (source, row.target) if node)
    for memory in capacity.list_changes():
        is_partial = (memory.node, memory.huge_pages) in unsized
        # If the VMs of known size already overfill the node, that must still be shown.
        yield replace(memory, added=None) if is_partial and not memory.shortage else memory


def _arriving(vm: VM, row: Row) -> VM:
    boots = row.fate is Fate.STARTS or row.fate.stops_guest
    return on_arrival(vm, is_live=not boots)


def _list_moves(actions: Sequence[Action]) -> list[Row]:
    rows = []
    for action in actions:
        fate = Fate.LIVE if action.kind is ActionKind.MIGRATE else Fate.RESTARTS
        rows.append(Row(action.resource, fate, action.source, action.target))
    return rows


def _warn_of_growth(cluster: Cluster, proposal: AnyProposal, rows: Sequence[Row]) -> Iterator[str]:
    """Yield a warning if guests fit on their targets only while they use less than they may."""
    turns = [_list_moves(actions) for _, actions in proposal.work.turns] or [list(rows)]
    tight: list[Row] = []
    for moves in turns:
        for memory in _sum_memory(cluster, moves):
            if memory.huge_pages or memory.shortage or memory.free_after is None:
                continue
            arriving = [row for row in moves if row.changes_node and row.target == memory.node]
            growing = [row for row in arriving if _measure_growth(cluster, row)]
            if sum(_measure_growth(cluster, row) for row in growing) > memory.free_after:
                tight += growing
    if tight:
        nodes = some_of(sorted({row.target for row in tight if row.target}))
        vms = some_of(sorted({row.vm for row in tight}))
        yield f"{nodes} would not have enough memory if {vms} grew to the configured maximum"


def _measure_growth(cluster: Cluster, row: Row) -> int:
    """Return the bytes by which a guest could outgrow what the plan counts for it."""
    vm = cluster.vm(row.vm)
    if vm is None or vm.memory_bytes is None:
        return 0
    return vm.memory_bytes - (needed_bytes(_arriving(vm, row)) or 0)


def _find_peaks(cluster: Cluster, proposal: AnyProposal) -> Iterator[Memory]:
    """Yield the memory of each node that takes guests in, during the turn that fills it most."""
    pools = defaultdict[tuple[str, bool], list[Memory]](list)
    for node, actions in proposal.work.turns:
        for each in _sum_memory(cluster, _list_moves(actions)):
            if each.node != node and (each.added is None or each.added > 0):
                pools[each.node, each.huge_pages].append(replace(each, while_empty=node))
    for key in product((node.name for node in cluster.nodes), (False, True)):
        if turns := pools[key]:
            yield max(turns, key=lambda each: (each.shortage, each.added is None, each.added))


def _mark_misfits(
    cluster: Cluster, rows: Sequence[Row], memory: Sequence[Memory], newcomers: Collection[str]
) -> tuple[Row, ...]:
    """Mark the arrivals for which an overfilled node has no room left when their turn comes."""
    marked = {row.vm: row for row in rows}
    for full in (each for each in memory if each.shortage):
        sizes = {
            row.vm: needed_bytes(_arriving(vm, row)) or 0
            for row in sorted(rows, key=lambda row: row.fate is Fate.NO_ROOM)
            if row.target == full.node and full.while_empty in (None, row.source)
            if row.fate in (*_MIGRATING, Fate.NO_ROOM)
            or (row.fate is Fate.STARTS and row.vm in newcomers)
            if (vm := cluster.vm(row.vm)) and bool(vm.on_huge_pages) is full.huge_pages
        }
        room = max(0, sum(sizes.values()) - full.shortage)
        for name, size in sizes.items():
            if size <= room:
                room -= size
            else:
                why = f"needs {bytes_text(size)}, {bytes_text(room)} left"
                marked[name] = replace(marked[name], fate=Fate.NO_ROOM, why=why)
    return tuple(marked.values())


def _list_side_effects(proposal: AnyProposal, rows: Sequence[Row]) -> Iterator[Remark]:
    """Yield what the rows do not say: edits without effect, and the verdicts' other reasons."""
    for row in rows:
        if row.vm in proposal.context.edits.left_out and row.fate is not Fate.LEFT_OUT:
            yield Remark(f"{row.vm} cannot be left out: it is tied to another VM", Level.HARM)
    for verdict in proposal.migrations.verdicts:
        for reason in verdict.reasons:
            if not any(row.why and row.why in reason and row.vm in reason.split() for row in rows):
                yield Remark(reason, Level.CAUTION)
