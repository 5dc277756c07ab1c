"""Fixes that wait for the next stop of their VM.

Such a fix stays open in the journal, without a lock. It is applied by the vmferry that sees its VM
stopped everywhere, while the scheduler would leave it so. If the VM is stopped and started while no
vmferry runs, or if Pacemaker restarts it in one transition, the fix keeps waiting.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing, suppress
from pathlib import Path
from typing import TypeGuard

from msgspec import Struct

from backends.backend import Backend, ticking
from backends.journal.intents import FixIntent
from backends.journal.store import Intent, Journal, JournalEntry
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError, WorkflowFailed
from backends.model.plan import Command
from backends.operations.workflows.fixes.catalog import When, in_short, is_fully_stopped
from backends.operations.workflows.fixes.run import is_permanently_stopped


class DeferredFix(Struct, frozen=True):
    """A fix that waits. `at`: when it was confirmed, in epoch seconds."""

    vm: str
    commands: tuple[Command, ...]
    at: float
    path: Path

    def __str__(self) -> str:
        return f"{in_short(self.commands)}: {When.AT_NEXT_STOP}"


def waiting(journal: Journal, cluster: Cluster) -> tuple[DeferredFix, ...]:
    """Return the fixes in the journal that wait for their VM's next stop, the oldest first."""
    return tuple(
        DeferredFix(intent.vm, intent.commands, intent.at, path)
        for path, intent in journal.unfinished(cluster)
        if waits(intent)
    )


def waits(intent: Intent) -> TypeGuard[FixIntent]:
    """Return whether this journal entry is a fix that waits for its VM's next stop."""
    return isinstance(intent, FixIntent) and intent.when == When.AT_NEXT_STOP


def is_due(cluster: Cluster, intent: FixIntent) -> bool:
    """Return whether a waiting fix can be finished now: its VM is stopped or no longer exists. The
    scheduler is not asked."""
    vm = cluster.vm(intent.vm)
    return vm is None or is_fully_stopped(cluster, vm)


def cancel(journal: Journal, each: DeferredFix) -> bool:
    """Cancel a waiting fix. The result is `False` if it has already begun or ended."""
    entry = journal.lock(each.path)
    if entry is None:
        return False
    entry.close("called off")
    return True


async def due_fixes(backend: Backend, journal: Journal) -> AsyncGenerator[JournalEntry]:
    """Yield the journal entry of each waiting fix, locked, as soon as its VM is stopped for good;
    `resume` finishes it. One that fails is yielded again at the VM's next stop. Ends with the
    connection."""
    yielded: set[Path] = set()
    with suppress(WorkflowFailed):
        async with aclosing(ticking(backend)) as states:
            async for cluster in states:
                due = list(_list_due(journal, cluster))
                yielded &= {each.path for each in due}
                for each in due:
                    if each.path in yielded or not await _is_known_to_stay_stopped(
                        backend, each.vm
                    ):
                        continue
                    entry = journal.lock(each.path)
                    if entry is not None:
                        yielded.add(each.path)
                        yield entry


def _list_due(journal: Journal, cluster: Cluster) -> Iterator[DeferredFix]:
    """Yield the waiting fixes whose VMs are stopped everywhere."""
    stopped = {vm.id for vm in cluster.vms if not vm.nodes and is_fully_stopped(cluster, vm)}
    if stopped:  # otherwise the journal need not be read
        yield from (each for each in waiting(journal, cluster) if each.vm in stopped)


async def _is_known_to_stay_stopped(backend: Backend, vm: str) -> bool:
    """Return whether the scheduler answers, and would leave this VM stopped."""
    try:
        return await is_permanently_stopped(backend, vm)
    except VmferryError:
        return False  # the next cluster state asks again
