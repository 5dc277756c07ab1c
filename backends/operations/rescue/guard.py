"""Guards the migrations of an operation, if they would end in a restart of the guest."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from contextlib import aclosing

from backends.backend import ticking
from backends.model.errors import Refused, VmferryError
from backends.model.record import Life
from backends.operations.core.run import Run
from backends.operations.core.steps import Stage
from backends.operations.rescue.hazards import EndangeredCopies, UntrackedCopies
from backends.operations.rescue.run import rescue
from backends.operations.rescue.steps import RescueMode


def list_taken(run: Run) -> set[str]:
    """The VMs that another operation has in hand now. That one guards and recovers them."""
    others = (each for each in run.cluster.records if each.run != run.life.run)
    return {each.resource for each in others if each.life is not Life.ABANDONED}


class MigrationGuard:
    def __init__(self, run: Run) -> None:
        self._run = run
        self._untracked = UntrackedCopies()
        self._endangered = EndangeredCopies(run.backend)
        self._checking = asyncio.Lock()
        self.errors: list[VmferryError] = []
        """Those that `follow` has met."""

    async def follow(self) -> None:
        """Guard each migration of the plan that nobody else follows: that of a VM which moves
        along, makes room or returns."""
        run = self._run
        planned = {each.vm for each in run.safeguards.vms}
        async with aclosing(ticking(run.backend)) as states:
            async for cluster in states:
                if cluster.stale_pacemaker() is None:
                    async with self._checking:
                        try:
                            await self.check(planned.difference(*run.followed, list_taken(run)))
                        except VmferryError as error:
                            self.errors.append(error)

    async def finish(self) -> bool:
        """Wait until `follow` has no VM in hand. Returns whether it had to wait."""
        was_busy = self._checking.locked()
        async with self._checking:
            return was_busy

    async def check(self, resources: Collection[str]) -> None:
        """Call it with each new state. If it guards a VM, it returns when that has ended. Raises
        `WorkflowFailed`."""
        endangered = await self._endangered.find(resources)
        cluster = self._run.cluster
        # It has to see the end of each copy, also of one that is no longer among these.
        untracked = {vm.id for vm in cluster.vms if self._untracked.is_untracked(cluster, vm)}
        lost = untracked.intersection(resources)
        guards = map(self._guard, sorted(lost | endangered))
        for error in filter(None, await asyncio.gather(*guards, return_exceptions=True)):
            raise error

    async def _guard(self, vm: str) -> None:
        try:
            await rescue(self._run, vm, RescueMode.GUARD, keep=True)
            self._untracked.forget(vm)
        except Refused as error:
            self._run.about(vm).say(Stage.FOLLOWING, f"{vm} cannot be guarded: {error.what}")
