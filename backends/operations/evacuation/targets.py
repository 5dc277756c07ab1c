"""Choose the node to which each VM of an evacuation migrates."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct, field

from backends.aio.threads import run_in_thread
from backends.analysis.moves.capacity import free_memory_bytes
from backends.analysis.moves.placement import Demand, Placement, group_vms, place
from backends.analysis.moves.verdict import refusal
from backends.backend import Backend
from backends.doctor.advice import adjust_verdict, failures
from backends.model import commands
from backends.model.cluster import Cluster
from backends.model.findings import Report
from backends.model.overview import PlanEdits
from backends.model.plan import Action, ActionKind, Verdict, VerdictKind
from backends.model.replace import replace
from backends.operations.core.steps import require_vm
from backends.operations.evacuation.rules import on_node
from backends.operations.move.targets import list_arrivals, reject_moves

_ROUNDS = 5
"""After the scheduler has rejected this many placements, only its own targets are used."""
_BY_STANDBY, _LIVE, _CHOSEN = range(3)
"""Priorities. The operator's choice gets its room first."""

_Verdicts = Mapping[str, Mapping[str, Verdict]]


class Targets(Struct, frozen=True):
    live: Mapping[str, str]
    """The target of each live move, including those that overfill it."""
    misfits: frozenset[str] = frozenset()
    refused: Mapping[str, str] = field(default_factory=dict)
    """Why VMs cannot go where the operator has sent them."""


