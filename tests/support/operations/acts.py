"""Each operation as a front end carries it out: proposed, confirmed as shown, and run.

They take `report`, so they fit `carry_out` and `cut_short`. A test that changes the cluster between
plan and confirmation proposes by itself, and uses `confirm`.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.change import Change
from backends.model.errors import WorkflowFailed
from backends.model.migration import DEFAULT_POLICY, MigrationPolicy
from backends.operations.backlog import Backlog
from backends.operations.execution import run_proposal
from backends.operations.planning.completion import advise
from backends.operations.planning.proposal import AnyProposal, Context
from backends.operations.progress import ProgressCallback
from backends.operations.resume import describe, find_interrupted, resume
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.fence_test import propose_fence_test
from backends.operations.workflows.fixes.catalog import VmFix
from backends.operations.workflows.fixes.proposal import propose_fixes
from backends.operations.workflows.move.clear import propose_clear
from backends.operations.workflows.move.proposal import (
    MoveOptions,
    MoveProposal,
    propose_move,
)
from backends.operations.workflows.reboot.plan import RollingRebootPlan
from backends.operations.workflows.reboot.proposal import propose_end, propose_reboot, propose_rest
from backends.operations.workflows.rescue import propose_rescue
from backends.operations.workflows.unstandby import propose_unstandby

UNPROTECTED = MigrationPolicy(protect=False)


async def confirm(proposal: AnyProposal, report: ProgressCallback) -> None:
    await run_proposal(proposal, proposal.stakes.full_consent, report)


def sparing(proposal: AnyProposal) -> AnyProposal:
    """The part of it that stops no guest."""
    return proposal.fallback or proposal


async def planned_move(
    backend: Backend,
    vms: str | Sequence[str],
    node: str,
    journal: Journal,
    policy: MigrationPolicy = DEFAULT_POLICY,
    **options: bool,
) -> MoveProposal:
    context, names = (
        Context(backend, journal, policy=policy),
        [vms] if isinstance(vms, str) else vms,
    )
    return await propose_move(context, names, node, MoveOptions(**options))


async def move(
    backend: Backend,
    vms: str | Sequence[str],
    node: str,
    journal: Journal,
    report: ProgressCallback,
    policy: MigrationPolicy = DEFAULT_POLICY,
    **options: bool,
) -> None:
    await confirm(await planned_move(backend, vms, node, journal, policy, **options), report)


def backlog_of(first: MoveProposal, *more: MoveProposal) -> Backlog:
    """As the board makes it, of moves that were confirmed one after the other."""
    backlog = Backlog(first.context.backend, partial(advise, first.context))
    for proposal in (first, *more):
        backlog.add(proposal)
    return backlog


async def evacuate(
    backend: Backend,
    node: str,
    way: EvacuationWay,
    journal: Journal,
    report: ProgressCallback,
    *,
    allow_reboot: bool = False,
) -> None:
    proposal = await propose_evacuation(Context(backend, journal), node, way)
    await confirm(proposal if allow_reboot else sparing(proposal), report)


async def end_standby(
    backend: Backend, node: str, journal: Journal, report: ProgressCallback
) -> None:
    await confirm(await propose_unstandby(Context(backend, journal), node), report)


async def clear(backend: Backend, vm: str, journal: Journal, report: ProgressCallback) -> None:
    await confirm(await propose_clear(Context(backend, journal), vm), report)


async def rescue(
    backend: Backend, vm: str, mode: RescueMode, journal: Journal, report: ProgressCallback
) -> None:
    await confirm(await propose_rescue(Context(backend, journal), vm, mode), report)


async def make_change(
    backend: Backend, change: Change | str, journal: Journal, report: ProgressCallback
) -> None:
    await confirm(await propose_change(Context(backend, journal), change), report)


async def apply_fix(
    backend: Backend,
    fix: VmFix,
    journal: Journal,
    report: ProgressCallback,
    *,
    allow_reboot: bool = False,
) -> None:
    """Without `allow_reboot`, one that would stop the guest waits for its next stop."""
    proposal = await propose_fixes(Context(backend, journal), [fix])
    await confirm(proposal if allow_reboot else sparing(proposal), report)


async def prove_fencing(
    backend: Backend, node: str, journal: Journal, report: ProgressCallback
) -> None:
    await confirm(await propose_fence_test(Context(backend, journal), node), report)


async def rolling_reboot(
    backend: Backend, plan: RollingRebootPlan, journal: Journal, report: ProgressCallback
) -> None:
    await confirm(await propose_reboot(Context(backend, journal), plan), report)


async def continue_reboot(backend: Backend, journal: Journal, report: ProgressCallback) -> None:
    await confirm(await propose_rest(Context(backend, journal), accept_problems=False), report)


async def end_reboot(backend: Backend, journal: Journal, report: ProgressCallback) -> None:
    await confirm(await propose_end(Context(backend, journal)), report)


async def next_start(backend: Backend, journal: Journal) -> list[str]:
    """Finish what earlier runs have left. Returns all that is said of it, failures as well."""
    said: list[str] = []
    for entry in find_interrupted(backend, journal).entries:
        said.append(describe(entry.intent))
        try:
            await resume(backend, entry, lambda progress: said.append(progress.text))
        except WorkflowFailed as error:
            said.append(str(error))
    return said


async def go_on(backend: Backend, journal: Journal) -> None:
    """As after a new start: first what the last run has left, then the rolling reboot."""
    await next_start(backend, journal)
    await continue_reboot(backend, journal, lambda _: None)
