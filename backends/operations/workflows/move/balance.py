"""Propose the live migrations that even out the load of the nodes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.aio.threads import run_in_thread
from backends.analysis.moves.balance import balance, find_waiting, is_even, list_candidates
from backends.analysis.moves.capacity import free_memory_bytes
from backends.analysis.moves.estimate import converges_easily
from backends.analysis.moves.imbalance import NoBalance, explain_imbalance, explain_verdict
from backends.model.cluster import VM
from backends.model.errors import Refused
from backends.model.findings import Report
from backends.model.plan import Action, ActionKind, Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of, some_of
from backends.operations.checks.measurements import estimate_migrations
from backends.operations.planning.completion import advise, with_report
from backends.operations.planning.proposal import Context, Remark
from backends.operations.states import require_vm
from backends.operations.workflows.move.planner import (
    Goal,
    IsAllowed,
    MovePlanner,
    Targets,
)
from backends.operations.workflows.move.proposal import MoveOptions, MoveProposal, propose_moves


async def propose_balance(context: Context) -> MoveProposal | NoBalance:
    """Propose live moves without side effects, or say why there are none. Raises `Refused` if it is
    not known whether the nodes are even."""
    cluster = context.backend.cluster
    if is_even(cluster):
        hosts = [node for node in cluster.nodes if node.can_host]
        unknown = [node.name for node in hosts if free_memory_bytes(node) is None]
        if unknown:
            raise Refused(f"the free memory of {all_of(unknown)} is unknown")
        return NoBalance("the nodes are already well balanced")
    context = await with_report(context)
    verdicts, obstacles = await plan_balance(context)
    if not verdicts:
        return explain_imbalance(cluster, obstacles)
    waiting = find_waiting(cluster, {each.vms[0]: each.node for each in verdicts})
    order = Remark(f"The earlier moves make room for {some_of(sorted(waiting))}.")
    options = MoveOptions(waiting=waiting, are_optional=True)
    effects = [order] if waiting else []
    return await propose_moves(context, "Balance the nodes", verdicts, options, effects)


async def plan_balance(context: Context) -> tuple[list[Verdict], dict[str, NoBalance]]:
    """Return the moves that balance the nodes, in the order in which to send them, and why other
    VMs cannot move."""
    planner = MovePlanner(context.backend)
    goal = _EvenLoad(context, planner)
    moves = await planner.plan(goal)
    # Where one move makes room for another, that decides the order, and not the size.
    has_to_wait = find_waiting(context.backend.cluster, moves.targets)
    verdicts = await goal.preview(goal.placed if has_to_wait else moves.targets)
    obstacles = {vm: NoBalance(f"{vm} stays, because {why}") for vm, why in moves.rejected.items()}
    return [*verdicts.values()], obstacles | goal.obstacles


class _EvenLoad(Goal):
    """Evens out the nodes with moves that are quick, last, and affect nothing else."""

    def __init__(self, context: Context, planner: MovePlanner) -> None:
        self._context = context
        self._cluster = context.backend.cluster
        self._planner = planner
        self._candidates = list_candidates(self._cluster)
        self._measured: set[str | None] = set()
        """The nodes whose VMs have been checked for risky migrations."""
        self.placed: Targets = {}
        """The last placement, in an order in which its moves fit."""
        self.obstacles: dict[str, NoBalance] = {}

    async def place(self, is_allowed: IsAllowed) -> Targets:
        """Choose the targets that even out the nodes, without risky migrations."""
        pages = (self._context.report or Report(())).huge_pages
        while True:
            allowed = {
                vm: [node for node in nodes if is_allowed(vm, node)]
                for vm, nodes in self._candidates.items()
            }
            self.placed = await run_in_thread(balance, self._cluster, allowed, pages)
            # Measuring takes time, so it is done only on the nodes that VMs are to leave.
            await self._drop_risky({require_vm(self._cluster, vm).node for vm in self.placed})
            if all(node in self._candidates[vm] for vm, node in self.placed.items()):
                return self.placed

    async def preview(self, targets: Targets) -> dict[str, Verdict]:
        """Simulate each move, and return its verdict as it will be once the earlier moves have
        freed memory."""
        waiting = find_waiting(self._cluster, targets)
        found = await self._planner.preview(targets)
        for vm in targets:
            if len(found[vm].vms) > 1:  # Tied VMs stay, even if all of them have one target.
                found |= await self._planner.preview({vm: targets[vm]})
        return {vm: _with_room(each) if vm in waiting else each for vm, each in found.items()}

    async def reject_each(self, targets: Targets) -> Mapping[str, str]:
        """Return the VMs whose moves would be more than a plain live migration, and why."""
        rejected = {}
        for vm, verdict in (await self.preview(targets)).items():
            advised = advise(self._context, verdict)
            if advised.kind is VerdictKind.LIVE:
                continue
            self.obstacles[vm] = explain_verdict(self._cluster, advised)
            rejected[vm] = self.obstacles[vm].why
            if verdict.kind is not VerdictKind.REFUSED:
                self._candidates[vm] = []  # It is tied to others, or to its node.
        return rejected

    def why_not_together(self, targets: Targets, actions: Sequence[Action]) -> str | None:
        """Name the first action that is not one of the planned migrations."""
        for action in actions:
            if (action.kind, action.target) != (ActionKind.MIGRATE, targets.get(action.resource)):
                return f"Pacemaker would also {action}"
        return None

    async def _drop_risky(self, sources: set[str | None]) -> None:
        """Remove from the candidates the migrations off these nodes that may fail or need
        throttling, and note why."""
        context, unmeasured = self._context, sources - self._measured
        self._measured |= sources
        trips = []
        for vm in self._cluster.vms:
            if vm.node not in unmeasured or not self._candidates.get(vm.id):
                continue
            verdicts = [_judge_migration(context, vm, node) for node in self._candidates[vm.id]]
            safe = [each.node for each in verdicts if each.kind is VerdictKind.LIVE]
            self._candidates[vm.id] = safe
            if failing := [each for each in verdicts if each.node not in safe]:
                self.obstacles[vm.id] = explain_verdict(self._cluster, failing[0])
            if safe:
                trips.append((vm, safe[0]))
        if not trips:
            return
        found = await estimate_migrations(context.backend, context.journal, trips, context.policy)
        for estimate in found:
            if not converges_easily(estimate):
                self._candidates[estimate.vm] = []
                self.obstacles[estimate.vm] = NoBalance(
                    f"{estimate.vm} may be too busy to migrate without throttling",
                    "try again when it is idle, or move it with `vmferry migrate`",
                )


def _with_room(verdict: Verdict) -> Verdict:
    """Turn the verdict "no room" on a plain migration into "live", for a move whose target gets
    free memory from earlier moves."""
    if verdict.kind is not VerdictKind.NO_ROOM or len(verdict.actions) > 1:
        return verdict
    return replace(verdict, kind=VerdictKind.LIVE, reasons=(), shortages=())


def _judge_migration(context: Context, vm: VM, node: str) -> Verdict:
    """Return the doctor's verdict on a migration, without asking the scheduler."""
    action = Action(ActionKind.MIGRATE, vm.id, vm.node, node)
    return advise(context, Verdict((vm.id,), node, VerdictKind.LIVE, actions=(action,)))
