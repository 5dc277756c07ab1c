"""Evacuate a node: every guest that can migrate live does so, and the node ends in standby."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator

from backends.analysis.constraints import find_preference
from backends.analysis.moves.queue import ItemState, Move
from backends.analysis.op_history import calls
from backends.analysis.stops import stopped_guests
from backends.journal.intents import EvacuationIntent, Evacuee, UnstandbyIntent
from backends.journal.store import Journal
from backends.model.cluster import Cluster, ConstraintKind
from backends.model.errors import Refused, VmferryError, WorkflowFailed
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.progress import Stage, note
from backends.operations.sending.run import Run
from backends.operations.workflows.evacuation.cleanup import (
    clear_constraints,
    has_any_vm_left,
    has_move_constraint,
    wait_for_copies,
)
from backends.operations.workflows.evacuation.latecomers import find_latecomers
from backends.operations.workflows.evacuation.pins import find_pins, remove_pins, set_pins
from backends.operations.workflows.evacuation.plan import (
    Departure,
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
    list_vms_on,
)
from backends.operations.workflows.evacuation.preconditions import why_cannot_evacuate
from backends.operations.workflows.evacuation.result import (
    close_and_report,
    describe_remaining,
    describe_stopped_queue,
    finish_partial,
    give_up,
    list_still_on_node,
)
from backends.operations.workflows.evacuation.standby import enter_standby, follow_departures
from backends.operations.workflows.move.queue import MoveQueue


class Evacuation:
    """One evacuation. With `EvacuationWay.VM_BY_VM` it has a `queue`, which can be watched, paused
    and stopped.

    `allow_reboot`: the operator confirmed that the guests which cannot migrate live are stopped.
    `advised`: see `MoveQueue`. `before_standby` raises `Refused` if the node has to stay in
    service after all.
    """

    def __init__(
        self,
        run: Run,
        plan: EvacuationPlan,
        way: EvacuationWay,
        *,
        allow_reboot: bool = False,
        advised: Callable[[Verdict], Verdict] | None = None,
        before_standby: Callable[[], None] = lambda: None,
    ) -> None:
        self._before_standby = before_standby
        self._run = run
        self._plan = plan
        self._way = way
        self._allow_reboot = allow_reboot
        self.queue: MoveQueue | None = None
        if way is EvacuationWay.VM_BY_VM:
            consented = plan.interrupted(way) if allow_reboot else ()
            moves = [
                replace(move, reboots=consented)
                for move in plan.moves
                if _is_still_on(run.cluster, move.vm, plan.node)
            ]
            self.queue = MoveQueue(run.backend, moves, limit=plan.at_once, advised=advised)

    async def run(self) -> None:
        """Evacuate the node. Reports about the node itself have an empty `vm`.

        Raises `Refused` before anything was sent; `WorkflowFailed`, which says which VMs are still
        there, afterwards.
        """
        if self._run.cluster.migrations:
            await self._run.wait_for_migrations()  # one may have begun while the plan was open
        plan, way = self._plan, self._way
        cluster = await self._run.backend.wait_for_answer()
        self._require_possible(cluster)
        await self._run.require_permission(plan.commands(way, allow_reboot=self._allow_reboot))

        evacuees = self._list_evacuees(cluster)
        intent = EvacuationIntent(node=plan.node, way=way.value, evacuees=evacuees)
        with self._run.begin(intent) as part, part.life.evacuating(plan.node):
            await self._carry_out(part, intent)

    def _require_possible(self, cluster: Cluster) -> None:
        """Raise `Refused` if the node cannot be evacuated now, or not in the chosen way."""
        plan, way = self._plan, self._way
        if reason := why_cannot_evacuate(cluster, plan.node):
            raise Refused(reason, where=plan.node)
        if way is EvacuationWay.VM_BY_VM:
            return  # Unlike a standby, it can leave VMs behind.
        if forbidding := plan.forbidding_standby(way):
            raise Refused(describe_remaining(plan.node, forbidding), where=plan.node)
        stopped = plan.interrupted(way)
        if stopped and not self._allow_reboot:
            raise Refused(f"standby would stop {', '.join(stopped)}", where=plan.node)

    def _list_evacuees(self, cluster: Cluster) -> tuple[Evacuee, ...]:
        """Return the VMs for the journal: those of the plan, and those that still have a location
        constraint from the node's last evacuation."""
        confirmed = self._plan.interrupted(self._way) if self._allow_reboot else ()
        evacuees = []
        for planned in self._plan.vms:
            vm = cluster.vm(planned.vm)
            if vm is None:
                continue  # It was deleted while the plan was open.
            target = planned.goes_to(self._way)
            evacuee = Evacuee(vm.id, target, vm.id in confirmed, calls(vm))
            evacuee = replace(evacuee, is_elsewhere=planned.is_elsewhere)
            evacuees.append(replace(evacuee, preference=find_preference(cluster, vm)))
        evacuees += _list_earlier_evacuees(cluster, self._run.journal, self._plan)
        return tuple(evacuees)

    def _list_staying(self) -> list[EvacuatedVM]:
        """Return the VMs that stay, and so rule out the standby, such as those whose stop the
        operator has not confirmed."""
        plan, way = self._plan, self._way
        unconfirmed = () if self._allow_reboot else plan.interrupted(way)
        if not unconfirmed:
            return list(plan.forbidding_standby(way))
        spared = [each for each in plan.vms if each.vm in unconfirmed]
        unmoved = [each for each in plan.vms if each.fate(way) is Departure.STAY]
        return spared + unmoved + [each for each in plan.vms if each.awaits_standby]

    async def _carry_out(self, run: Run, intent: EvacuationIntent) -> None:
        """Move the VMs, then put the node into standby unless some have to stay, and report."""
        node, queue = intent.node, self.queue
        residents = {vm.id for vm in list_vms_on(run.cluster, node)}
        try:
            await set_pins(run, node, self._plan.pins if queue is not None else {})
            if queue is not None:
                await queue.run(self._run)
                await self._move_restarted(queue)
        except VmferryError as failure:
            await give_up(run, intent, failure)
        await wait_for_copies(run, Stage.PREPARING)

        # The standby's own check would miss these stops, because they come after it.
        late_stops = stopped_guests(run.cluster, self._plan.by_clearing)
        if reason := self._why_no_standby(run.cluster, residents, late_stops):
            await finish_partial(run, intent, reason)
            return

        if queue is not None:
            intent = await self._move_latecomers(run, intent)
        intent = await enter_standby(run, intent, self._before_standby)
        if late_stops:
            run = run.allowing(intent.consented)
        await _finish_after_standby(run, intent)

    def _why_no_standby(
        self, cluster: Cluster, residents: Collection[str], late_stops: Collection[str]
    ) -> str | None:
        """Return why the node must not go into standby after the moves, or `None`. `residents`: the
        VMs that were on it before. `late_stops`: the guests that would stop when the moves'
        location constraints are removed."""
        node = self._plan.node
        if self.queue is not None and self.queue.state.stopped is not None:
            return describe_stopped_queue(cluster, node)

        staying = self._list_staying()
        if remaining := list_still_on_node(cluster, node, staying):
            reasons = []
            if own := [each for each in remaining if each.vm in residents]:
                reasons.append(describe_remaining(node, own))
            for vm in list_vms_on(cluster, node):
                if vm.id not in residents:
                    reasons.append(f"{vm.id} has migrated onto {node} to make room")
            return ". ".join(reasons)

        if unconfirmed := [each.vm for each in staying if each.vm in late_stops]:
            return f"A complete evacuation would stop {all_of(unconfirmed)}"
        return None

    async def _move_restarted(self, queue: MoveQueue) -> None:
        """Move the VMs that the queue skipped, as when they were stopped, and that now run on the
        node again."""
        run, node = self._run, self._plan.node
        here = {vm.id for vm in list_vms_on(run.cluster, node) if not vm.is_disabled}
        skipped = queue.state.having(ItemState.SKIPPED)
        moves = [item.move for item in skipped if item.vm in here - queue.withdrawn]
        if moves and queue.state.stopped is None:
            await MoveQueue(run.backend, moves, limit=1).run(run)

    async def _move_latecomers(self, run: Run, intent: EvacuationIntent) -> EvacuationIntent:
        """Move away the VMs that have come to the node since the plan, and return the intent with
        them added."""
        try:
            while latecomers := await find_latecomers(run, intent):
                run.entry.note(Stage.PREPARING, "VMs have arrived", evacuees=tuple(latecomers))
                intent = replace(intent, evacuees=(*intent.evacuees, *latecomers))
                moves = []
                for each in latecomers:
                    text = (
                        f"{each.vm} arrived on {intent.node} after planning and will be moved too"
                    )
                    run.report(note(each.vm, text))
                    moves.append(Move(each.vm, each.target or "", VerdictKind.RETURNS, keep=True))
                await MoveQueue(run.backend, moves, limit=1).run(self._run)
                await wait_for_copies(run, Stage.PREPARING)
        except VmferryError as failure:
            await give_up(run, intent, failure)
        return intent


