"""Plan the live moves that bring VMs back to their former nodes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.constraints import deliberate_bans
from backends.analysis.moves.placement import Demand, group_vms, place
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
    """The moves of the VMs that go back, the largest first."""
    staying: dict[str, str]
    """Why each of the others stays."""
    has_faults: bool
    """Whether a VM is kept away by more than its configuration or a lack of memory."""


async def plan_returns(context: Context, homes: Targets) -> Returns:
    """Choose the VMs that can migrate live to their former nodes, fit there together, and would
    stay there. Say why the others do not return."""
    planner = MovePlanner(context.backend)
    verdicts = await planner.preview(homes)
    staying, edited, candidates = {}, {}, {}
    for vm, verdict in verdicts.items():
        if why := _why_unsuitable(context, verdict):
            staying[vm] = why
        elif vm in context.edits.left_out or vm in context.edits.targets:
            edited[vm] = verdict  # It needs no room at home. The proposal applies the edit.
        else:
            candidates[vm] = verdict
    moves = await planner.plan(_Return(context, candidates))
    for vm in candidates:
        if vm not in moves.targets:
            staying[vm] = moves.rejected.get(vm, f"{homes[vm]} has no memory left for it")
    returning = {vm: verdicts[vm] for vm in moves.targets}
    has_faults = any(_is_kept_by_fault(context, each) for each in verdicts.values())
    return Returns(returning | edited, staying, has_faults)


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
        for names in group_vms(map(self._list_arriving, homes)):
            home = next(homes[vm] for vm in names if vm in homes)
            demands.append(Demand(tuple(require_vm(self._cluster, vm) for vm in names), (home,)))
        placement = await run_in_thread(place, self._cluster, demands, self._pages)
        return {vm: home for vm, home in homes.items() if placement.targets.get(vm) == home}

    def why_not_together(self, targets: Targets, actions: Sequence[Action]) -> str | None:
        """Name the guests that these moves would stop, if any."""
        return why_harmful(self._cluster, actions)

    def _list_arriving(self, vm: str) -> list[str]:
        """Return this VM, and the VMs that Pacemaker would move to the same node with it."""
        verdict = self._verdicts[vm]
        arriving = (each.resource for each in verdict.actions if each.target == verdict.node)
        return [name for name in arriving if self._cluster.vm(name)]


def _why_unsuitable(context: Context, verdict: Verdict) -> str | None:
    """Return why a VM should not go back to its former node: the move is not live, or Pacemaker
    would move it away again."""
    advised = advise(context, verdict)
    is_live = verdict.kind.is_live and advised.kind is verdict.kind
    if is_live and not verdict.reboots and not verdict.returns_to:
        return None
    return "; ".join(advised.reasons) or "it cannot migrate live"


def _is_kept_by_fault(context: Context, verdict: Verdict) -> bool:
    """Return whether a fault prevents this move, rather than the VM's own configuration."""
    vm = require_vm(context.backend.cluster, verdict.vms[0])
    if verdict.node in deliberate_bans(vm) or vm.live_migration.possible is False:
        return False
    advised = advise(context, verdict)
    return advised.kind is VerdictKind.REFUSED or bool(advised.expected_failures)
