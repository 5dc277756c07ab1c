"""Evacuate a node: every guest that can migrate live does so, and the node ends in standby."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence

from backends.analysis.op_history import calls
from backends.backend import Backend
from backends.journal.store import Evacuee, Intent, Journal, JournalEntry
from backends.model.cluster import Cluster
from backends.model.errors import Refused, VmferryError
from backends.model.plan import Verdict
from backends.model.replace import replace
from backends.operations.core.preflight import require_permission
from backends.operations.core.protection import set_on_fail_block
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    require_vm,
    require_writer,
    wait_until_no_migration,
)
from backends.operations.evacuation.plan import objection
from backends.operations.evacuation.rules import (
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
    Outcome,
    on_node,
)
from backends.operations.evacuation.steps import (
    clear,
    close_and_report,
    describe_remaining,
    describe_stopped_queue,
    finish_partial,
    follow,
    give_up,
    has_move_constraint,
    moved_by,
    still_there,
    to_standby,
)
from backends.operations.move.queue import MoveQueue

KIND = "evacuate"
BACK = "bring back"
"""`Intent.kind` of an evacuation (`KIND`), and of the end of a standby (`BACK`)."""


class Evacuation:
    """One evacuation. With `EvacuationWay.VM_BY_VM` it has a `queue`, which can be watched, paused
    and stopped.

    `allow_reboot`: the operator confirmed that the guests which cannot migrate live are stopped.
    `advised`: see `MoveQueue`. `before_standby` raises `Refused` if the node has to stay in
    service after all.
    """

    def __init__(
        self,
        backend: Backend,
        plan: EvacuationPlan,
        way: EvacuationWay,
        journal: Journal,
        *,
        allow_reboot: bool = False,
        advised: Callable[[Verdict], Verdict] | None = None,
        before_standby: Callable[[], None] = lambda: None,
    ) -> None:
        self._before_standby = before_standby
        self._backend = backend
        self._plan = plan
        self._way = way
        self._journal = journal
        self._allow_reboot = allow_reboot
        self.queue: MoveQueue | None = None
        if way is EvacuationWay.VM_BY_VM:
            consented = plan.interrupted(way) if allow_reboot else ()
            moves = [replace(move, reboots=consented) for move in plan.moves]
            self.queue = MoveQueue(backend, journal, moves, limit=plan.at_once, advised=advised)

    async def run(self, report: ProgressCallback) -> None:
        """Evacuate the node. Reports about the node itself have an empty `vm`.

        Raises `Refused` before anything was sent; `WorkflowFailed`, which says which VMs are still
        there, afterwards.
        """
        require_writer(self._backend)
        plan, way, cluster = self._plan, self._way, await self._backend.wait_for_answer()
        if reason := objection(cluster, plan.node):
            raise Refused(reason, where=plan.node)
        forbidding = plan.forbidding_standby(way)
        if forbidding and way is EvacuationWay.STANDBY:
            raise Refused(describe_remaining(plan.node, forbidding), where=plan.node)
        stopped = plan.interrupted(way)
        if stopped and way is EvacuationWay.STANDBY and not self._allow_reboot:
            raise Refused(f"a standby would stop {', '.join(stopped)}", where=plan.node)
        confirmed = stopped if self._allow_reboot else ()
        await require_permission(
            self._backend, "", plan.commands(way, allow_reboot=self._allow_reboot), report
        )
        if plan.protections:
            await wait_until_no_migration(self._backend)
            await set_on_fail_block(self._backend, [leaving.vm for leaving in plan.vms], report)
            cluster = self._backend.cluster
        known = [(leaving, require_vm(cluster, leaving.vm)) for leaving in plan.vms]
        entry = self._journal.create_entry(
            Intent(
                kind=KIND,
                cluster=cluster.name,
                vm="",
                source=plan.node,
                target=None,
                reboot=bool(confirmed),
                at=time.time(),
                way=way.value,
                evacuees=(
                    *(
                        Evacuee(vm.id, leaving.goes_to(way), vm.id in confirmed, calls(vm))
                        for leaving, vm in known
                    ),
                    *_left_of_the_last(cluster, self._journal, plan),
                ),
            ),
            cluster,
        )
        try:
            staying = [each for each in plan.vms if each.vm in set(stopped) - set(confirmed)]
            unmoved = [each for each in plan.vms if each.fate(way) is Outcome.STAY]
            staying += unmoved if staying else forbidding
            await _carry_out(
                self._backend, entry, self.queue, staying, self._before_standby, report
            )
        finally:
            entry.release()


def last_evacuees(journal: Journal, cluster: Cluster, node: str) -> tuple[Evacuee, ...]:
    """The VMs that were on the node when it was last evacuated, even if that took several attempts.
    The result is empty if the journal no longer has them."""
    found: list[Evacuee] = []
    for intent in journal.finished(cluster):
        if intent.source != node:
            continue
        if intent.kind == KIND:
            found.extend(intent.evacuees)
        elif intent.kind == BACK and found:
            break
    return tuple({evacuee.vm: evacuee for evacuee in reversed(found)}.values())


def _left_of_the_last(
    cluster: Cluster, journal: Journal, plan: EvacuationPlan
) -> Iterator[Evacuee]:
    """The VMs that a constraint of an earlier, incomplete evacuation still keeps away from the
    node."""
    here = {leaving.vm for leaving in plan.vms}
    for evacuee in last_evacuees(journal, cluster, plan.node):
        vm = cluster.vm(evacuee.vm)
        if vm is not None and vm.id not in here and has_move_constraint(vm, evacuee.target):
            yield Evacuee(vm.id, evacuee.target, False, calls(vm))


async def finish_evacuation(
    backend: Backend, entry: JournalEntry, report: ProgressCallback
) -> None:
    """Finish an interrupted evacuation if the node is in standby; otherwise give it up.

    VMs that had not begun to move are not moved, since the operator may no longer want that. Raises
    `WorkflowFailed`, which names the VMs that are still on the node.
    """
    node = entry.intent.source or ""
    await wait_until_no_migration(backend)
    known = backend.cluster.node(node)
    if known is None or known.standby:
        await _finish(backend, entry, node, report)
    elif not moved_by(backend.cluster, entry):
        entry.close("nothing had moved")
        report(Progress("", Stage.DONE, f"{node}: no VM had moved, nothing is left to do"))
    else:
        await give_up(backend, entry, "it was cut short", None, report)


async def _carry_out(
    backend: Backend,
    entry: JournalEntry,
    queue: MoveQueue | None,
    staying: Sequence[EvacuatedVM],
    before_standby: Callable[[], None],
    report: ProgressCallback,
) -> None:
    node = entry.intent.source or ""
    residents = {vm.id for vm in on_node(backend.cluster, node)}
    if queue is not None:
        try:
            await queue.run(report)
        except VmferryError as failure:
            await give_up(backend, entry, queue.state.stopped or "", failure, report)
    await wait_until_no_migration(backend)
    remaining = still_there(backend.cluster, node, staying)
    arrivals = [
        f"{vm.id} has migrated onto {node} to make room"
        for vm in on_node(backend.cluster, node)
        if remaining and vm.id not in residents
    ]
    own = describe_remaining(node, [each for each in remaining if each.vm in residents])
    stays = "; ".join(filter(None, (own, *arrivals)))
    if queue is not None and queue.state.stopped is not None:
        stays = describe_stopped_queue(backend.cluster, node)
    if stays:
        await finish_partial(backend, entry, stays, report)
        return
    await to_standby(backend, entry, node, before_standby, report)
    await _finish(backend, entry, node, report)


async def _finish(
    backend: Backend, entry: JournalEntry, node: str, report: ProgressCallback
) -> None:
    await follow(backend, entry, node, report)
    await clear(backend, entry, node, report)
    close_and_report(backend, entry, node, report)
