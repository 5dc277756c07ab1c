"""Reboot the nodes one after the other, while their VMs keep running elsewhere.

A rolling reboot is one journal entry that stays open until the last node is back. The turn of a
node consists of workflows that have entries of their own: VMs are shut down, the node is emptied,
its standby ends, its VMs come home. Between them, this entry notes the boot id before the reboot,
and that another one was seen after it. So whoever goes on finds out from the notes and from the
cluster what is left to do, and does nothing twice.

A VM that cannot return is noted, and named at the end. Whatever else goes wrong ends it there and
leaves everything as it is. It goes on only when the operator says so: `resume.py` never continues
it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any

from backends.analysis.moves.balance import find_waiting
from backends.analysis.moves.homes import Homes, Stay, find_drawn_home, find_held, find_vms_away
from backends.analysis.moves.memory import MEASURED_WITHIN_S
from backends.analysis.moves.queue import ItemState, confirmed
from backends.doctor.advice import adjust_verdict
from backends.journal.fingerprint import fingerprint
from backends.journal.intents import RebootIntent
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.commands import constraint_commands, node_commands, power_commands
from backends.model.consent import MigrationTerms
from backends.model.errors import (
    Refused,
    TimedOut,
    Unreachable,
    VmferryError,
    WorkflowFailed,
)
from backends.model.findings import Report
from backends.model.migration import DEFAULT_POLICY, MigrationPolicy
from backends.model.plan import Command, Verdict
from backends.model.reboot import Pause
from backends.model.replace import replace
from backends.model.text import with_reason
from backends.operations.checks.safeguards import derive_safeguards, forecast_migrations
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import advise
from backends.operations.planning.proposal import Context
from backends.operations.progress import Progress, Stage, TurnStep
from backends.operations.sending.run import Run
from backends.operations.states import require_node
from backends.operations.supervising.closing import ClosingCheck
from backends.operations.supervising.lifecycle import supervise
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.run import make_change
from backends.operations.workflows.evacuation.abandoned import revert_left_behind
from backends.operations.workflows.evacuation.plan import EvacuationPlan
from backends.operations.workflows.evacuation.run import Evacuation
from backends.operations.workflows.move.queue import MoveQueue
from backends.operations.workflows.move.returns import plan_returns
from backends.operations.workflows.reboot.boot_id import (
    require_boot_id,
    require_empty,
    wait_for_new_boot,
)
from backends.operations.workflows.reboot.examination import (
    examine_after_resync,
    require_as_examined,
    require_ready,
    wait_until_dispensable,
    wait_until_in_service,
)
from backends.operations.workflows.reboot.journal import (
    Mark,
    describe_progress,
    describe_result,
    find_due_back,
    find_start_steps,
    find_stays,
    find_unfinished_reboot,
    find_update_mark,
    is_update_due,
    list_notes,
    list_off,
    name_with_verb,
    read_accepted_problems,
    read_reboot,
    word_advice,
)
from backends.operations.workflows.reboot.legacy_protection import unprotect
from backends.operations.workflows.reboot.outdated import find_outdated_nodes
from backends.operations.workflows.reboot.own_node import (
    describe_own_reboot,
)
from backends.operations.workflows.reboot.plan import (
    WAY,
    RollingRebootPlan,
    find_displaced,
    list_places,
    plan_start_on,
    split_returns,
)
from backends.operations.workflows.reboot.preconditions import why_cannot_leave_service
from backends.operations.workflows.reboot.prediction import REBOOT, plan_turn
from backends.operations.workflows.reboot.rejoin import (
    disconnect,
    manages_libvirt,
    reconnect,
    rejoin,
    wait_for_libvirt,
    wait_for_promotions,
)
from backends.operations.workflows.reboot.remaining import (
    find_old_boot_id,
    is_being_rebooted,
    is_emptied,
    list_nodes_left,
    list_vms_to_start,
    plan_missing_marks,
    plan_unmarking,
)
from backends.operations.workflows.reboot.update import NodeUpdate
from backends.operations.workflows.unstandby import end_standby

OnQueue = Callable[[MoveQueue], None]
"""Is given each queue of moves before it runs."""


async def run_rolling_reboot(
    run: Run,
    plan: RollingRebootPlan,
    on_queue: OnQueue = lambda _: None,
    *,
    policy: MigrationPolicy = DEFAULT_POLICY,
) -> None:
    """Carry out a confirmed rolling reboot, up to its end or its first pause.

    Raises `Refused` if no node was touched; afterwards `WorkflowFailed`, with the state of the
    nodes.
    """
    if not plan.turns:
        raise Refused("no node can be rebooted")
    if find_unfinished_reboot(run.journal, run.cluster) is not None:
        fix = word_advice(with_keys=run.is_on_board).finish_first
        raise Refused("an earlier rolling reboot has not finished", fix=fix)
    await run.require_permission(plan.commands)
    with run.begin(RebootIntent(reboot=plan.reboot)) as part:
        await _Round(part, on_queue, policy, plan.reboot.own_node).run()


async def continue_rolling_reboot(
    run: Run,
    on_queue: OnQueue = lambda _: None,
    *,
    accepted: Collection[str] = (),
    unchecked: Collection[str] = (),
    own_node: str | None = None,
    policy: MigrationPolicy = DEFAULT_POLICY,
) -> None:
    """Continue the rolling reboot whose entry `run` has. `accepted`: problems that the operator has
    confirmed meanwhile. `unchecked`: the same for storage, which holds only for this run.
    `own_node`: where vmferry runs. Raises what `run_rolling_reboot` raises."""
    entry = run.entry
    if accepted or run.losses:
        entry.note(Mark.ACCEPTED, "accepted", accepted=tuple(accepted), losses=tuple(run.losses))
    losses = (*entry.intent.losses, *(each for note in entry.notes for each in note.losses))
    # The present plan covers only one turn, so the consent to the first plan still counts.
    risks = entry.intent.terms.risks if entry.intent.terms else None
    if risks is not None:
        risks += run.terms.risks or ()
    run = replace(run, losses=losses, terms=replace(run.terms, risks=risks))
    await _Round(run, on_queue, policy, own_node, unchecked).run()


async def end_rolling_reboot(run: Run) -> None:
    """Give the rolling reboot up: delete its node attributes and close its journal entry, but leave
    nodes and VMs as they are. Raises what `unprotect` raises."""
    await unprotect(run)
    await _remove_marks(run)
    run.entry.close("given up")
    text = f"the rolling reboot was abandoned; {describe_progress(run.cluster, run.entry)}"
    off = list_off(run.cluster, read_reboot(run.entry), run.entry.notes)
    run.report(Progress("", Stage.DONE, text, partial=bool(off)))


async def _remove_marks(run: Run) -> None:
    """Delete this rolling reboot's node attribute from every node that still has it."""
    for command in plan_unmarking(run.cluster, run.entry):
        await _remove_mark(run, command)


