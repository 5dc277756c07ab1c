"""Carries out a proposal. Every operation that changes a cluster takes this path."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from backends.model.errors import Refused, WorkflowFailed
from backends.model.power import POWER_RUNS
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.facts import confirm_facts
from backends.operations.checks.losses import URGENT_WITHIN_S, find_losses, require_accepted
from backends.operations.outcome import describe_news
from backends.operations.planning.proposal import AnyProposal, Consent
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.sending.heartbeat import SignOfLife
from backends.operations.sending.run import Run
from backends.operations.supervising.closing import ClosingCheck
from backends.operations.supervising.journal import protect_permanently, supervise
from backends.operations.supervising.supervisor import start_operation
from backends.operations.workflows.power.journal import DOING


async def run_proposal(proposal: AnyProposal, consent: Consent, report: ProgressCallback) -> None:
    """Carry out a proposal. Raises `Refused` if nothing was sent; `WorkflowFailed` if the cluster
    does not meet its goal in the end, or if a guest came to harm."""
    backend = proposal.context.backend
    result: list[Progress] = []
    has_ended = False

    def hold_result(progress: Progress) -> None:
        """Success is reported only after the closing check."""
        if result and not has_ended:
            report(result.pop())
        if not result and progress.stage is Stage.DONE and progress.vm in ("", proposal.name):
            vm = backend.cluster.vm(progress.vm)
            result.append(replace(progress, node=progress.node or (vm.node if vm else None)))
        else:
            report(progress)

    try:
        async with _announce_power_run(proposal), safe_path(proposal, consent, hold_result) as run:
            await proposal.run(proposal, run)
            has_ended = True
    except WorkflowFailed as harm:
        has_summary = has_ended and result and not result[0].vm
        if has_summary and proposal.goal and not any(proposal.goal(backend.cluster)):
            raise WorkflowFailed(f"{result[0].text}; but {harm.text}", fix=harm.fix) from harm
        raise
    is_partial = any(last.partial for last in result)
    if proposal.goal and not is_partial and (lacking := [*proposal.goal(backend.cluster)]):
        raise WorkflowFailed(
            "; ".join((*lacking, *map(_describe_past, result))),
            fix="`vmferry since 10m` shows what else has happened",
        )
    for last in result:
        news = describe_news({last.vm: last.node} if last.node else {}, backend.cluster)
        report(replace(last, text=f"{news[0]}; {_describe_past(last)}" if news else last.text))


@asynccontextmanager
async def _announce_power_run(proposal: AnyProposal) -> AsyncIterator[None]:
    """Let every vmferry see that a shutdown or a start of the cluster is still running."""
    backend = proposal.context.backend
    name = next((name for name in POWER_RUNS if DOING[name] == proposal.doing), None)
    if name is None or backend.writer is None:
        yield
        return
    async with SignOfLife(backend, name) as life:
        life.show_in_background()
        yield


def _describe_past(result: Progress) -> str:
    return f"before that, {f'it was on {result.node}' if result.result else result.text}"


@asynccontextmanager
async def safe_path(
    proposal: AnyProposal, consent: Consent, report: ProgressCallback
) -> AsyncIterator[Run]:
    """Check consent and facts, and yield a supervised `Run` whose guests are checked at its end."""
    backend, journal = proposal.context.backend, proposal.context.journal
    async with start_operation(backend, journal, report) as run:
        require_possible(proposal)
        _require_consent(proposal, consent)
        await confirm_facts(backend, proposal.work.facts, allow_unchecked=consent.unchecked)
        unchecked = [action.resource for action in proposal.work.facts.actions if consent.unchecked]
        adopted = frozenset(record.key for record in proposal.work.adopted)
        run = replace(
            run,
            unchecked=unchecked,
            terms=proposal.migrations.terms,
            forecasts=proposal.migrations.safeguards.forecasts,
            overcommitted=[
                a.resource for a in proposal.work.actions if a.target in consent.overfilled
            ],
            adopted=adopted,
            bans=proposal.work.bans,
            losses=consent.losses,
            restarting=proposal.restarting,
        )
        if (
            proposal.traits.is_urgent and proposal.stakes.stopped
        ):  # A rescue cannot turn back once it has begun.
            losses = await find_losses(
                backend, proposal.stakes.stopped, proposal.work.actions, within_s=URGENT_WITHIN_S
            )
            require_accepted(losses.known, consent.losses)
        if proposal.traits.stops_cluster:
            yield run
            return
        consented = (*consent.stopped, *proposal.stakes.dead)
        check = ClosingCheck(
            run,
            consented,
            proposal.work.actions,
            proposal.name,
            companions=proposal.migrations.safeguards.companions,
        )
        async with check.watching(), supervise(run):
            await protect_permanently(run)
            yield run
            await check.settle()


def require_possible(proposal: AnyProposal) -> None:
    """Raises `Refused`."""
    if proposal.refusal is not None:
        raise Refused(proposal.refusal, fix="nothing was changed")


def _require_consent(proposal: AnyProposal, consent: Consent) -> None:
    if missing := [vm for vm in proposal.stakes.stopped if vm not in consent.stopped]:
        raise Refused(f"the stop of {all_of(missing)} was not confirmed")
    if missing := [node for node in proposal.stakes.overfilled if node not in consent.overfilled]:
        raise Refused(f"overfilling {all_of(missing)} was not confirmed")
    require_accepted(proposal.stakes.losses, consent.losses)
    if proposal.stakes.needs_unchecked and not consent.unchecked:
        raise Refused(f"not checked, and not confirmed: {'; '.join(proposal.briefing.not_checked)}")
