"""Guards the migrations that a change has caused, if they would end in a restart of the guest."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from backends.backend import Backend
from backends.model.errors import Refused
from backends.workflows.abort_or_recover_migration import rescue
from backends.workflows.abort_or_recover_steps import RescueMode
from backends.workflows.detect_migrations_that_would_restart import (
    EndangeredCopies,
    UntrackedCopies,
)
from backends.workflows.journal import Journal
from backends.workflows.shared_steps import Progress, ProgressCallback, Stage


class MigrationGuard:
    def __init__(self, backend: Backend, journal: Journal, report: ProgressCallback) -> None:
        self._backend = backend
        self._journal = journal
        self._report = report
        self._untracked = UntrackedCopies()
        self._endangered = EndangeredCopies(backend)

    async def check(self, resources: Collection[str]) -> None:
        """Call it with each new state. If it guards a VM, it returns when that has ended. Raises
        `WorkflowFailed`."""
        endangered = await self._endangered.find(resources)
        cluster = self._backend.cluster
        vms = [vm for vm in cluster.vms if vm.id in resources]
        lost = {vm.id for vm in vms if self._untracked.is_untracked(cluster, vm)}
        await asyncio.gather(*map(self._guard, lost | endangered))

    async def _guard(self, vm: str) -> None:
        try:
            await rescue(
                self._backend, vm, RescueMode.GUARD, self._journal, self._report, keep=True
            )
        except Refused as error:
            self._report(Progress(vm, Stage.FOLLOWING, f"{vm} cannot be guarded: {error.what}"))