async def _remove_mark(run: Run, command: Command) -> None:
    """Delete a node's rolling-reboot attribute. Journal the cluster's fingerprint first, by which a
    later run recognizes the cluster without such attributes."""
    run.entry.note(Stage.CLEARING, "the cluster as it is now", fingerprint=fingerprint(run.cluster))
    await run.change(command, Stage.CLEARING)
    await run.backend.refresh()


class _Round:
    """Works on a rolling reboot until it ends, pauses or fails."""

    def __init__(
        self,
        run: Run,
        on_queue: OnQueue,
        policy: MigrationPolicy,
        own_node: str | None,
        unchecked: Collection[str] = (),
    ) -> None:
        self._unchecked = unchecked
        self._own_node = own_node
        self._backend = run.backend
        self._journal = run.journal
        self._entry = run.entry
        self._report = run.report
        self._on_queue = on_queue
        self._reboot = read_reboot(run.entry)
        confirmed = self._reboot.policy
        policy = MigrationPolicy(
            self._reboot.protect or (confirmed.protect and policy.protect),
            policy.max_pause_ms or confirmed.max_pause_ms,
            confirmed.tune and policy.tune,
        )
        self._run = replace(run, terms=MigrationTerms(policy, risks=run.terms.risks), forecasts=())
        self._advice = word_advice(with_keys=run.is_on_board)

    async def run(self) -> None:
        """Reboot the remaining nodes one after the other, up to the end or the next pause."""
        node: str | None = None
        try:
            await self._mark_nodes()
            while left := list_nodes_left(self._backend.cluster, self._entry, self._own_node):
                node = left[0]
                stopped = (*self._reboot.restarted, *self._reboot.shut_down)
                async with ClosingCheck(
                    self._run, stopped, subject=node, is_interim=True
                ).watching():
                    pause = await self._take_turn(node)
                if pause is not None:
                    self._say_paused(node, pause)
                    return
                back = f"{'has rebooted and is ' if self._reboot.command else ''}back in service"
                text = f"{node} {back}" if self._reboot.command else f"{node} is {back}"
                self._report(Progress("", Stage.DONE, text, turn=TurnStep(node, back)))
            node = None
            await unprotect(self._run)
            self._entry.close("done")
            cluster = self._backend.cluster
            stays = find_stays(cluster, self._entry.notes).values()
            has_faults = any(each.is_fault for each in stays)
            result = describe_result(cluster, self._entry, self._advice)
            self._report(Progress("", Stage.DONE, result, partial=has_faults))
        except VmferryError as error:
            await self._fail(node, error)

    async def _fail(self, node: str | None, error: VmferryError) -> None:
        """Raise `WorkflowFailed` with the error, the state of the nodes, and advice. If no node was
        touched yet, delete the rolling reboot's node attributes, close its journal entry, and raise
        the error as it is."""
        if not any(list_notes(self._entry, Mark.BEGUN, each) for each in self._reboot.nodes):
            await _remove_marks(self._run)
            self._entry.close(f"not begun: {error.what}")
            raise error
        cluster = self._backend.cluster
        stopped = "the rolling reboot has stopped"
        if node:
            stopped += f" at {node}"
        raise WorkflowFailed(
            f"{with_reason(stopped, error.text)}. Now {describe_progress(cluster, self._entry)}",
            fix=self._advise_after_failure(node, error),
        ).quoting(error) from error

    def _advise_after_failure(self, node: str | None, error: VmferryError) -> str:
        """Say what the operator has to fix, and how to continue or give up afterwards."""
        cluster = self._backend.cluster
        steps = [error.fix] if error.fix else []
        if node and cluster.stale_pacemaker() is None:
            obstacle = why_cannot_leave_service(
                cluster, node, self._reboot.mark, self._reboot.voters
            )
            if obstacle is not None and obstacle != error.what:
                steps.append(obstacle)
        if node and find_update_mark(self._entry.notes, node) is Mark.UPDATE_FAILED:
            steps.append(self._advice.after_failed_update)
        else:
            steps.append(self._advice.after_failure)
        return "; then ".join(steps)

    def _say_paused(self, node: str, pause: Pause) -> None:
        """Report the pause, the guests that are off during it, and how to continue."""
        state = _PAUSED[pause].format(node)
        if off := list_off(self._backend.cluster, self._reboot, self._entry.notes):
            state += f", and {name_with_verb(off)} OFF"
        self._report(Progress("", Stage.DONE, f"paused: {state}. To resume, {self._advice.resume}"))

    def _say_step(self, text: str, step: TurnStep) -> None:
        """Report the step that begins on a node, such as its evacuation or reboot."""
        self._report(Progress("", Stage.PREPARING, text, turn=step))

    def _note(self, mark: Mark, node: str, text: str = "", **fields: Any) -> None:
        """Write into the journal how far this node has come."""
        self._entry.note(mark, text or mark.value, node=node, **fields)

    async def _mark_nodes(self) -> None:
        """Set the node attribute that shows other operators which nodes are going to be rebooted.
        Raises `Refused` if another operator has just done the same."""
        backend, mark = self._backend, self._reboot.mark
        await self._run.wait_for_migrations()
        left = list_nodes_left(backend.cluster, self._entry, self._own_node)
        for command in plan_missing_marks(backend.cluster, left, mark):
            await self._run.change(command, Stage.PREPARING)
        await backend.refresh()
        for node in backend.cluster.nodes:
            if node.rolling_reboot not in (None, mark):
                raise Refused(f"another rolling reboot is in progress: {node.rolling_reboot}")

    async def _take_turn(self, node: str) -> Pause | None:
        """Evacuate, update and reboot one node, and bring its VMs back, skipping what is done.
        Return the pause at which it stops, if any."""
        self._say_step(f"checking {node}", TurnStep(node, "checking"))
        if not list_notes(self._entry, Mark.REBOOTED, node):
            if not await is_being_rebooted(self._backend, self._entry, node):
                if list_notes(self._entry, Mark.BEGUN, node):
                    await reconnect(self._run, node)  # An earlier run has not got to the reboot.
                await self._empty_node(node)
                if is_update_due(self._entry, node):
                    # An update may restart the node's storage or corosync, as a reboot does.
                    await NodeUpdate(self._run, node).run(partial(self._require_spare, node))
                if not self._reboot.command:
                    await disconnect(self._run, node)  # The operator may reboot it.
                if self._begin_pause_if_due(node, Pause.BEFORE):
                    return Pause.BEFORE
                await self._send_reboot(node)
            if (before := find_old_boot_id(self._entry, node)) is not None:
                is_plain = self._reboot.command == REBOOT
                await wait_for_new_boot(
                    self._backend, node, before, self._report, is_plain_reboot=is_plain
                )
            await self._rejoin(node)
            self._note(Mark.REBOOTED, node)
        if self._begin_pause_if_due(node, Pause.AFTER):
            return Pause.AFTER
        await self._return_to_service(node)
        await _remove_mark(self._run, node_commands.unmark_for_reboot(node))
        self._note(Mark.DONE, node)
        return None

    async def _rejoin(self, node: str) -> None:
        """Bring the booted node back into the cluster, and report if it is still outdated."""
        backend = self._backend
        await rejoin(self._run, node, self._reboot.starts_on(node))
        if not manages_libvirt(backend.cluster):
            await self._wait_for_libvirt(node)
        with suppress(Refused):  # it does not tell its kernel
            for reason in (await find_outdated_nodes(backend, [node])).values():
                text = f"{node} is still outdated: {reason}"
                self._note(Mark.OUTDATED, node, text)
                self._report(Progress("", Stage.PROVING, text, is_note=True))

    async def _wait_for_libvirt(self, node: str) -> None:
        """Wait for libvirt on the node, unless it had none before the rolling reboot."""
        if node not in self._reboot.without_libvirt:
            await wait_for_libvirt(self._backend, node, self._report)

    def _begin_pause_if_due(self, node: str, pause: Pause) -> bool:
        """Return whether to pause here, and journal that, so that each pause is made once."""
        made = any(note.pause == pause for note in list_notes(self._entry, Mark.PAUSED, node))
        if made or pause not in self._reboot.pauses:
            return False
        self._note(Mark.PAUSED, node, pause, pause=pause)
        return True

    async def _empty_node(self, node: str) -> None:
        """Check that the node may leave service, shut down the VMs chosen for that, and evacuate it
        into standby."""
        backend = self._backend
        if is_emptied(backend.cluster, self._entry, node):
            return
        accepted = read_accepted_problems(self._entry)
        found = await require_ready(self._run, node, self._reboot, accepted)
        examined = backend.cluster
        plan = await plan_turn(backend, node, self._reboot, found)
        self._note_beginning(node)
        if ended := [vm for vm in plan.interrupted(WAY) if vm in self._reboot.shut_down]:
            for vm in ended:
                await self._change_vm(plan_change(backend.cluster, ChangeKind.STOP, vm), (vm,))
            await self._run.wait_for_migrations()  # one may have begun during the shutdowns
            plan = await plan_turn(backend, node, self._reboot, found)
        if displaced := find_displaced(backend.cluster, plan):
            self._note(Mark.DISPLACED, node, places=tuple(displaced.items()))
        await self._evacuate(plan, found, examined)

    def _note_beginning(self, node: str) -> None:
        """Journal where the VMs and promoted instances run before this node's evacuation, unless an
        earlier run has."""
        if list_notes(self._entry, Mark.BEGUN, node):
            return
        cluster = self._backend.cluster
        places = tuple((vm.id, vm.node) for vm in cluster.vms if vm.node is not None)
        self._note(Mark.BEGUN, node, places=places)
        if promoted := cluster.promoted:
            self._note(Mark.PROMOTED, node, places=promoted)

    async def _evacuate(self, plan: EvacuationPlan, found: Report, examined: Cluster) -> None:
        """Run the evacuation, and raise `WorkflowFailed` unless the node ends in standby.
        `examined`: the state of the cluster when the doctor made the report `found`."""
        backend, node = self._backend, plan.node
        targets = {move.vm: move.node for move in plan.moves}
        self._say_step(f"evacuating {node}", TurnStep(node, "evacuating", list_places(plan)))
        moves = [constraint_commands.moves(targets)] if targets else []
        async with self._supervise([*moves, node_commands.standby(node, on=True)], found) as run:
            expected = await derive_safeguards(backend, run.terms, run.forecasts, targets)
            evacuation = Evacuation(
                replace(run, forecasts=expected.forecasts),  # These have the ports after tuning.
                plan,
                WAY,
                allow_reboot=True,
                advised=partial(adjust_verdict, expected.apply_to(run.cluster), report=found),
                before_standby=partial(require_as_examined, backend, node, self._reboot, examined),
            )
            if evacuation.queue is not None:
                self._on_queue(evacuation.queue)
            await evacuation.run()
            if kept := await revert_left_behind(run, node):
                run.say(Stage.CLEARING, kept, is_note=True)
        if not require_node(backend.cluster, node).standby:
            raise WorkflowFailed(f"its evacuation was stopped before {node} went into standby")
        is_own = self._run.has_sent(node_commands.standby(node, on=True))
        if not (is_own or require_node(examined, node).standby):
            # That colleague may be at work on the node, and would not want its VMs back.
            raise WorkflowFailed(f"somebody else has put {node} into standby in the meantime")

    @asynccontextmanager
    async def _supervise(
        self, planned: Sequence[Command], found: Report | None = None
    ) -> AsyncIterator[Run]:
        """Yield a run that supervises the migrations which these commands cause, with fresh
        forecasts, since those of the plan may be hours old. So may its findings: `found` has new
        ones."""
        backend, journal = self._backend, self._journal
        actions = await predict_side_effects(backend, planned)
        forecasts = await forecast_migrations(backend, journal, actions, self._run.terms)
        run = replace(self._run, forecasts=forecasts, findings=found or Report(()))
        async with supervise(run):
            yield run

    async def _change_vm(self, change: Change | str, confirmed: tuple[str, ...] = ()) -> None:
        """Stop or start a VM under supervision. Raises `Refused` if `change` is a refusal."""
        if isinstance(change, str):
            raise Refused(change)
        async with self._supervise(change.commands) as run:
            restarting = self._reboot.shut_down  # A resumed run has no proposal that names them.
            await make_change(replace(run, restarting=restarting), change, confirmed=confirmed)

    async def _require_spare(self, node: str) -> None:
        """Raise `Refused` unless nothing runs on the node, and the cluster can spare it."""
        backend = self._backend
        examined = backend.cluster
        await wait_until_dispensable(backend, node, self._report, self._unchecked)
        await self._run.wait_for_migrations()
        await wait_until_in_service(backend, node, self._reboot)
        require_as_examined(backend, node, self._reboot, examined)
        await require_empty(backend, node)

    async def _send_reboot(self, node: str) -> None:
        """Check the empty node a last time, journal its boot id, and send the reboot command."""
        if not self._reboot.command:
            return
        backend = self._backend
        await self._require_spare(node)
        before = await require_boot_id(backend, node)
        await disconnect(self._run, node)
        self._say_step(f"rebooting {node}", TurnStep(node, "rebooting"))
        if before == backend.own_boot_id():
            self._run.say(Stage.MOVING, describe_own_reboot(self._reboot, node), is_note=True)
        self._note(Mark.REBOOTING, node, before, boot_id=before)
        command = power_commands.reboot(node, self._reboot.command)
        # The connection ends with the node. The boot id will say whether it was rebooted.
        with suppress(Unreachable, TimedOut):
            await self._run.on_node(command, Stage.MOVING)

    async def _return_to_service(self, node: str) -> None:
        """End the rebooted node's standby, start the VMs that were shut down for it, and move the
        others back, unless Pacemaker has done that."""
        backend, restarted = self._backend, self._reboot.restarted
        await self._run.wait_for_migrations()
        away = find_due_back(backend.cluster, self._entry, node)
        held = find_held(backend.cluster, away)
        returning = {vm: home for vm, home in away.items() if vm not in held}
        step = TurnStep(node, "returning to service", returning)
        self._say_step(f"returning {node} to service", step)
        if require_node(backend.cluster, node).standby:
            async with self._supervise([node_commands.delete_standby(node)]) as run:
                await _end_standby(run, node, restarted)
        await self._wait_for_libvirt(node)
        for note in list_notes(self._entry, Mark.PROMOTED, node):
            await wait_for_promotions(backend, note.places, self._report)
        for vm in list_vms_to_start(backend.cluster, self._entry, node):
            undo = find_start_steps(self._journal, backend.cluster, vm)
            await self._change_vm(plan_start_on(backend.cluster, vm, node, undo))
        if away := find_due_back(backend.cluster, self._entry, node):
            found = await examine_after_resync(backend, self._report)
            context = Context(backend, self._journal, policy=self._run.terms.policy, report=found)
            for homes in split_returns(away, node):
                await self._return_vms(context, node, homes)

    async def _return_vms(self, context: Context, node: str, homes: Homes) -> None:
        """Move these VMs back by the rules of a failback. Journal and report those that stay."""
        backend = self._backend

        def have_room(cluster: Cluster) -> bool:
            return not find_waiting(cluster, find_vms_away(cluster, homes))

        # The memory that a VM has just left behind shows only with the next measurement.
        await self._run.until(have_room, within_s=MEASURED_WITHIN_S)
        returns = await plan_returns(context, homes, self._reboot.restarted)
        staying = returns.staying | await self._move_vms(context, node, returns.moves)
        for vm, home in find_vms_away(backend.cluster, homes).items():
            stay = staying.get(vm) or Stay(home, "it has left again")
            if any(each.resource == vm and each.displaced for each in backend.cluster.records):
                why = f"{stay.why}; its preference is suspended until `vmferry clear {vm}`"
                stay = Stay(home, why, is_fault=True)
            mark = Mark.KEPT_AWAY if stay.is_fault else Mark.STAYS_AWAY
            self._note(mark, node, stay.why, places=((vm, home),))
            text = f"{vm} will not return to {home} ({stay.why})"
            self._report(Progress("", Stage.MOVING, text, is_note=True))

    async def _move_vms(
        self, context: Context, node: str, verdicts: Sequence[Verdict]
    ) -> dict[str, Stay]:
        """Carry these moves out in a supervised queue, and return the VMs that it has skipped.
        Raises `WorkflowFailed` if the operator stops it, so that the node's turn stays open."""
        moves = [move for verdict in verdicts for move in confirmed(verdict)]
        if not moves:
            return {}
        targets = {move.vm: move.node for move in moves}
        async with self._supervise([constraint_commands.moves(targets)], context.report) as run:
            advised = partial(advise, context)
            queue = MoveQueue(self._backend, moves, advised=advised, may_skip=True)
            self._on_queue(queue)
            await queue.run(run)
        is_stopped = queue.state.stopped is not None
        if is_stopped and find_due_back(self._backend.cluster, self._entry, node):
            raise WorkflowFailed("moving its VMs back was interrupted")
        skipped = queue.state.having(ItemState.SKIPPED)
        stays = {each.vm: Stay(each.move.node, each.text, is_fault=True) for each in skipped}
        return stays | find_held(self._backend.cluster, {vm: targets[vm] for vm in stays})


async def _end_standby(run: Run, node: str, restarted: Collection[str]) -> None:
    """End the node's standby. If that is refused, try again with the VMs that prefer the node kept
    where they are: one of them may be unable to return, and they can be moved one by one."""
    try:
        await end_standby(run, node, confirmed=restarted)
    except (Refused, WorkflowFailed) as error:
        is_refusal = isinstance(error, Refused) or isinstance(error.__cause__, Refused)
        places = find_drawn_home(run.cluster, node)
        if not is_refusal or not places:
            raise
        await run.allowing(()).change(constraint_commands.pin(places), Stage.PREPARING)
        await end_standby(run, node, confirmed=restarted)


_PAUSED = {
    Pause.BEFORE: "{0} is evacuated and in standby",
    Pause.AFTER: "{0} is back, but still in standby",
}
