"""Makes a proposal that nothing can refuse out of the plan of a shutdown."""

from __future__ import annotations

from backends.model.overview import Fate, Overview, Row
from backends.model.replace import replace
from backends.model.text import span_text
from backends.operations.planning.proposal import Context, Level, Proposal, Remark
from backends.operations.sending.run import Run
from backends.operations.workflows.power.deadline.clock import Clock, attempt
from backends.operations.workflows.power.deadline.outcome import ShutdownResult
from backends.operations.workflows.power.deadline.run import TimedShutdown
from backends.operations.workflows.power.shutdown.options import ShutdownOptions
from backends.operations.workflows.power.shutdown.plan import ShutdownPlan
from backends.operations.workflows.power.shutdown.proposal import draft_shutdown, propose_shutdown

_UNATTENDED_PLAN_S = 3.0
"""The run does not need the plan, and its time is taken from the guests."""
_ATTENDED_PLAN_S = 20.0


async def propose_in_time(
    context: Context, options: ShutdownOptions, outcome: ShutdownResult
) -> Proposal[ShutdownPlan]:
    """Propose a shutdown with a deadline. If planning fails or takes too long, the proposal has no
    details, but still runs. Its run writes the result into `outcome`."""
    within_s = options.within_s
    assert within_s is not None

    async def carry_out(_proposal: Proposal[ShutdownPlan], run: Run) -> None:
        await TimedShutdown(run, options, Clock(within_s, options.began), outcome).carry_out()

    rows = tuple(
        Row(vm.id, Fate.STOPS, vm.nodes[0]) for vm in context.backend.cluster.vms if vm.nodes
    )
    running = tuple(row.vm for row in rows)
    force_s = Clock(within_s, None).times.force_s
    forcing = f"all guests shut down, or are forced off after {span_text(force_s)}"
    draft = draft_shutdown(context, ShutdownPlan(options, serves_storage=False))
    proposal = replace(
        draft,
        run=carry_out,
        work=replace(draft.work, version=None),
        table=replace(draft.table, overview=Overview(rows)),
        briefing=replace(draft.briefing, effects=(Remark(forcing, Level.CAUTION),)),
        stakes=replace(draft.stakes, stopped=running, requested=running),
    )

    async def add_plan() -> None:
        """Plan the shutdown in detail, and add its commands and warnings to the proposal for
        display."""
        nonlocal proposal
        planned = await propose_shutdown(context, options)
        # Only what is shown is taken over, and nothing that is checked or needs consent.
        proposal = replace(
            proposal,
            plan=planned.plan,
            work=replace(
                proposal.work,
                commands=planned.work.commands,
                actions=planned.work.actions,
            ),
            table=replace(proposal.table, overview=planned.table.overview),
            briefing=replace(
                proposal.briefing,
                effects=planned.briefing.effects or proposal.briefing.effects,
                forecast=planned.briefing.forecast,
                warnings=planned.briefing.warnings,
                steps=planned.briefing.steps,
                not_checked=planned.briefing.not_checked,
            ),
        )

    limit_s = _ATTENDED_PLAN_S if options.began is None else min(_UNATTENDED_PLAN_S, within_s / 40)
    if failure := await attempt(add_plan(), limit_s):
        unknown = f"whether there are obstacles ({failure}); the shutdown continues anyway"
        return replace(proposal, briefing=replace(proposal.briefing, not_checked=(unknown,)))
    return proposal
