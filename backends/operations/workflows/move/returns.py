"""Plan the moves that bring VMs back to their former nodes, for failback and rolling reboot."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.moves.capacity import Capacity
from backends.analysis.moves.footprint import on_arrival
from backends.analysis.moves.homes import Homes, Stay, find_held, find_vms_away, lack_of_memory
from backends.analysis.moves.placement import Demand, place
from backends.analysis.moves.ties import group_vms
from backends.model.cluster import Cluster
from backends.model.findings import Report
from backends.model.plan import Action, Verdict, VerdictKind
from backends.operations.planning.completion import advise
from backends.operations.planning.proposal import Context
from backends.operations.states import require_vm
from backends.operations.workflows.move.planner import (
    Goal,
    IsAllowed,
    MovePlanner,
    Targets,
    why_harmful,
)


class Returns(Struct, frozen=True):
    """Which VMs go back to their former nodes, and which stay."""

    verdicts: dict[str, Verdict]
    """The moves of the VMs that go back: the largest first, and restarts last. VMs that can only
    move together share a verdict."""
    staying: dict[str, Stay]

    @property
    def moves(self) -> list[Verdict]:
        """Return each of the verdicts once."""
        return [*{each.vms: each for each in self.verdicts.values()}.values()]


async def plan_returns(context: Context, homes: Homes, restarted: Collection[str] = ()) -> Returns:
    """Choose the VMs that can migrate live to their former nodes, fit there together, and would
    stay there. Say why the others do not return. `restarted`: the VMs whose restart the operator
    has confirmed."""
    cluster = context.backend.cluster
    away = find_vms_away(cluster, homes)
    staying = find_held(cluster, away)
    planner = MovePlanner(context.backend)
    verdicts = await planner.preview({vm: home for vm, home in away.items() if vm not in staying})
    edited, live, restarts = {}, {}, {}
    for vm, verdict in verdicts.items():
        advised = advise(context, verdict)
        if stay := _find_obstacle(context, verdict, advised, restarted):
            staying[vm] = stay
        elif vm in context.edits.left_out or vm in context.edits.targets:
            edited[vm] = verdict  # It needs no room at home. The proposal applies the edit.
        elif advised.reboots:
            restarts[vm] = advised
        else:
            live[vm] = verdict

    moves = await planner.plan(_Return(context, live))
    returning = {vm: live[vm] for vm in moves.targets}
    returning |= _select_fitting(context, restarts, beside=moves.targets)
    for vm in (*live, *restarts):
        if vm in moves.rejected:
            staying[vm] = Stay(away[vm], moves.rejected[vm])
        elif vm not in returning:
            staying[vm] = lack_of_memory(away[vm])
    return Returns(returning | edited, staying)


def _select_fitting(
    context: Context, restarts: Mapping[str, Verdict], beside: Targets
) -> dict[str, Verdict]:
    """Return those of these restarts whose guests fit beside the ones that migrate live."""
    cluster = context.backend.cluster
    capacity = Capacity(cluster, (context.report or Report(())).huge_pages)
    for vm, home in beside.items():
        capacity.take([require_vm(cluster, vm)], home)
    counted, fitting = {*beside}, {}
    for vm, verdict in restarts.items():
        names = [name for name in _list_arriving(cluster, verdict) if name not in counted]
        guests = [
            on_arrival(require_vm(cluster, name), is_live=name not in verdict.reboots)
            for name in names
        ]
        if capacity.fits(guests, verdict.node):
            capacity.take(guests, verdict.node)
            counted.update(names)
            fitting[vm] = verdict
    return fitting


class _Return(Goal):
    """Brings as many VMs home as fit, and stops no guest."""

    def __init__(self, context: Context, verdicts: Mapping[str, Verdict]) -> None:
        self._cluster = context.backend.cluster
        self._pages = (context.report or Report(())).huge_pages
        self._verdicts = verdicts

    async def place(self, is_allowed: IsAllowed) -> Targets:
        """Return the former node of each VM that fits into its memory, counting the VMs that would
        move along."""
        homes = {vm: each.node for vm, each in self._verdicts.items() if is_allowed(vm, each.node)}
        demands = []
        for names in group_vms(_list_arriving(self._cluster, self._verdicts[vm]) for vm in homes):
            home = next(homes[vm] for vm in names if vm in homes)
            demands.append(Demand(tuple(require_vm(self._cluster, vm) for vm in names), (home,)))
        placement = await run_in_thread(place, self._cluster, demands, self._pages)
        return {vm: home for vm, home in homes.items() if placement.targets.get(vm) == home}

    def why_not_together(self, targets: Targets, actions: Sequence[Action]) -> str | None:
        """Name the guests that these moves would stop, if any."""
        return why_harmful(self._cluster, actions)


def _list_arriving(cluster: Cluster, verdict: Verdict) -> list[str]:
    """Return the VM of this move, and the VMs that Pacemaker would take to its node with it."""
    arriving = (each.resource for each in verdict.actions if each.target == verdict.node)
    return [*dict.fromkeys(name for name in arriving if cluster.vm(name))]


def _find_obstacle(
    context: Context, verdict: Verdict, advised: Verdict, restarted: Collection[str]
) -> Stay | None:
    """Return why a VM should not go back to its former node: the move would fail or restart a guest
    without consent, or Pacemaker would move it away again. `advised`: the verdict with the doctor's
    findings."""
    may_fail = advised.kind is VerdictKind.REFUSED or bool(advised.expected_failures)
    is_blocked = {*advised.expected_failures} - {*advised.reboots}
    is_possible = advised.kind is not VerdictKind.REFUSED and not is_blocked
    if is_possible and {*advised.reboots} <= {*restarted} and not verdict.returns_to:
        return None
    vms = (require_vm(context.backend.cluster, name) for name in verdict.vms)
    is_fault = may_fail and all(vm.live_migration.possible is not False for vm in vms)
    return Stay(verdict.node, "; ".join(advised.reasons) or "it cannot migrate live", is_fault)
