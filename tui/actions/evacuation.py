"""Empties a node.

The dialog shows where each VM goes, which would be rebooted and why, and which cannot move.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence

from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.text import all_of, bytes_text, duration_text
from backends.operations.core.protection import protections
from backends.operations.evacuation.plan import audited_evacuation, objection, plan_evacuation
from backends.operations.evacuation.rules import (
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
    Load,
    Outcome,
    on_node,
)
from backends.operations.evacuation.run import Evacuation
from backends.operations.fixes.rules import vm_fixes
from tui.action import ActionSpec, Scope
from tui.dialogs.content import (
    Answer,
    Confirmation,
    Line,
    commands_lines,
    heading,
    numbered,
    plain,
    point,
    refused,
    warning,
)
from tui.session.audit import AuditService
from tui.session.doctor import DoctorService
from tui.session.queue import QueueService
from tui.session.runner import NO_NODE, ActionRunner, RunningAction
from widgets.base.marks import WOULD_REBOOT, Tone
from widgets.base.selection import Selection

WORD = "REBOOT"
Then = Callable[[EvacuationPlan, EvacuationWay, bool], None]

_FATES = {
    Outcome.LIVE: ("✔", Tone.OK),
    Outcome.REBOOT: (WOULD_REBOOT.glyph, Tone.BAD),
    Outcome.STOP: (WOULD_REBOOT.glyph, Tone.BAD),
    Outcome.STAY: ("‖", Tone.WARN),
}
_PROTECTED = (
    "With on-fail=block, a failed migration does not restart the guest: it keeps running where it "
    "is. Press a to recover it."
)
Variant = tuple[EvacuationWay, bool]
"""How to evacuate, and whether to set `on-fail=block` first."""


def variants(*, protectable: bool) -> tuple[Variant, ...]:
    """The variants that the operator can choose from."""
    protected = (False, True) if protectable else (False,)
    return tuple((way, protect) for way in EvacuationWay for protect in protected)


def evacuation_dialog(
    plan: EvacuationPlan,
    way: EvacuationWay,
    ways: Sequence[Variant],
    then: Then,
    fixable: Collection[str] = (),
) -> Confirmation:
    """The dialog for one variant of the plan; `o` switches to the next. `fixable`: the VMs that the
    doctor could allow to migrate live."""
    stopped = plan.interrupted(way)
    step_by_step = way is EvacuationWay.VM_BY_VM
    whole, part = (tuple(_carried_out(plan, way, reboot=each)) for each in (True, False))
    reboot = Answer("Evacuate and reboot guests", lambda: then(plan, way, True), whole)
    live = Answer(
        "Move the others" if stopped else "Evacuate", lambda: then(plan, way, False), part
    )
    can_enter = not stopped or (step_by_step and bool(plan.moves))
    return Confirmation(
        lines=tuple(_lines(plan, way, fixable)),
        enter=live if can_enter else None,
        typed=reboot if stopped else None,
        words=(WORD,),
        option=f"method: {_named(way, protect=bool(plan.protections))}",
        variants=len(ways),
        bad=bool(stopped),
        version=plan.version,
    )


def _lines(plan: EvacuationPlan, way: EvacuationWay, fixable: Collection[str]) -> Iterator[Line]:
    name = _named(way, protect=bool(plan.protections))
    yield plain(f"{name[:1].upper()}{name[1:]}", Tone.STRONG)
    yield plain(_meaning(plan, way))
    count = f"{len(plan.vms)} VM{'s' * (len(plan.vms) > 1)}"
    yield heading(f"{count} on {plan.node}" if plan.vms else f"No VM runs on {plan.node}")
    stopped = plan.interrupted(way)
    optional = bool(stopped and way is EvacuationWay.VM_BY_VM and plan.moves)
    only_if = f"only with {WORD}: " if optional else ""
    for leaving in plan.vms:
        yield _leaving(leaving, way, only_if if leaving.vm in stopped else "")
    for action in plan.also:
        yield point(f"{only_if or 'also, because of the standby: '}{action}", Tone.MUTED)
    for text in plan.failing_starts:
        yield point(text, Tone.BAD, "✖")
    if stopped:
        yield plain("")
        yield warning(_interrupted(stopped, optional))
        for limit in plan.shutdown_limits(way):
            yield warning(limit)
        if could := [vm for vm in stopped if vm in fixable]:
            names, are = all_of(could), "are" if len(could) > 1 else "is"
            yield point(
                f"{names} could move live, but {are} not allowed to: the doctor can change that "
                "(Esc, 5, then c)",
                Tone.OK,
            )
    if loads := plan.loads(way):
        yield heading("Is there enough memory?")
        for load in loads:
            yield _load(load)


def _risks(plan: EvacuationPlan, way: EvacuationWay) -> Iterator[Line]:
    warnings = plan.risks(way)
    if warnings or plan.eta_s is not None:
        yield heading("Risks")
    if plan.eta_s is not None:
        yield point(
            f"the live migrations take about {duration_text(plan.eta_s)} in total", Tone.MUTED
        )
    for text in warnings:
        yield warning(text)
    if plan.protections:
        yield point(_PROTECTED, Tone.OK, "✔")


def _named(way: EvacuationWay, *, protect: bool) -> str:
    """The selected variant, for the title and the option button."""
    return f"{way.value}{', with on-fail=block' if protect else ''}"


def _carried_out(plan: EvacuationPlan, way: EvacuationWay, *, reboot: bool) -> Iterator[Line]:
    """The steps and commands that follow a confirmation, and their risks. `reboot`: whether VMs
    that cannot migrate live are rebooted."""
    yield heading("What will happen")
    yield from numbered(_steps(plan, way, standby=reboot or not plan.interrupted(way)))
    yield from commands_lines(plan.commands(way, allow_reboot=reboot))
    yield from _risks(plan, way)


def _meaning(plan: EvacuationPlan, way: EvacuationWay) -> str:
    if way is EvacuationWay.STANDBY:
        return "The node goes into standby, and Pacemaker moves all VMs at once."
    if not plan.moves:
        return "No VM moves live; the node goes into standby."
    together = sum(not leaving.alone for leaving in plan.vms) > 1 and plan.at_once > 1
    how = f"up to {plan.at_once} at once" if together else "one after the other"
    then = "" if plan.interrupted(way) else "; then the node goes into standby"
    return f"Live moves, {how}{then}."


def _leaving(leaving: EvacuatedVM, way: EvacuationWay, only_if: str) -> Line:
    fate, target = leaving.fate(way), leaving.goes_to(way)
    glyph, tone = _FATES[fate]
    where = f" → {target}" if target else ""
    size = f" ({bytes_text(leaving.memory_bytes)})" if leaving.memory_bytes else ""
    why = f": {leaving.why}" if leaving.why and fate is not Outcome.LIVE else ""
    return point(f"{only_if}{leaving.vm}{size} {fate.value}{where}{why}", tone, glyph)


def _interrupted(stopped: tuple[str, ...], others_can_move: bool) -> str:
    names = all_of(stopped)
    if not others_can_move:
        return f"{names} cannot migrate live. Type {WORD} to accept a restart on another node."
    return (
        f"{names} cannot migrate live. Type {WORD} to accept a restart on another node. "
        "Otherwise only the other VMs move, and the node is not put into standby."
    )


def _load(load: Load) -> Line:
    needed = bytes_text(load.needed_bytes)
    if load.free_bytes is None:
        return point(f"{load.node}: {needed} needed; how much is free is not known", Tone.WARN, "?")
    text = f"{load.node}: {needed} needed, {bytes_text(load.free_bytes)} free"
    return point(text, Tone.OK, "✔") if load.fits else point(text, Tone.BAD, "✖")


def _steps(plan: EvacuationPlan, way: EvacuationWay, *, standby: bool) -> Iterator[str]:
    if plan.protections:
        yield (
            "set on-fail=block, so that a failed migration does not restart the guest; setting it "
            "does not restart any guest either"
        )
    if way is EvacuationWay.STANDBY:
        yield f"put {plan.node} into standby; Pacemaker moves the VMs away"
        yield "wait until nothing runs there"
        return
    if plan.moves:
        yield "migrate them live, and confirm each on its target; stop at the first failure"
    if standby:
        yield (
            f"put {plan.node} into standby, unless that would stop a guest that you did not confirm"
        )
    kept = "" if standby else f", except those that keep a VM from returning to {plan.node}"
    yield f"remove the constraints of the moves{kept}"


EVACUATE = ActionSpec(
    "evacuate",
    "Evacuate",
    "Move all VMs off the selected node, then put it into standby",
    Scope.NODE,
    key="e",
    show=True,
    listed="Evacuate node {0}",
    help="Empty it, then put it into standby",
    command="evacuate",
)


class EvacuateAction:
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
        node = cluster.node(chosen.node) if chosen.node is not None else None
        return node is not None and not node.standby

    def objection(self, chosen: Selection) -> str | None:
        return NO_NODE if chosen.node is None else self._why_not(chosen.node)

    def begin(self, chosen: Selection) -> None:
        node = self._runner.node_or_warn(chosen)
        if node is not None:
            self._propose(node)

    def _why_not(self, node: str) -> str | None:
        return objection(self._runner.backend.cluster, node) or self._queue.objection(alone=True)

    def _propose(self, node: str) -> None:
        async def make(variant: int) -> Confirmation:
            if reason := self._why_not(node):
                return refused(reason)
            ways = variants(
                protectable=bool(protections(on_node(self._runner.backend.cluster, node)))
            )
            way, protect = ways[variant % len(ways)]
            plan = await plan_evacuation(
                self._runner.backend, node, self._doctor.report, protect=protect
            )
            plan = await audited_evacuation(self._runner.backend, plan, way, self._audits.audit)
            return evacuation_dialog(plan, way, ways, self._evacuate, self._fixable())

        self._runner.propose(f"Evacuate {node}", make)

    def _fixable(self) -> frozenset[str]:
        report = self._doctor.report
        return frozenset(
            fix.vm
            for fix in (vm_fixes(report) if report is not None else ())
            if any("allow-migrate" in command.argv for command in fix.commands)
        )

    def _evacuate(self, plan: EvacuationPlan, way: EvacuationWay, allow_reboot: bool) -> None:
        if reason := self._queue.objection(alone=True):
            self._runner.warn(reason)
            return
        try:
            evacuation = Evacuation(
                self._runner.backend,
                plan,
                way,
                self._runner.journal,
                allow_reboot=allow_reboot,
                advised=self._doctor.adjust,
            )
        except VmferryError as error:
            self._runner.show_failure("not evacuated", error)
            return
        vms = tuple(leaving.vm for leaving in plan.vms)
        action = RunningAction(
            vms,
            f"evacuating {plan.node}",
            f"{plan.node} was not evacuated",
            whole_node=True,
            node=plan.node,
        )
        self._runner.carry_out(action, evacuation.run)
        if evacuation.queue is not None and plan.moves:
            self._queue.watch(evacuation.queue)
