"""The first half of a move: journal it, check it once more, and send it in one write."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from backends.analysis.constraints import removed_by_move
from backends.analysis.moves.queue import QueueItem
from backends.analysis.op_history import calls
from backends.backend import Backend
from backends.journal.store import Intent, Journal, JournalEntry
from backends.model import commands
from backends.model.errors import Refused, VmferryError
from backends.model.plan import Plan, VerdictKind
from backends.model.text import all_of
from backends.operations.core.preflight import (
    can_run_together,
    clear_old_history,
    commands_of_move,
    moved_vms,
    require_live,
    require_permission,
)
from backends.operations.core.steps import (
    Progress,
    ProgressCallback,
    Stage,
    has_no_migration,
    report_until_no_migration,
    require_vm,
    require_writer,
    send_for,
    sending,
)


def open_entries(
    backend: Backend, plans: Sequence[Plan], journal: Journal, queue: Sequence[QueueItem] = ()
) -> list[JournalEntry]:
    """Create a journal entry for each VM of these plans. Nothing is sent yet.

    Raises `Refused`, and `BadConfiguration` if the journal cannot be written.
    """
    require_writer(backend)
    for plan in plans:
        if plan.verdict.kind is VerdictKind.REFUSED:
            raise Refused("; ".join(plan.verdict.reasons))
    moves = [(require_vm(backend.cluster, vm), plan) for plan in plans for vm in plan.vms]
    entries: list[JournalEntry] = []
    try:
        for vm, plan in moves:
            item = next((each for each in queue if each.vm == vm.id), None)
            intent = Intent(
                kind="move",
                cluster=backend.cluster.name,
                vm=vm.id,
                source=vm.node,
                target=plan.node,
                reboot=plan.verdict.restarts(vm.id),
                at=time.time(),
                confirmed=plan.verdict.reboots,
                calls=calls(vm),
                keep=plan.keep,
                removed=() if plan.keep else removed_by_move(vm, plan.node),
                queued_at=item.queued_at if item else None,
                undoes=item.move.undoes if item else None,
            )
            entries.append(journal.create_entry(intent, backend.cluster))
    except VmferryError:
        for entry in entries:
            entry.release()
        raise
    return entries


async def send_moves(
    backend: Backend,
    entries: Sequence[JournalEntry],
    plans: Sequence[Plan],
    report: ProgressCallback,
) -> None:
    """Send these moves to the cluster in one write, once no other migration is running.

    Raises `Refused` if the moves are no longer what was confirmed; then their entries are closed.
    """
    vms = tuple(entry.intent.vm for entry in entries)
    for entry in entries:
        vm, target = entry.intent.vm, entry.intent.target
        report(Progress(vm, Stage.PREPARING, f"moving {vm} to {target}"))
    check = partial(_wait_until_as_confirmed, backend, plans, report)
    moving = [(require_vm(backend.cluster, vm), plan.node) for plan in plans for vm in plan.vms]
    needed = [command for vm, node in moving for command in commands_of_move(vm, node)]
    try:
        await require_permission(backend, vms[0], needed, report)
        await check()
        cleared = [
            await clear_old_history(
                backend, entry, entry.intent.vm, entry.intent.target or "", report
            )
            for entry in entries
        ]
        if any(cleared):
            await check()  # the cluster has changed, and time has passed
    except VmferryError as error:
        for entry in entries:
            entry.close(f"not sent: {error.what}")
        raise
    command = commands.moves({entry.intent.vm: entry.intent.target or "" for entry in entries})
    for vm in vms:
        report(sending(vm, Stage.MOVING, command))
    await send_for(backend, entries, Stage.MOVING, command)
    # An older cluster state lacks the constraint, as if the move had been cancelled.
    with suppress(VmferryError):
        await backend.refresh()


async def _wait_until_as_confirmed(
    backend: Backend, plans: Sequence[Plan], report: ProgressCallback
) -> None:
    """Wait until no migration is running and the moves can be sent as they were confirmed. Raises
    `Refused` if they no longer can."""
    checked = False
    while not (checked and has_no_migration(backend.cluster)):  # the checks may take a while
        await report_until_no_migration(backend, plans[0].vms[0], report)
        await _require_live(backend, plans, report)
        await backend.refresh()
        await _require_no_worse(backend, plans)
        checked = True


async def _require_live(backend: Backend, plans: Sequence[Plan], report: ProgressCallback) -> None:
    """Raises `Refused` if a migration would fail of which the confirmed plan does not say so."""
    accepted = {
        vm for plan in plans for vm in (*plan.verdict.reboots, *plan.verdict.expected_failures)
    }
    own = {vm: plan.node for plan in plans for vm in plan.vms}
    beside = moved_vms(backend, [action for plan in plans for action in plan.verdict.actions])
    accepted |= beside.keys() - own.keys()
    full = [plan for plan in plans if plan.verdict.kind is VerdictKind.NO_ROOM]
    does_not_fit = [vm for plan in full for vm in plan.vms]
    await require_live(backend, beside | own, report, accepted, does_not_fit=does_not_fit)


async def _require_no_worse(backend: Backend, plans: Sequence[Plan]) -> None:
    """Plan again if the cluster has changed. Raises `Refused` if a verdict has become worse."""
    cluster = await backend.wait_for_answer()
    if silence := cluster.stale_pacemaker():
        raise Refused(f"Pacemaker does not answer on any node: {silence.reason}", fix="try again")
    if all(plan.verdict.version == cluster.version for plan in plans):
        return
    for plan in plans:
        new = (await backend.plan(plan.vms, plan.node, keep=plan.keep)).verdict
        if not new.no_worse_than(plan.verdict):
            raise Refused(
                f"the cluster has changed since the plan was made: it is now {new.kind.value}"
                + (f" ({new.reasons[0]})" if new.reasons else ""),
                fix="check the new plan",
            )
    if len(plans) > 1 and not await can_run_together(backend, plans):
        names = all_of(vm for plan in plans for vm in plan.vms)
        raise Refused(
            f"the cluster has changed since: {names} can no longer migrate in parallel",
            fix="move them one after the other",
        )
