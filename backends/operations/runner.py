"""Carries out a proposal. Every operation that changes a cluster takes this path."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from backends.model.errors import Refused
from backends.model.text import all_of
from backends.operations.core.closing import ClosingCheck
from backends.operations.core.facts import confirm_facts
from backends.operations.core.proposal import AnyProposal, Consent
from backends.operations.core.safeguards import Safeguards
from backends.operations.core.steps import Progress, ProgressCallback, Stage, require_writer
from backends.operations.rescue.supervision import supervise


async def run_proposal(proposal: AnyProposal, consent: Consent, report: ProgressCallback) -> None:
    """Raises `Refused` if nothing was sent; `WorkflowFailed` if the operation did not complete, or
    if a guest came to harm."""
    result: list[Progress] = []

    def hold_result(progress: Progress) -> None:
        """Success is reported only after the closing check."""
        if result:
            report(result.pop())
        if progress.stage is Stage.DONE and progress.vm in ("", proposal.name):
            result.append(progress)
        else:
            report(progress)

    async with safe_path(proposal, consent, hold_result):
        await proposal.run(proposal, hold_result)
    if result:
        report(result.pop())


@asynccontextmanager
async def safe_path(
    proposal: AnyProposal, consent: Consent, report: ProgressCallback
) -> AsyncIterator[None]:
    """All that surrounds the commands of an operation."""
    backend, journal = proposal.context.backend, proposal.context.journal
    require_writer(backend)
    require_possible(proposal)
    _require_consent(proposal, consent)
    check = ClosingCheck(backend, journal, consent.stopped, proposal.actions)
    safeguards = Safeguards() if proposal.in_turns else proposal.safeguards
    facts = confirm_facts(backend, proposal.facts, allow_unchecked=consent.unchecked)
    async with facts, check.watching(), supervise(backend, journal, safeguards, report):
        yield
        await check.settle()


def require_possible(proposal: AnyProposal) -> None:
    """Raises `Refused`."""
    if proposal.refusal is not None:
        raise Refused(proposal.refusal, fix="nothing was changed")


def _require_consent(proposal: AnyProposal, consent: Consent) -> None:
    if missing := [vm for vm in proposal.stopped if vm not in consent.stopped]:
        raise Refused(f"the stop of {all_of(missing)} was not confirmed")
    if proposal.needs_unchecked and not consent.unchecked:
        raise Refused(f"not checked, and not confirmed: {'; '.join(proposal.not_checked)}")
