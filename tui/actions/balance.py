"""Evens the load of the nodes with a few live migrations."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

from backends.analysis.moves.balance import cpu_percents_after, proposals
from backends.analysis.moves.batches import move_commands
from backends.analysis.moves.queue import Move
from backends.audit.impact import audit_moves
from backends.model.audit import AuditChange, PlannedMoves
from backends.model.cluster import Cluster
from backends.model.plan import Verdict, VerdictKind
from backends.model.text import change_text
from tui.action import ActionSpec, Scope
from tui.actions.summary import risks_and_commands
from tui.dialogs.content import (
    MEANINGS,
    Answer,
    Confirmation,
    Line,
    heading,
    plain,
    point,
    refused,
    warning,
)
from tui.session.audit import AuditService
from tui.session.doctor import DoctorService
from tui.session.queue import QueueService
from tui.session.runner import ActionRunner
from widgets.base.marks import Tone
from widgets.base.selection import Selection


def balance_dialog(
    cluster: Cluster,
    proposed: Sequence[Move],
    verdicts: Mapping[str, Verdict],
    then: Callable[[Sequence[Move]], None],
    losses: AuditChange | None = None,
) -> Confirmation:
    """The dialog for moves that even the nodes. Only those with the verdict LIVE are made."""
    if not proposed:
        return Confirmation((plain("The nodes are balanced: no move is worth it."),))
    live = [move for move in proposed if verdicts[move.vm].kind is VerdictKind.LIVE]
    left_out = [move for move in proposed if move not in live]
    lines = [
        plain("Each move spreads memory and CPU more evenly, once the moves above it are done."),
        heading("What the scheduler predicts"),
    ]
    for move in proposed:
        verdict = verdicts[move.vm]
        glyph, tone, _ = MEANINGS[verdict.kind]
        why = f": {verdict.reasons[0]}" if verdict.reasons else ""
        lines.append(point(f"{move.vm} → {move.node}  {verdict.kind.value}{why}", tone, glyph))
    if left_out:
        lines += [plain(""), plain("Only LIVE moves are made.", Tone.MUTED)]
    if live:
        lines += [heading("Memory and CPU, before and after"), *_evened(cluster, live)]
    if losses is not None:
        lines += map(warning, losses.warnings)
        lines += (point(text, Tone.OK, "✔") for text in losses.improvements)
    lines += risks_and_commands(cluster, live)
    return Confirmation(
        tuple(lines), enter=Answer("Move them", lambda: then(live)) if live else None
    )


def _evened(cluster: Cluster, moves: Sequence[Move]) -> Iterator[Line]:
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
        yield point(f"{node.name}: {memory}{cpu}", Tone.MUTED, "·")


BALANCE = ActionSpec(
    "balance",
    "Balance",
    "Propose a few live moves that spread the load more evenly",
    Scope.CLUSTER,
    key="B",
    listed="Balance the nodes",
    help="Propose a few live moves",
)


class BalanceAction:
    """Proposes moves that even the nodes. Only those with the verdict LIVE are made."""

    def __init__(
        self,
        runner: ActionRunner,
        *,
        doctor: DoctorService,
        audits: AuditService,
        queue: QueueService,
    ) -> None:
        self._runner = runner
        self._doctor = doctor
        self._audits = audits
        self._queue = queue

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return True

    def objection(self, chosen: Selection) -> str | None:
        return self._queue.objection()

    def begin(self, chosen: Selection) -> None:
        async def make(_variant: int) -> Confirmation:
            if reason := self.objection(chosen):
                return refused(reason)
            cluster = self._runner.backend.cluster
            proposed = proposals(cluster)
            nodes = list(dict.fromkeys(move.node for move in proposed))
            vms = [move.vm for move in proposed]
            found = await self._runner.backend.preview_separately(vms, nodes)
            verdicts = {
                move.vm: self._doctor.adjust(found[move.vm][move.node]) for move in proposed
            }
            live = {vm: each.node for vm, each in verdicts.items() if each.kind is VerdictKind.LIVE}
            planned = PlannedMoves(live, move_commands(cluster, live))
            losses = await audit_moves(self._runner.backend, planned, self._audits.audit)
            return balance_dialog(cluster, proposed, verdicts, self._queue.enqueue, losses)

        self._runner.propose("Balance the nodes", make)