class TargetChooser(Struct, frozen=True):
    """`standby`: what the scheduler would do if the node were put into standby."""

    backend: Backend
    cluster: Cluster
    node: str
    standby: Sequence[Action]
    report: Report
    edits: PlanEdits

    async def choose(self, wished: Mapping[str, str]) -> Targets:
        """Choose the wished targets, or else the scheduler's. Other nodes are asked about only for
        VMs that cannot migrate there, or if not all fit."""
        planned = {**{each.resource: each.target for each in self.standby}, **wished}
        first = {
            vm.id: target
            for vm in on_node(self.cluster, self.node)
            if vm.live_migration.possible is not False and vm.id not in self.edits.left_out
            if (target := planned.get(vm.id)) is not None
        }
        preferred = await self._keep_live(first)
        asked = [vm for vm in first if vm not in preferred or self.edits.targets]
        verdicts = await self._preview(asked)
        demands = [*self._list_demands([*first], preferred, verdicts)]
        if (await self._place(demands)).misfits:
            verdicts |= await self._preview([vm for vm in first if vm not in asked])
            demands = [*self._list_demands([*first], preferred, verdicts)]
        targets = await self._agree(demands, preferred)
        refused = {
            vm: _describe_refusal(node, verdicts[vm].get(node))
            for vm, node in self.edits.targets.items()
            if vm in first and targets.live.get(vm) != node
        }
        order = sorted(first, key=targets.misfits.__contains__)
        live = {vm: targets.live[vm] for vm in order if vm in targets.live}
        return Targets(live, targets.misfits, refused)

    async def _keep_live(self, targets: Mapping[str, str]) -> dict[str, str]:
        """Return those of these moves that would be live, and are not expected to fail."""
        allowed = {vm: to for vm, to in targets.items() if not refusal(self.cluster, (vm,), to)}
        actions = await self.backend.simulate([commands.moves(allowed)]) if allowed else ()
        arrivals = list_arrivals([each for each in actions if not failures(self.report, each)])
        return {vm: to for vm, to in allowed.items() if arrivals.get(vm) == to}

    async def _preview(self, vms: Sequence[str]) -> dict[str, dict[str, Verdict]]:
        """Return the verdicts for the operator's targets and the nodes with free memory. They leave
        out moves back, since no VM can return to a node in standby."""
        roomy = (
            n.name for n in self.cluster.nodes if free_memory_bytes(n) or n.free_huge_pages_bytes
        )
        nodes = [*dict.fromkeys((*roomy, *self.edits.targets.values()))]
        found = await self.backend.preview_separately(vms, nodes) if vms else {}

        def adjust(verdict: Verdict) -> Verdict:
            left = {each.resource for each in verdict.actions if each.source == self.node}
            away = (a for a in verdict.actions if a.target != self.node or a.resource not in left)
            return adjust_verdict(self.cluster, replace(verdict, actions=tuple(away)), self.report)

        return {vm: {node: adjust(each) for node, each in found[vm].items()} for vm in found}

    def _list_demands(
        self, vms: Sequence[str], preferred: Mapping[str, str], verdicts: _Verdicts
    ) -> Iterator[Demand]:
        """Yield a demand for each VM, or one for several if a move takes others along."""
        allowed = {vm: {preferred[vm]} if vm in preferred else set() for vm in vms}
        ties = [{vm} for vm in vms]
        for verdict in (each for by_node in verdicts.values() for each in by_node.values()):
            moved = {each.resource for each in verdict.actions}
            if moved <= allowed.keys() and _only_migrates(verdict):
                for vm in moved:
                    allowed[vm].add(verdict.node)
                if len({preferred.get(vm) for vm in moved} - {None}) < 2:
                    ties.append(moved)
        for names in group_vms(ties):
            chosen = [{self.edits.targets[vm]} for vm in names if vm in self.edits.targets]
            nodes = set.intersection(*(allowed[vm] for vm in names), *chosen)
            yield Demand(
                tuple(require_vm(self.cluster, vm) for vm in names),
                tuple(sorted(nodes)),
                preferred.get(names[0]),
                _CHOSEN if chosen else _LIVE,
            )

    async def _place(self, demands: Sequence[Demand]) -> Placement:
        """Place these VMs, and leave room for those that only the standby moves."""
        demands = [each for each in demands if each.nodes]
        decided = {vm.id for each in demands for vm in each.vms} | self.edits.left_out
        targets = {each.resource: each.target for each in self.standby}
        rest = (
            Demand((vm,), (target,), target, _BY_STANDBY)
            for vm in on_node(self.cluster, self.node)
            if vm.id not in decided and (target := targets.get(vm.id)) is not None
        )
        return await run_in_thread(place, self.cluster, [*demands, *rest], self.report.huge_pages)

    async def _agree(self, demands: Sequence[Demand], preferred: Mapping[str, str]) -> Targets:
        """Place the VMs again without the targets that the scheduler rejects in combination."""
        for _ in range(_ROUNDS):
            targets = await self._assign(demands)
            if targets.live.items() <= preferred.items():
                return targets
            actions = await self.backend.simulate([commands.moves(targets.live)])
            if not (rejected := targets.live.items() - list_arrivals(actions).items()):
                return targets
            demands = [_without(each, rejected) for each in demands]
        others = {(vm.id, node) for each in demands for vm in each.vms for node in each.nodes}
        return await self._assign([_without(e, others - {*preferred.items()}) for e in demands])

    async def _assign(self, demands: Sequence[Demand]) -> Targets:
        """Give a target to each VM. Ordinary memory can be overcommitted, but huge pages cannot."""
        placement, pages = await self._place(demands), self.report.huge_pages
        misfits = {vm: to for vm, to in placement.misfits.items() if vm not in pages.needs}
        nodes = {**placement.targets, **misfits}
        movable = (vm.id for each in demands if each.nodes for vm in each.vms)
        live = {vm: node for vm in movable if (node := nodes.get(vm))}
        if misfits != placement.misfits:
            for vm in await reject_moves(self.backend, live, self._why_short_of_pages):
                del live[vm]
        return Targets(live, frozenset(misfits))

    def _why_short_of_pages(self, actions: Sequence[Action]) -> str | None:
        arrivals = {a.resource: a.target for a in actions if a.target and a.target != a.source}
        shortages = (
            self.report.huge_pages.describe_shortage(*e, arrivals) for e in arrivals.items()
        )
        return next(filter(None, shortages), None)


def _only_migrates(verdict: Verdict) -> bool:
    """Return whether VMs migrate live to the verdict's node, and nothing else happens."""
    return (
        verdict.kind is not VerdictKind.REFUSED
        and not (verdict.reboots or verdict.expected_failures)
        and all((a.kind, a.target) == (ActionKind.MIGRATE, verdict.node) for a in verdict.actions)
    )


def _without(demand: Demand, moves: set[tuple[str, str]]) -> Demand:
    nodes = (node for node in demand.nodes if moves.isdisjoint((vm.id, node) for vm in demand.vms))
    return replace(demand, nodes=tuple(nodes))


def _describe_refusal(node: str, verdict: Verdict | None) -> str:
    if verdict is None:
        return f"the scheduler gave no result for {node}"
    return "; ".join(verdict.reasons) or f"{node} cannot take it together with the other VMs"