def _is_still_on(cluster: Cluster, name: str, node: str) -> bool:
    """Return whether the VM is still on the node. It may have left while the plan was open."""
    vm = cluster.vm(name)
    return vm is not None and vm.node == node


def read_last_evacuees(journal: Journal, cluster: Cluster, node: str) -> tuple[Evacuee, ...]:
    """Return the VMs that were on the node when it was last evacuated, even if that took several
    attempts. The result is empty if the journal no longer has them."""
    found: list[Evacuee] = []
    for intent in journal.finished(cluster):
        if isinstance(intent, EvacuationIntent) and intent.node == node:
            found += (each for each in intent.evacuees if not each.is_elsewhere)
        elif isinstance(intent, UnstandbyIntent) and intent.node == node and found:
            break
    return tuple({evacuee.vm: evacuee for evacuee in reversed(found)}.values())


def _list_earlier_evacuees(
    cluster: Cluster, journal: Journal, plan: EvacuationPlan
) -> Iterator[Evacuee]:
    """Yield the VMs that a constraint of an earlier, incomplete evacuation still keeps away from
    the node."""
    here = {leaving.vm for leaving in plan.vms}
    for evacuee in read_last_evacuees(journal, cluster, plan.node):
        vm = cluster.vm(evacuee.vm)
        if vm is not None and vm.id not in here and has_move_constraint(vm, evacuee.target):
            own = tuple(each for each in vm.constraints if each.kind is ConstraintKind.PREFER)
            yield replace(evacuee, reboot=False, calls=calls(vm), removed=own)


async def finish_evacuation(run: Run, intent: EvacuationIntent) -> None:
    """Finish an interrupted evacuation if the node is in standby; otherwise give it up.

    VMs that had not begun to move are not moved, since the operator may no longer want that. Raises
    `WorkflowFailed`, which names the VMs that are still on the node.
    """
    await run.wait_for_migrations()
    known = run.cluster.node(intent.node)
    if known is None or known.standby:
        await _finish_after_standby(run, intent)
        return
    if not has_any_vm_left(run, intent):
        await remove_pins(run, may_migrate=True)
    if not has_any_vm_left(run, intent) and not find_pins(run):
        run.entry.close("nothing had moved")
        run.say(Stage.DONE, f"no VM had left {intent.node} yet, so there is nothing to finish")
    else:
        await give_up(run, intent, WorkflowFailed("the evacuation ended early"))


async def _finish_after_standby(run: Run, intent: EvacuationIntent) -> None:
    """Wait until the node in standby is empty, remove the evacuation's location constraints, and
    report the result."""
    outcomes = await follow_departures(run, intent)
    await clear_constraints(run, intent)
    close_and_report(run, intent, outcomes)
