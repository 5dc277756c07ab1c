"""Proposes a few live migrations that even the load of the nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.analysis.moves.balance import cpu_percents_after, proposals
from backends.analysis.moves.queue import Move
from backends.model.cluster import Cluster
from backends.model.plan import VerdictKind
from backends.model.replace import replace
from backends.model.text import change_text
from backends.operations.core.completion import advise, with_report
from backends.operations.core.proposal import Context
from backends.operations.move.proposal import MoveProposal, propose_moves


async def propose_balance(context: Context) -> MoveProposal | None:
    """Only moves with the verdict LIVE. `None` if none is worth it."""
    cluster = context.backend.cluster
    candidates = proposals(cluster)
    if not candidates:
        return None
    context = await with_report(context)
    nodes = list(dict.fromkeys(move.node for move in candidates))
    previews = await context.backend.preview_separately([move.vm for move in candidates], nodes)
    live = {
        move: verdict
        for move in candidates
        if advise(context, verdict := previews[move.vm][move.node]).kind is VerdictKind.LIVE
    }
    if not live:
        return None
    proposal = await propose_moves(context, "Balance the nodes", [*live.values()])
    return replace(proposal, forecast=(*_loads(cluster, [*live]), *proposal.forecast))


def _loads(cluster: Cluster, moves: Sequence[Move]) -> Iterator[str]:
    """The memory and CPU load of each node that a VM leaves or moves to, before and after. If the
    size of one of its VMs is not known, neither is the memory afterwards."""
    cpus = cpu_percents_after(cluster, moves)
    moving = [(vm, move.node) for move in moves if (vm := cluster.vm(move.vm)) is not None]
    for node in cluster.nodes:
        here = [vm for vm, to in moving if node.name in (vm.node, to)]
        if not here:
            continue
        used, after = node.memory_used_bytes, None
        if used is not None and all(vm.memory_bytes is not None for vm in here):
            signed = ((vm.memory_bytes or 0) * (1 if vm.node != node.name else -1) for vm in here)
            after = used + sum(signed)
        memory = change_text(used, after, node.memory_bytes)
        cpu = ""
        if node.cpu_percent is not None and node.name in cpus:
            cpu = f"  cpu {node.cpu_percent:.0f}→{cpus[node.name]:.0f}%"
        yield f"{node.name}: {memory}{cpu}"
