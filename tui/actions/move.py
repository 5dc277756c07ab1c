"""Moves VMs to another node: verdicts during the drag, the plan to confirm, and the move."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import aclosing
from functools import partial
from typing import Protocol

from msgspec import Struct

from backends.analysis.constraints import deliberate_removed_by_move
from backends.analysis.moves.balance import best_target
from backends.analysis.moves.queue import confirmed
from backends.analysis.moves.verdict import deciding_state, make_plan
from backends.audit.impact import audit_plan
from backends.doctor.advice import adjust_plan
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.plan import Command, Plan, Verdict, VerdictKind
from backends.model.replace import replace
from backends.operations.core.protection import protections, with_on_fail_block
from tui.action import ActionSpec, Scope
from tui.dialogs.content import (
    MEANINGS,
    Answer,
    Confirmation,
    Line,
    commands_lines,
    heading,
    numbered,
    plain,
    point,
    verdict_line,
    warning,
)
from tui.session.audit import AuditService
from tui.session.doctor import DoctorService
from tui.session.health import HealthMonitor
from tui.session.queue import QueueService
from tui.session.runner import NO_VM, ActionRunner, names
from widgets.base.marks import Tone
from widgets.base.selection import Selection

WORD = "REBOOT"


class MoveOptions(Struct, frozen=True):
    protect: bool = False
    """Set `on-fail=block` first, so that a failed migration does not reboot the guest."""
    keep: bool = False
    """Keep the constraint of the move."""


def option_sets(plan: Plan, *, protectable: bool, keepable: bool) -> tuple[MoveOptions, ...]:
    """The combinations of options that the operator can choose from. If the VM would return, the
    first one after none keeps it there."""
    can = bool(plan.commands)
    protect = (False, True) if protectable and can and _tried_live(plan) else (False,)
    keep = (False, True) if keepable and can else (False,)
    ways = [MoveOptions(each, stays) for stays in keep for each in protect]
    if plan.verdict.returns_to is not None:
        ways.sort(key=lambda way: way.protect)
    return tuple(ways)


def move_dialog(
    plan: Plan,
    protections: tuple[Command, ...],
    way: MoveOptions,
    offered: Sequence[MoveOptions],
    then: Callable[[Plan, MoveOptions], None],
) -> Confirmation:
    """The dialog for a plan with the options `way`. `protections`: the commands that set
    `on-fail=block`."""
    can, reboots, protected = bool(plan.commands), plan.reboots, way.protect
    sent = (*protections, *plan.commands) if protected else plan.commands
    lines = [*_verdict(plan)]
    if can:
        offer = []
        if MoveOptions(True, way.keep) in offered and not protected:
            offer = [point(_OFFER, Tone.MUTED, "^o" if reboots else "o")]
        if reboots:  # what prevents the reboot must be read without scrolling
            lines += offer
        lines += _steps(plan, protected=protected)
        lines += commands_lines(sent)
        lines += _risks(plan, protected=protected)
        if not reboots:
            lines += offer
    fails = plan.verdict.kind is VerdictKind.FAILS
    label = "Move with reboot" if reboots else "Try anyway" if fails else "Move"
    answer = Answer(label, lambda: then(plan, way)) if can else None
    return Confirmation(
        lines=tuple(lines),
        enter=None if reboots else answer,
        typed=answer if reboots else None,
        words=(*plan.vms, WORD) if len(plan.vms) == 1 else (WORD,),
        option=", ".join(_named(way, offered)) or None,
        variants=len(offered),
        bad=reboots or fails or not can,
        version=plan.verdict.version,
    )


def _named(way: MoveOptions, offered: Sequence[MoveOptions]) -> Iterator[str]:
    """The options that can be chosen, and whether each is on."""
    if any(each.protect for each in offered):
        yield f"on-fail=block: {'on' if way.protect else 'off'}"
    if any(each.keep for each in offered):
        yield f"keep: {'on' if way.keep else 'off'}"


_OFFER = (
    "set on-fail=block first: if the migration fails, the guest keeps running where it is. The "
    "setting remains."
)
_BLOCKED = (
    "With on-fail=block, a failed migration does not restart the guest: it keeps running where it "
    "is. Press a to recover it."
)


_MIGRATION_WOULD_FAIL = (
    "Pacemaker would try a live migration, but that is expected to fail and stop a guest."
)


_BESIDE = "The migration itself is live, but its side effects shut a guest down:"


def _tried_live(plan: Plan) -> bool:
    """Whether Pacemaker would try to migrate all VMs live, even if that is expected to fail."""
    return not any(map(plan.verdict.restarts, plan.vms))


def _verdict(plan: Plan) -> Iterator[Line]:
    verdict = plan.verdict
    _, tone, meaning = MEANINGS[verdict.kind]
    if verdict.kind is VerdictKind.REBOOT and _tried_live(plan):
        meaning = _MIGRATION_WOULD_FAIL
    elif verdict.kind.rank < VerdictKind.FAILS.rank and plan.reboots:
        meaning = _BESIDE
    returns = f"to {verdict.returns_to}" if verdict.kind is VerdictKind.RETURNS else ""
    yield verdict_line(verdict.kind, returns)
    yield plain(meaning)
    for reason in verdict.reasons:
        yield point(reason, tone)
    for text in plan.improvements:
        yield point(text, Tone.OK, "✔")


def _steps(plan: Plan, *, protected: bool) -> Iterator[Line]:
    yield heading("What will happen")
    steps = plan.steps if len(plan.vms) == 1 else _in_turn(plan)
    yield from numbered((*((_PROTECT.format(", ".join(plan.vms)),) if protected else ()), *steps))
    if len(plan.vms) > 1:
        yield plain(_QUEUED.format("kept" if plan.keep else "removed"))
    if plan.deadline_s is not None:
        text = f"     Pacemaker allows {plan.deadline_s:.0f} s for the live migration."
        yield plain(text, Tone.MUTED)


def _risks(plan: Plan, *, protected: bool) -> Iterator[Line]:
    if plan.warnings or protected:
        yield heading("Risks")
    for text in plan.warnings:
        yield warning(text)
    if protected:
        yield point(_BLOCKED, Tone.OK, "✔")


def _in_turn(plan: Plan) -> Iterator[str]:
    """One step for each VM. What is done with each of them is described once, below the list."""
    for vm in plan.vms:
        how = "shut down and started again" if plan.verdict.restarts(vm) else "live"
        yield f"{vm} moves to {plan.node}, {how}"


_QUEUED = (
    "The moves are queued. For each VM, vmferry sets a constraint, and waits until the VM is "
    "confirmed on its target. The constraint is then {}. Only VMs that would survive a failed "
    "migration move in parallel. The queue stops at the first failure."
)
_PROTECT = "set on-fail=block on migrate_to and migrate_from of {0}; this does not restart it"


PICK_UP = ActionSpec(
    "pick_up",
    "Move",
    "Move the VM to another node; you choose which next",
    Scope.VM,
    view_key="m",
    listed="Pick up VM {0}",
    help="Then choose the node to move it to",
    command="migrate",
)
"""The board binds its key, because only the board has nodes to drop a VM on."""
_GROUP = "preview"


class DragBoard(Protocol):
    """What the board offers for a drag."""

    @property
    def marked(self) -> frozenset[str]: ...

    def toggle(self, vm: str) -> None:
        """Mark a VM, or remove its mark."""

    def pick_up(self, vm: str) -> None: ...

    def visible_nodes(self) -> Iterable[str]:
        """The visible nodes, which get their verdicts first."""

    def show_verdicts(self, verdicts: Mapping[str, Verdict], best: str | None = None) -> None: ...


class MoveAction:
    """Gets the verdict on each node for a drag, and moves the VMs when they are dropped."""

    def __init__(
        self,
        runner: ActionRunner,
        *,
        board: DragBoard,
        doctor: DoctorService,
        audits: AuditService,
        queue: QueueService,
        health_monitor: HealthMonitor,
    ) -> None:
        self._runner = runner
        self._board = board
        self._doctor = doctor
        self._audits = audits
        self._queue = queue
        self._health_monitor = health_monitor
        self._verdicts: Mapping[str, Verdict] = {}
        """The scheduler's verdicts for the dragged VMs, by node."""
        self._dragged: tuple[str, ...] = ()
        self._asked: object = None
        """What the verdicts belong to; `None` while they are being asked for."""

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return True

    def objection(self, chosen: Selection) -> str | None:
        return None if self._runner.selected_vm(chosen) is not None else NO_VM

    def begin(self, chosen: Selection) -> None:
        vm = self._runner.vm_or_warn(chosen)
        if vm is not None:
            self._board.pick_up(vm.id)

    def picked_up(self, vms: tuple[str, ...]) -> None:
        """Ask the scheduler for verdicts, and examine the cluster again if the doctor's report is
        old."""
        self._dragged, self._verdicts = vms, {}
        self._ask()
        self._doctor.examine_when_old()

    def _ask(self) -> None:
        self._asked = None
        run = partial(self._preview, self._dragged)
        self._runner.ui.run_in_background(_GROUP, run, exclusive=True)

    def follow(self, cluster: Cluster) -> None:
        """Ask again if something has changed since the verdicts came: libvirt may answer again."""
        if self._dragged and self._asked is not None and self._asked != deciding_state(cluster):
            self._ask()

    def put_back(self) -> None:
        """Stop asking for verdicts."""
        self._runner.ui.cancel_background(_GROUP)
        self._dragged, self._verdicts = (), {}

    async def _preview(self, vms: tuple[str, ...]) -> None:
        state = deciding_state(self._runner.backend.cluster)
        names = {node.name: None for node in self._runner.backend.cluster.nodes}
        first = [name for name in self._board.visible_nodes() if name in names]
        nodes = list(dict.fromkeys([*first, *names]))
        verdicts: dict[str, Verdict] = {}
        try:
            async with aclosing(self._runner.backend.preview_each(vms, nodes)) as coming:
                async for some in coming:
                    verdicts |= some
                    self._verdicts = dict(verdicts)
                    self.show_verdicts()
                    self._health_monitor.take_verdicts(vms, self._verdicts)
        except VmferryError as error:
            self._runner.show_failure("no verdicts", error)
        self._asked = state

    def show_verdicts(self) -> None:
        """Show the verdicts for the dragged VMs, adjusted by the doctor's findings."""
        cluster = self._runner.backend.cluster
        if not self._verdicts:
            return
        verdicts = {node: self._doctor.adjust(each) for node, each in self._verdicts.items()}
        complete = verdicts.keys() >= {node.name for node in cluster.nodes}
        self._board.show_verdicts(verdicts, best_target(cluster, verdicts) if complete else None)

    def dropped(self, vms: tuple[str, ...], node: str) -> None:
        """Propose the move."""
        self.put_back()
        backend = self._runner.backend

        async def make(variant: int) -> Confirmation:
            plan = await backend.plan(vms, node)
            cluster = backend.cluster
            moving = [vm for vm in map(cluster.vm, vms) if vm is not None]
            offered = option_sets(
                plan,
                protectable=bool(protections(moving)),
                # Offered only if a VM would return without the constraint, or if the move removes
                # one that was set on purpose. Otherwise a constraint would be left that nobody
                # meant to set.
                keepable=plan.verdict.returns_to is not None
                or all(deliberate_removed_by_move(vm, node) for vm in moving),
            )
            way = offered[variant % len(offered)]
            if way.keep:
                plan = await backend.plan(vms, node, keep=True)
            if way.protect:
                cluster = with_on_fail_block(cluster, vms)
                plan = make_plan(cluster, plan.verdict, keep=way.keep)
            # Imported late: the board is shown before the doctor is loaded.
            from backends.doctor.recheck import check_plan

            sent = protections(moving) if way.protect else ()
            report, stopped, losses = await asyncio.gather(
                check_plan(backend, plan, self._doctor.report),
                backend.stopped_by_failures(plan, sent),
                audit_plan(backend, plan, self._audits.audit),
            )
            plan = losses.added_to(replace(plan, warnings=(*plan.warnings, *stopped)))
            plan = adjust_plan(cluster, plan, report, time.time())
            return move_dialog(plan, protections(moving), way, offered, self._move)

        self._runner.propose(f"Move {names(vms)} to {node}", make)

    def _move(self, plan: Plan, way: MoveOptions) -> None:
        for vm in self._board.marked.intersection(plan.vms):
            self._board.toggle(vm)
        moves = confirmed(plan.verdict)
        self._queue.enqueue([replace(m, protect=way.protect, keep=way.keep) for m in moves])
