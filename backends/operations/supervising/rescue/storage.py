"""Keep the storage on a migration's target running until the migrating VM has been probed.

After an abort, Pacemaker counts the VM as active on the target too, and may not stop it. If a clone
that the VM needs has to stop there, as in a standby, that stop then waits for no VM at all (2.1.5
and 3.0.3). The unmount would kill the target's own guests while they are leaving.
"""

from __future__ import annotations

from backends.analysis.moves.exclusions import list_stopping_services
from backends.model.commands import resource_commands
from backends.operations.checks.bystanders import find_dependents, plan_hold
from backends.operations.progress import Stage
from backends.operations.sending.run import Run


async def hold_storage(run: Run, vm: str, target: str) -> None:
    """Put the services that the VM needs into maintenance mode, if Pacemaker is about to stop them
    on the target. The VM's rescue ends that. Raises what `Run.during_copy` raises."""
    stopping = list_stopping_services(run.cluster, target, await run.backend.simulate(()))
    dependents = await find_dependents(run.backend, stopping)
    needed = (plan_hold(run.cluster, name) for name in stopping if vm in dependents[name])
    why = f", so that it does not stop under the guests of {target}"
    names = dict.fromkeys(hold.resource for hold in needed if hold)
    if holds := [resource_commands.hold(name, vm, why) for name in names]:
        await run.during_copy(lambda _: holds, Stage.GUARDING)
