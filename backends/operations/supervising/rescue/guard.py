"""The rescues that the supervisor begins during a copy, without asking the operator again."""

from __future__ import annotations

from collections.abc import Callable

from backends.model.cluster import VM, Phase
from backends.model.commands import history_commands, resource_commands
from backends.model.errors import Refused
from backends.model.replace import replace
from backends.operations.checks.safeguards import Safeguard, list_holds
from backends.operations.outcome import Claim
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.supervising.rescue.jobs import end_copy
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.plan import make_intent
from backends.operations.supervising.rescue.sequence import finish_rescue
from backends.operations.supervising.rescue.start import rescue


async def guard_copy(run: Run, vm: VM, claim: Claim | None, on_held: Callable[[], None]) -> None:
    """Put a migrating VM into maintenance mode, let the migration end, reprobe the VM, and let
    Pacemaker manage it again.

    Its location constraints stay unless a move awaits it (`claim`). Raises `WorkflowFailed` and
    `NotPermitted`.
    """
    is_move = claim is not None and claim.is_move
    intent = replace(make_intent(run.cluster, vm, RescueMode.GUARD), keep=not is_move)
    if claim is not None:
        others = tuple(name for name in claim.confirmed if name != vm.id)
        intent = replace(
            intent,
            source=claim.source,
            target=claim.target,
            earlier=claim.removed,
            confirmed=others,
        )
    if claim is not None and claim.is_move:
        # The guard goes into the journal entry of the move.
        intent = replace(intent, calls=claim.calls, maintenance=None, at=run.entry.intent.at)
        await finish_rescue(run, intent, on_held)
        return
    needed = [resource_commands.hold(vm.id, vm.id), history_commands.reprobe(vm.id)]
    await run.require_permission(needed)
    with run.begin(intent) as part:
        await finish_rescue(part, replace(intent, at=part.entry.intent.at), on_held)


async def guard_and_abort(run: Run, vm: VM, source: str, protection: Safeguard | None) -> None:
    """Abort a migration under temporary maintenance mode, as `vmferry abort` does. If that is
    refused and the VM has `on-fail=block`, abort libvirt's job anyway. Raises `Refused` and
    `WorkflowFailed`."""
    try:
        await rescue(run, vm.id, RescueMode.ABORT, unasked=True)
    except Refused:
        if protection is None:
            raise
        await _hold_dependents(run, protection)
        await end_copy(run, vm, source)


async def _hold_dependents(run: Run, safeguard: Safeguard) -> None:
    """Put the resources that this VM's failed migration would stop into maintenance mode, unless
    the scheduler would then no longer move the VM."""
    vm, cluster = safeguard.vm, run.cluster
    begun = tuple(each for each in cluster.migrations if each.phase is not Phase.WAITING)
    losses = (pair for each in run.safeguards.companions for pair in each.losses)
    others = run.safeguards.tied - {lost for failed, lost in losses if failed == vm}
    holds = list_holds(replace(cluster, migrations=begun), run.safeguards, [vm], others)
    if holds and any(each.resource == vm for each in await run.backend.simulate(holds)):
        await run.during_copy(lambda _: holds, Stage.GUARDING)
