"""Keeps the resources that depend on a rescued VM in maintenance until it has been probed."""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence

from backends.analysis.op_history import calls
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.store import JournalEntry, Note
from backends.model import commands
from backends.model.change import Hold
from backends.model.cluster import Cluster, Fencing
from backends.model.errors import WorkflowFailed
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.core.bystanders import find_bystanders
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import (
    CLEARED_WITHIN_S,
    ProgressCallback,
    Stage,
    require_vm,
    send,
    sending,
    settled,
    wait_for,
)
from backends.operations.rescue.location import (
    ENDED_WITHIN_S,
    is_pending,
    locate_guest,
    probe_commands,
)


def with_holds(
    cluster: Cluster, inner: Sequence[Command], holds: Sequence[Hold]
) -> tuple[Command, ...]:
    """A held VM that is migrating is probed too, since its migration ends in maintenance."""
    migrating = [require_vm(cluster, hold.resource) for hold in holds if hold.migration]
    return (
        *(hold.begin for hold in holds),
        *inner,
        *(command for vm in migrating for command in probe_commands(cluster, vm)),
        *(hold.end for hold in holds),
    )


def recorded_holds(entry: JournalEntry) -> list[Hold]:
    notes = (line for line in entry.lines if isinstance(line, Note))
    return list({hold.resource: hold for note in notes for hold in note.holds}.values())


def record_holds(entry: JournalEntry, holds: tuple[Hold, ...]) -> None:
    if holds:
        text = f"holding {all_of(hold.resource for hold in holds)}"
        entry.write(Note(time.time(), Stage.PREPARING, text, holds=holds))


async def begin_holds(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """Put the recorded bystanders into maintenance."""
    holds = [hold for hold in recorded_holds(entry) if not _is_held(backend.cluster, hold)]
    for hold in holds:
        report(sending(entry.intent.vm, Stage.PREPARING, hold.begin))
        await send(backend, entry, Stage.PREPARING, hold.begin)
    await _wait_until_held(backend, entry, holds, held=True)


async def hold_bystanders(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """Hold what a probe of the VM would disturb now. Raises `WorkflowFailed` if that is not enough
    to keep all guests running."""
    cluster, name = backend.cluster, entry.intent.vm
    probes = probe_commands(cluster, require_vm(cluster, name))

    def until_release(holds: Sequence[Hold]) -> list[Command]:
        ends = {hold.end for hold in holds}
        return [each for each in with_holds(cluster, probes, holds) if each not in ends]

    bystanders = await find_bystanders(backend, name, until_release)
    if stopped := _unconfirmed_stops(cluster, entry, bystanders.actions):
        raise WorkflowFailed(
            f"{name} stays in maintenance mode: to probe it would stop {stopped}",
            fix=f"put {stopped} into maintenance mode; vmferry finishes this at its next start",
        )
    record_holds(entry, bystanders.holds)
    await begin_holds(backend, entry, report)


async def locate_bystanders(
    backend: Backend,
    entry: JournalEntry,
    fenced_before: Collection[Fencing],
    report: ProgressCallback,
) -> None:
    """Let the migrations of held VMs end, and have Pacemaker probe where these run."""
    for hold in recorded_holds(entry):
        if hold.migration is None:
            continue
        what = f"the end of the migration of {hold.resource}"
        vm = await wait_for(
            backend, hold.resource, lambda vm: not is_pending(vm), what, within_s=ENDED_WITHIN_S
        )
        source, target = hold.migration
        intent = replace(entry.intent, vm=vm.id, source=source, target=target, calls=calls(vm))
        await locate_guest(backend, entry, intent, fenced_before, report, ends=False)


async def end_holds(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """End each hold whose end stops no guest, and wait for the migrations that follow."""
    while release := await _choose_release(backend, entry):
        hold, actions = release
        report(sending(entry.intent.vm, Stage.RELEASING, hold.end))
        await send(backend, entry, Stage.RELEASING, hold.end)
        await _wait_until_held(backend, entry, [hold], held=False)
        if actions:
            await settled(backend, {action.primitive for action in actions})


async def _choose_release(
    backend: Backend, entry: JournalEntry
) -> tuple[Hold, Sequence[Action]] | None:
    for hold in _remaining_holds(backend.cluster, entry):
        actions = await predict_side_effects(backend, [hold.end])
        if not _unconfirmed_stops(backend.cluster, entry, actions):
            return hold, actions
    return None


def require_no_holds(cluster: Cluster, entry: JournalEntry, problem: str | None = None) -> None:
    """Raises `WorkflowFailed`, which names what is left in maintenance. `problem`: why the rescued
    VM is, too."""
    holds = _remaining_holds(cluster, entry)
    if not holds:
        return
    names = all_of(hold.resource for hold in holds)
    own = [commands.restore_maintenance(entry.intent.vm, entry.intent.maintenance)]
    ends = " and ".join(map(str, [*(hold.end for hold in holds), *(own if problem else ())]))
    entry.close("left in maintenance")
    left = f"the maintenance mode of {names} was not ended, because Pacemaker would stop a guest"
    raise WorkflowFailed(
        f"{problem}; {left}" if problem else left, fix=f"once that is safe, run: {ends}"
    )


def _remaining_holds(cluster: Cluster, entry: JournalEntry) -> list[Hold]:
    return [hold for hold in recorded_holds(entry) if _is_held(cluster, hold)]


def _is_held(cluster: Cluster, hold: Hold) -> bool:
    resource = cluster.vm(hold.resource) or cluster.resource(hold.resource)
    return resource is not None and resource.own_maintenance == "true"


def _unconfirmed_stops(cluster: Cluster, entry: JournalEntry, actions: Sequence[Action]) -> str:
    allowed = {entry.intent.vm, *entry.intent.confirmed}
    return ", ".join(vm for vm in stopped_guests(cluster, actions) if vm not in allowed)


async def _wait_until_held(
    backend: Backend, entry: JournalEntry, holds: Sequence[Hold], *, held: bool
) -> None:
    if holds:
        await wait_for(
            backend,
            entry.intent.vm,
            lambda _: all(_is_held(backend.cluster, hold) is held for hold in holds),
            f"the maintenance mode of {all_of(hold.resource for hold in holds)} to change",
            within_s=CLEARED_WITHIN_S,
        )
