"""Move VMs back to the nodes where they were, in an order that fits into their memory."""

from __future__ import annotations

import shlex
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import partial

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.moves.memory import MEASURED_WITHIN_S, Wave, order_that_fits
from backends.analysis.moves.outcome import is_wanted_elsewhere
from backends.analysis.moves.queue import Move
from backends.backend import Backend
from backends.doctor.advice import adjust_verdict
from backends.model import findings as doctor
from backends.model.errors import WorkflowFailed
from backends.model.plan import Verdict, VerdictKind
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.states import require_vm
from backends.operations.workflows.move.planner import FixedTargets, MovePlanner, why_harmful
from backends.operations.workflows.reboot.examination import let_time_pass
from backends.operations.workflows.reboot.plan import find_vms_away


class ReturnOfVMs(Struct, frozen=True):
    """The return of the VMs to their nodes at the end of a turn."""

    backend: Backend
    homes: Mapping[str, str]
    """The node to which each VM returns."""
    restarted: Collection[str]
    """The VMs whose restart the operator has confirmed."""
    findings: doctor.Report
    move: Callable[[Sequence[Move]], Awaitable[None]]
    """Carries moves out."""

    async def run(self, report: ProgressCallback) -> None:
        """Move the VMs back to their original nodes. A VM stays away if Pacemaker would only move
        it away again, or if a colleague has moved it. Raises `WorkflowFailed` if any other cannot
        return."""
        for _ in range(2 * len(self.homes) + 1):
            cluster = self.backend.cluster
            away = find_vms_away(cluster, self.homes)
            placed = {
                vm
                for vm, home in away.items()
                if is_wanted_elsewhere(require_vm(cluster, vm), home)
            }
            verdicts = await self._judge_moves({vm: away[vm] for vm in away if vm not in placed})
            # Those without side effects go first: after them, the others may have none either.
            verdicts.sort(key=lambda verdict: verdict.kind.rank)
            going = [verdict for verdict in verdicts if verdict.returns_to is None]
            if not going:
                reasons = {vm: f"somebody has set cli-prefer-{vm}" for vm in sorted(placed)}
                for each in verdicts:
                    reasons[each.vms[0]] = f"Pacemaker would move it to {each.returns_to} again"
                for vm, why in reasons.items():
                    text = f"{vm} does not return to {away[vm]}: {why}"
                    report(Progress("", Stage.MOVING, text, is_note=True))
                return
            for wave in await self._order_waves(going):
                if not await self._move_wave(wave):
                    break
        names = ", ".join(find_vms_away(self.backend.cluster, self.homes))
        raise WorkflowFailed(f"whenever one VM returns, Pacemaker moves another away: {names}")

    async def _order_waves(self, verdicts: Sequence[Verdict]) -> list[Wave]:
        """Order the moves so that each finds enough memory, if need be by way of a third node.
        Raises `WorkflowFailed` if there is no such order."""
        targets = {verdict.vms[0]: verdict.node for verdict in verdicts}
        order = await run_in_thread(partial(order_that_fits, self.backend.cluster, targets))
        if order is None:
            await let_time_pass(self.backend, MEASURED_WITHIN_S)
            detours = await self._find_detours(list(targets))
            search = partial(order_that_fits, self.backend.cluster, targets, detours)
            order = await run_in_thread(search)
        if order is None:
            names = ", ".join(f"{vm} to {node}" for vm, node in targets.items())
            raise WorkflowFailed(
                f"there is too little free memory to move {names} back",
                fix="make room, or move them by hand with `vmferry migrate`",
            )
        return order

    async def _find_detours(self, vms: Sequence[str]) -> dict[str, list[str]]:
        """Return the nodes to which each VM could migrate live without side effects, if they had
        room."""
        cluster = self.backend.cluster
        found = await self.backend.preview_separately(vms, [node.name for node in cluster.nodes])
        detours = {}
        for vm, verdicts in found.items():
            if nodes := [
                n for n, each in verdicts.items() if _is_plain_migration(self._apply_findings(each))
            ]:
                detours[vm] = [*nodes, *require_vm(cluster, vm).nodes]
        return detours

    async def _move_wave(self, wave: Wave) -> bool:
        """Make those of these moves that are plain live migrations, or else the first move alone.
        Return whether all were plain, so that the planned order of the later moves is still
        valid."""
        verdicts = await self._judge_moves(wave)
        if any(verdict.kind is VerdictKind.NO_ROOM for verdict in verdicts):
            await let_time_pass(self.backend, MEASURED_WITHIN_S)
            verdicts = await self._judge_moves(wave)
        live = {each.vms[0]: each.node for each in verdicts if each.kind is VerdictKind.LIVE}
        goal = FixedTargets(live, partial(why_harmful, self.backend.cluster))
        targets = (await MovePlanner(self.backend).plan(goal)).targets
        if targets:
            await self.move([Move(vm, node, VerdictKind.LIVE) for vm, node in targets.items()])
            return targets == wave
        first = verdicts[0]
        self._require_confirmed(first)
        await self.move([Move(first.vms[0], first.node, first.kind, first.reboots)])
        return False

    def _require_confirmed(self, verdict: Verdict) -> None:
        """Raise `WorkflowFailed` if the move cannot succeed, or restarts a guest without
        consent."""
        impossible = verdict.kind in (VerdictKind.NO_ROOM, VerdictKind.REFUSED)
        blocked = {*verdict.expected_failures} - {*verdict.reboots}
        if impossible or blocked or {*verdict.reboots} - {*self.restarted}:
            vm, why = verdict.vms[0], "; ".join(verdict.reasons) or verdict.kind.value
            by_hand = shlex.join(("vmferry", "migrate", vm, verdict.node))
            raise WorkflowFailed(
                f"{vm} cannot return to {self.homes[vm]}: {why}",
                fix=f"fix that, or move it by hand: `{by_hand}`",
            )

    async def _judge_moves(self, targets: Mapping[str, str]) -> list[Verdict]:
        """Simulate each of these moves by itself, and return the verdicts with the doctor's
        findings."""
        verdicts = await MovePlanner(self.backend).preview(targets)
        return [*map(self._apply_findings, verdicts.values())]

    def _apply_findings(self, verdict: Verdict) -> Verdict:
        """Return the verdict with the failures that the doctor expects."""
        return adjust_verdict(self.backend.cluster, verdict, self.findings)


def _is_plain_migration(verdict: Verdict) -> bool:
    """Return whether the VM migrates live, and nothing else happens."""
    return verdict.kind.is_live and len(verdict.actions) == 1 and not verdict.expected_failures
