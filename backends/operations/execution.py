"""Carries out a proposal. Every operation that changes a cluster takes this path."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from backends.model.cluster import Cluster
from backends.model.errors import Refused, WorkflowFailed
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.feasibility import confirm_facts
from backends.operations.checks.state_losses import URGENT_WITHIN_S, find_losses, require_accepted
from backends.operations.outcome import describe_news
from backends.operations.planning.proposal import AnyProposal, Consent
from backends.operations.progress import Progress, ProgressCallback, Stage
from backends.operations.sending.heartbeat import SignOfLife
from backends.operations.sending.run import Run
from backends.operations.supervising.closing import ClosingCheck
from backends.operations.supervising.lifecycle import protect_permanently, supervise
from backends.operations.supervising.supervisor import start_operation


async def run_proposal(proposal: AnyProposal, consent: Consent, report: ProgressCallback) -> None:
    """Carry out a proposal. Raises `Refused` if nothing was sent; `WorkflowFailed` if the cluster
    does not meet its goal in the end, or if a guest came to harm."""
    backend = proposal.context.backend
    reports = _ResultHolder(proposal, report)
    try:
        async with _announce_power_run(proposal), safe_path(proposal, consent, reports.add) as run:
            await proposal.run(proposal, run)
            reports.has_ended = True
    except WorkflowFailed as harm:
        summary = reports.summary
        if summary is not None and proposal.goal and not any(proposal.goal(backend.cluster)):
            # The goal is met, but the closing check has found harm. The last line says both.
            both = WorkflowFailed(f"{summary}; but {harm.text}", fix=harm.fix)
            both.ending = harm.ending
            raise both from harm
        raise
    _require_goal(proposal, reports.result)
    if reports.result is not None:
        report(_update_result(reports.result, backend.cluster))


class _ResultHolder:
    """Passes an operation's reports on, but holds its result back until the closing check."""

    def __init__(self, proposal: AnyProposal, report: ProgressCallback) -> None:
        self._proposal = proposal
        self._report = report
        self.result: Progress | None = None
        """The report of success that is held back."""
        self.has_ended = False
        """Whether the workflow has returned, so that only cleanup and the closing check report."""

    @property
    def summary(self) -> str | None:
        """The finished workflow's success message, unless that is about a single VM."""
        if self.has_ended and self.result is not None and not self.result.vm:
            return self.result.text
        return None

    def add(self, progress: Progress) -> None:
        """Pass a report on, or hold it back if it may be the operation's result."""
        if self.result is not None and not self.has_ended:
            # The workflow goes on, so that was only the result of a step.
            earlier, self.result = self.result, None
            self._report(earlier)
        is_result = progress.stage is Stage.DONE and progress.vm in ("", self._proposal.name)
        if is_result and self.result is None:
            vm = self._proposal.context.backend.cluster.vm(progress.vm)
            present_node = vm.node if vm else None
            self.result = replace(progress, node=progress.node or present_node)
        else:
            self._report(progress)


def _require_goal(proposal: AnyProposal, result: Progress | None) -> None:
    """Raise `WorkflowFailed` if the cluster does not meet the proposal's goal now."""
    if not proposal.goal:
        return
    if result is not None and result.partial:
        return  # It has said itself that work is left.
    clauses = list(proposal.goal(proposal.context.backend.cluster))
    if not clauses:
        return
    if result is not None:
        clauses.append(_describe_past(result))
    raise WorkflowFailed("; ".join(clauses), fix="`vmferry since 10m` shows what else has happened")


def _update_result(result: Progress, cluster: Cluster) -> Progress:
    """Return the success message, with its VM's present state if the VM has moved or stopped
    since."""
    places = {result.vm: result.node} if result.node else {}
    news = describe_news(places, cluster)
    if not news:
        return result
    if result.holds_anywhere:
        return replace(result, text=f"{result.text}; {news[0]}")
    return replace(result, text=f"{news[0]}; {_describe_past(result)}")


@asynccontextmanager
async def _announce_power_run(proposal: AnyProposal) -> AsyncIterator[None]:
    """Let every vmferry see that a shutdown or a start of the cluster is still running."""
    backend = proposal.context.backend
    name = proposal.traits.power_run
    if name is None or backend.writer is None:
        yield
        return
    async with SignOfLife(backend, name) as life:
        life.show_in_background()
        yield


def _describe_past(result: Progress) -> str:
    """Word a result that is no longer true as a clause that begins with "before that"."""
    if result.result:
        return f"before that, it was on {result.node}"
    return f"before that, {result.text}"


@asynccontextmanager
async def safe_path(
    proposal: AnyProposal, consent: Consent, report: ProgressCallback
) -> AsyncIterator[Run]:
    """Check the operator's consent, repeat the plan's safety checks, and yield the `Run` that sends
    commands. Supervise its migrations, and verify afterwards that no guest came to harm."""
    backend, journal = proposal.context.backend, proposal.context.journal
    actions, stopped = proposal.work.actions, proposal.stakes.stopped
    async with start_operation(backend, journal, report) as run:
        require_possible(proposal)
        _require_consent(proposal, consent)
        await confirm_facts(backend, proposal.work.facts, allow_unchecked=consent.unchecked)
        run = _with_consent(run, proposal, consent)
        if proposal.traits.is_urgent and stopped:
            # A rescue cannot turn back once it has begun, so its losses are checked now.
            losses = await find_losses(backend, stopped, actions, within_s=URGENT_WITHIN_S)
            require_accepted(losses.known, consent.losses)
        if proposal.traits.stops_cluster:
            yield run  # No Pacemaker is left to answer a closing check.
            return
        consented = (*consent.stopped, *proposal.stakes.dead)
        companions = proposal.migrations.safeguards.companions
        check = ClosingCheck(run, consented, actions, proposal.name, companions=companions)
        async with check.watching(), supervise(run):
            await protect_permanently(run)
            yield run
            await check.settle()
        await run.remove_expired()


def _with_consent(run: Run, proposal: AnyProposal, consent: Consent) -> Run:
    """Return the run with what the plan has shown and the operator has confirmed."""
    work = proposal.work
    unchecked = [action.resource for action in work.facts.actions] if consent.unchecked else []
    return replace(
        run,
        unchecked=unchecked,
        findings=work.facts.report,
        doubts={*work.facts.not_checked},
        terms=proposal.migrations.terms,
        forecasts=proposal.migrations.safeguards.forecasts,
        overcommitted=[each.resource for each in work.actions if each.target in consent.overfilled],
        adopted=frozenset(record.key for record in work.adopted),
        constraints=work.constraints,
        losses=consent.losses,
        restarting=proposal.restarting,
    )


def require_possible(proposal: AnyProposal) -> None:
    """Raise `Refused` if the plan has found that the proposal cannot be carried out."""
    if proposal.refusal is not None:
        raise Refused(proposal.refusal, fix="nothing was changed")


def _require_consent(proposal: AnyProposal, consent: Consent) -> None:
    """Raise `Refused` unless the consent covers each stop, overfilled node, loss and unanswered
    check of the plan."""
    if missing := [vm for vm in proposal.stakes.stopped if vm not in consent.stopped]:
        raise Refused(f"shutting down {all_of(missing)} was not confirmed")
    if missing := [node for node in proposal.stakes.overfilled if node not in consent.overfilled]:
        raise Refused(f"overfilling {all_of(missing)} was not confirmed")
    require_accepted(proposal.stakes.losses, consent.losses)
    if proposal.stakes.needs_unchecked and not consent.unchecked:
        raise Refused(f"not checked, and not confirmed: {'; '.join(proposal.briefing.not_checked)}")
