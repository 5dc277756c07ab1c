"""`on-fail=block` for the time of a rolling reboot: at its end the configuration is as before."""

from __future__ import annotations

import time
from collections.abc import Sequence

from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.store import JournalEntry, Note
from backends.model.errors import Refused
from backends.model.plan import Command
from backends.operations.core import protection
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import (
    ProgressCallback,
    Stage,
    require_vm,
    send,
    sending,
    wait_until_no_migration,
)
from backends.operations.reboot.progress import Mark, notes
from backends.pacemaker.cib.overrides import overridden_by, restoring


async def protect(
    backend: Backend, entry: JournalEntry, vms: Sequence[str], report: ProgressCallback
) -> None:
    """Note what the operations of these VMs are like now, and set `on-fail=block` on them."""
    await wait_until_no_migration(backend)
    if commands := protection.protections([require_vm(backend.cluster, vm) for vm in vms]):
        blocked = overridden_by(await backend.configuration(), commands)
        entry.write(Note(time.time(), Mark.PROTECTED, Mark.PROTECTED.value, blocked=blocked))
        await protection.set_on_fail_block(backend, vms, report)


async def unprotecting(
    backend: Backend, entry: JournalEntry | None, protections: Sequence[Command] = ()
) -> tuple[Command, ...]:
    """The commands that take `on-fail=block` back where this rolling reboot has set it.
    `protections`: commands that are going to set it before."""
    noted = notes(entry, Mark.PROTECTED) if entry is not None else ()
    blocked = [operation for note in noted for operation in note.blocked]
    if not (blocked or protections):
        return ()
    cib = await backend.configuration()
    return restoring(cib, (*blocked, *overridden_by(cib, protections)), protections)


async def unprotect(backend: Backend, entry: JournalEntry, report: ProgressCallback) -> None:
    """Take `on-fail=block` back. Raises `Refused` if only that keeps a guest running."""
    commands = await unprotecting(backend, entry)
    if not commands:
        return
    await wait_until_no_migration(backend)
    effects = await predict_side_effects(backend, commands)
    if stopped := stopped_guests(backend.cluster, effects):
        raise Refused(
            f"without on-fail=block, Pacemaker would now stop {', '.join(stopped)}",
            fix=" and ".join(f"`vmferry abort {vm}`" for vm in stopped),
        )
    for command in commands:
        await wait_until_no_migration(backend)
        report(sending("", Stage.CLEARING, command))
        await send(backend, entry, Stage.CLEARING, command)
