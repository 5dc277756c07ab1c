"""Takes back the `on-fail=block` that an earlier version has set until the end of a rolling
reboot. Now each migration has its own."""

from __future__ import annotations

from backends.analysis.op_history import failed_migration
from backends.backend import Backend
from backends.journal.store import JournalEntry
from backends.model.errors import Refused
from backends.model.plan import Command
from backends.model.record import Record
from backends.operations.sending.marks import new_owner
from backends.operations.sending.run import Run
from backends.pacemaker.cib.editor import Editor
from backends.pacemaker.cib.overrides import as_records


async def plan_unprotect(backend: Backend, entry: JournalEntry) -> tuple[Command, ...]:
    """Return the commands that revert the `on-fail=block` which an older vmferry has set for this
    rolling reboot."""
    if not (records := _list_records(entry)):
        return ()
    editor = Editor(await backend.configuration(), new_owner(""), backend.read_clock())
    return tuple(filter(None, [editor.write((), records)]))


async def unprotect(run: Run) -> None:
    """Revert the `on-fail=block` that an older vmferry has set for this rolling reboot. Raises
    `Refused` if Pacemaker would then stop a VM whose migration has failed."""
    records = _list_records(run.entry)

    async def require_no_failure() -> None:
        """Raise `Refused` if a VM has a failed migration, and would be stopped without
        `on-fail=block`."""
        vms = filter(None, (run.cluster.vm(record.resource) for record in records))
        if failed := [vm.id for vm in vms if failed_migration(vm)]:
            raise Refused(
                f"without on-fail=block, Pacemaker would now stop {', '.join(failed)}",
                fix=" and ".join(f"`vmferry abort {vm}`" for vm in failed),
            )

    if records:
        await run.revert(lambda _: records, check=require_no_failure)


def _list_records(entry: JournalEntry) -> list[Record]:
    """Return the `on-fail=block` settings that the entry has noted, as records to revert."""
    return as_records(each for note in entry.notes for each in note.blocked)
