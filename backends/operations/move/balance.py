"""Propose the live migrations that even out the load of the nodes."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from backends.aio.threads import run_in_thread
from backends.analysis.moves.balance import balance, find_waiting, is_even, list_candidates
from backends.analysis.moves.capacity import free_memory_bytes
from backends.analysis.moves.estimate import converges_easily
from backends.model import commands
from backends.model.cluster import VM, Cluster
from backends.model.errors import Refused
from backends.model.findings import Report
from backends.model.plan import Action, ActionKind, Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of, some_of
from backends.operations.core.completion import advise, with_report
from backends.operations.core.measurements import estimate_migrations
from backends.operations.core.proposal import Context, Remark
from backends.operations.core.steps import require_vm
from backends.operations.move.proposal import MoveOptions, MoveProposal, propose_moves
from backends.operations.move.targets import list_arrivals, preview_targets, reject_moves

_ROUNDS = 8
"""After this many placements, only moves that the scheduler has accepted are considered."""


async def propose_balance(context: Context) -> MoveProposal | None:
    """Propose live moves without side effects, or return `None` if none is worth its cost. Raises
    `Refused` if it is not known whether the nodes are even."""
    cluster = context.backend.cluster
    if is_even(cluster):
        if unknown := [
            n.name for n in cluster.nodes if n.can_host and free_memory_bytes(n) is None
        ]:
            raise Refused(f"the free memory of {all_of(unknown)} is not known")
        return None
    context = await with_report(context)
    if not (verdicts := await plan_balance(context)):
        return None
    waiting = find_waiting(cluster, {each.vms[0]: each.node for each in verdicts})
    order = Remark(f"The earlier moves make room for {some_of(sorted(waiting))}.")
    options, effects = MoveOptions(waiting=waiting, are_optional=True), [order] if waiting else []
    return await propose_moves(context, "Balance the nodes", verdicts, options, effects)


def why_no_balance(cluster: Cluster) -> str:
    if is_even(cluster):
        return "the nodes are balanced well enough"
    return "the nodes are uneven, but no VM that would help can migrate quickly and stay there"


async def plan_balance(context: Context) -> list[Verdict]:
    """Balance the nodes on paper, and again without each move that turns out to be unsuitable."""
    backend, cluster = context.backend, context.backend.cluster
    report, candidates = context.report or Report(()), list_candidates(cluster)
    checked: set[str | None] = set()
    live: dict[tuple[str, str], Verdict] = {}
    rounds = 0
    while targets := await run_in_thread(balance, cluster, candidates, report.huge_pages):
        sources = {require_vm(cluster, vm).node for vm in targets} - checked
        checked |= sources
        candidates |= await _drop_risky(context, candidates, sources)
        if any(node not in candidates[vm] for vm, node in targets.items()):
            continue
        asked = {vm: node for vm, node in targets.items() if (vm, node) not in live}
        waiting = find_waiting(cluster, targets)
        for vm, found in (await preview_targets(backend, asked)).items():
            verdict = _with_room(found) if vm in waiting else found
            if verdict.kind is advise(context, verdict).kind is VerdictKind.LIVE:
                live[vm, verdict.node] = verdict
            elif verdict.kind is not VerdictKind.REFUSED:
                candidates[vm] = []  # it is tied to others, or to its node
        rejected = [vm for vm, node in targets.items() if (vm, node) not in live]
        if not (rejected := rejected or await _reject_together(context, targets)):
            return [live[move] for move in targets.items()]
        candidates |= {vm: [n for n in candidates[vm] if n != targets[vm]] for vm in rejected}
        if (rounds := rounds + 1) == _ROUNDS:
            candidates = {vm: [n for n in candidates[vm] if (vm, n) in live] for vm in candidates}
    return []


def _with_room(verdict: Verdict) -> Verdict:
    """Return the verdict as it will be once the target has room. The queue judges each move again
    before it begins."""
    if verdict.kind is not VerdictKind.NO_ROOM or len(verdict.actions) > 1:
        return verdict
    return replace(verdict, kind=VerdictKind.LIVE, reasons=())


async def _drop_risky(
    context: Context,
    candidates: Mapping[str, Sequence[str]],
    sources: Collection[str | None],
) -> dict[str, list[str]]:
    """Return the candidates on these nodes, without the migrations that may fail or need
    throttling. A balance is not worth either."""
    vms = [vm for vm in context.backend.cluster.vms if vm.node in sources and vm.id in candidates]
    safe = {vm.id: [n for n in candidates[vm.id] if _would_succeed(context, vm, n)] for vm in vms}
    if trips := [(vm, safe[vm.id][0]) for vm in vms if safe[vm.id]]:
        found = await estimate_migrations(context.backend, context.journal, trips, context.policy)
        safe |= {each.vm: [] for each in found if not converges_easily(each)}
    return safe


def _would_succeed(context: Context, vm: VM, node: str) -> bool:
    action = Action(ActionKind.MIGRATE, vm.id, vm.node, node)
    verdict = Verdict((vm.id,), node, VerdictKind.LIVE, actions=(action,))
    return advise(context, verdict).kind is VerdictKind.LIVE


async def _reject_together(context: Context, targets: Mapping[str, str]) -> list[str]:
    """Return the VMs whose moves have side effects only in combination with the others."""

    def why_not(actions: Sequence[Action]) -> str | None:
        others = (
            a
            for a in actions
            if (a.kind, a.target) != (ActionKind.MIGRATE, targets.get(a.resource))
        )
        return next(map(str, others), None)

    actions = await context.backend.simulate([commands.moves(targets)])
    if list_arrivals(actions) == targets and why_not(actions) is None:
        return []
    return [*await reject_moves(context.backend, targets, why_not)]
