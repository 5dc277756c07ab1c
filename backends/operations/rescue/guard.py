"""Guards the migrations that a change has caused, if they would end in a restart of the guest."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from backends.model.errors import Refused
from backends.operations.core.run import Run
from backends.operations.core.steps import Stage
from backends.operations.rescue.hazards import EndangeredCopies, UntrackedCopies
from backends.operations.rescue.run import rescue
from backends.operations.rescue.steps import RescueMode


class MigrationGuard:
    def __init__(self, run: Run) -> None:
        self._run = run
        self._untracked = UntrackedCopies()
        self._endangered = EndangeredCopies(run.backend)

    async def check(self, resources: Collection[str]) -> None:
        """Call it with each new state. If it guards a VM, it returns when that has ended. Raises
        `WorkflowFailed`."""
        endangered = await self._endangered.find(resources)
        cluster = self._run.cluster
        vms = [vm for vm in cluster.vms if vm.id in resources]
        lost = {vm.id for vm in vms if self._untracked.is_untracked(cluster, vm)}
        await asyncio.gather(*map(self._guard, lost | endangered))

    async def _guard(self, vm: str) -> None:
        try:
            await rescue(self._run, vm, RescueMode.GUARD, keep=True)
        except Refused as error:
            self._run.about(vm).say(Stage.FOLLOWING, f"{vm} cannot be guarded: {error.what}")
