"""Completes a draft's live migrations: their safeguards, their forecast and the exact writes."""

from __future__ import annotations

from collections.abc import Awaitable, Iterator, Sequence
from functools import partial

from backends.aio.threads import run_in_thread
from backends.analysis.moves.estimate import about
from backends.analysis.moves.pace import choose_pace, describe_alone, find_limit
from backends.backend import Backend
from backends.model.consent import MigrationTerms
from backends.model.effects import moved_by
from backends.model.errors import BadAnswer
from backends.model.plan import VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of, bytes_text, some_of
from backends.operations.checks.bystanders import warn_of_stopped_storage
from backends.operations.checks.companions import limit_to_turns
from backends.operations.checks.migration_risks import list_known_risks
from backends.operations.checks.safeguards import (
    Safeguards,
    derive_safeguards,
    forecast_migrations,
)
from backends.operations.planning.commands import Writes, list_writes
from backends.operations.planning.failure_warnings import warn_of_failures
from backends.operations.planning.outlook import Outlook, describe_ports, describe_safeguards
from backends.operations.planning.pacing import find_pacing, join_commands
from backends.operations.planning.proposal import (
    AnyProposal,
    Proposal,
    Remark,
    Work,
)

_TUNED_LATER = "vmferry chooses the timeout and options for each migration when it begins"


async def add_safeguards[P](draft: Proposal[P], reading: Awaitable[object]) -> Proposal[P]:
    """Add forecasts and temporary settings, such as `on-fail=block`, to the draft's migrations, and
    turn its edits into CIB patches. `reading`: the concurrent task that checks the nodes."""
    context, work = draft.context, draft.work
    backend = context.backend
    terms = MigrationTerms(context.policy, draft.migrations.protected, draft.stakes.stopped)
    forecasts = await forecast_migrations(
        backend, context.journal, work.actions, terms, limit=draft.migrations.at_once
    )
    safeguards = await derive_safeguards(backend, terms, forecasts, moved_by(work.commands))

    # Only a queue of moves sets a pace. Pacemaker makes other migrations as it sees fit.
    queued = [each for each in safeguards.forecasts if each.vm in safeguards.moved]
    pace = choose_pace(queued, find_limit(backend.cluster, draft.migrations.at_once))
    if len(queued) > (1 if pace.alone else pace.at_once):
        await reading  # It finds out which VMs are on DRBD.
    pacing = await find_pacing(backend, safeguards, pace)
    pacing = pacing.without(_list_entangled(draft))
    shown = _limit_to_turns(safeguards, work)
    outlook = describe_safeguards(backend.cluster, shown, context.policy, pace, pacing.sizes)
    terms = replace(terms, risks=list_known_risks(safeguards))

    try:
        joined = tuple(join_commands(backend.cluster, work.commands, pacing))
        writes = await _make_exact_commands(backend, replace(work, commands=joined), safeguards)
    except BadAnswer as error:
        # The safeguards cannot be written into this CIB. Plan without them, and say so.
        safeguards = Safeguards()
        terms = MigrationTerms(replace(context.policy, protect=False, tune=False))
        outlook = Outlook(warnings=(f"no migration can be protected: {error.text}",))
        writes = await _make_exact_commands(backend, work, safeguards)

    failures = await warn_of_failures(backend, safeguards, draft.migrations.verdicts)
    storage = await warn_of_stopped_storage(backend, work.actions, moved_by(work.commands))
    draft = replace(
        draft,
        work=replace(work, commands=writes.commands),
        briefing=draft.briefing.plus(effects=_describe_holds(writes.held)),
        migrations=replace(draft.migrations, terms=terms, safeguards=safeguards, outlook=outlook),
    )
    if in_turn := describe_ports(safeguards):
        draft = replace(draft, briefing=draft.briefing.plus(forecast=[in_turn]))
    elif alone := describe_alone(pace, queued):
        draft = replace(draft, briefing=draft.briefing.plus(risks=[alone]))
    return _add_outlook_to_briefing(draft).with_warnings(*storage, *failures)


def _limit_to_turns(safeguards: Safeguards, work: Work) -> Safeguards:
    """Return the safeguards without the risks between VMs that move for different nodes of a
    rolling reboot. Each is held while the other is copied."""
    if not work.turns:
        return safeguards
    turns = [{action.resource for action in actions} for _, actions in work.turns]
    companions = tuple(limit_to_turns(each, turns) for each in safeguards.companions)
    return replace(safeguards, companions=companions)


def _add_outlook_to_briefing[P](draft: Proposal[P]) -> Proposal[P]:
    """Sort the sentences about the migrations into forecast, warnings and details."""
    outlook, migrating = draft.migrations.outlook, draft.migrations.safeguards.vms
    if len(migrating) == 1:
        briefing = draft.briefing.plus(forecast=outlook.notes)
    else:
        briefing = draft.briefing.plus(risks=outlook.notes)  # So many would hide the warnings.
    briefing = briefing.plus(
        forecast=_describe_total(draft), warnings=outlook.warnings, risks=outlook.routine
    )
    if draft.traits.in_turns and migrating:
        briefing = briefing.plus(risks=[_TUNED_LATER])
    return replace(draft, briefing=briefing)


def _list_entangled(draft: AnyProposal) -> set[str]:
    """Return the VMs whose moves cannot be queued in the CIB ahead of time: they need memory that
    another move frees, or involve more than a live migration."""
    entangled = set(draft.table.given_room)
    for verdict in draft.migrations.verdicts:
        if verdict.kind not in (VerdictKind.LIVE, VerdictKind.NO_ROOM):
            entangled.update(verdict.vms)
    return entangled


def _describe_total(proposal: AnyProposal) -> Iterator[str]:
    """Yield how long all migrations take together, or else how much they have to copy."""
    forecasts = proposal.migrations.safeguards.forecasts
    if not forecasts:
        return
    if len(forecasts) == 1 and not proposal.traits.in_turns:
        return  # Its own forecast is the total.
    ways = ", there and back" if (copies := proposal.traits.copies) is None else " in all"
    if proposal.duration_s is not None:
        rest = f"{ways}, plus the reboots" if proposal.traits.in_turns else ""
        yield f"the migrations will take {about(proposal.duration_s)}{rest}"
    elif unknown := [each.vm for each in forecasts if each.copied_bytes is None or each.option]:
        yield f"cannot tell how long the migrations will take: no forecast for {some_of(unknown)}"
    else:
        times, rest = (copies or 2, ways) if proposal.traits.in_turns else (1, "")
        size = round(times * sum(each.copied_bytes or 0 for each in forecasts))
        yield f"the migrations will copy up to {bytes_text(size)}{rest}"


def _describe_holds(held: Sequence[str]) -> Iterator[Remark]:
    if held:
        them = "it" if len(held) == 1 else "them"
        yield Remark(
            f"vmferry puts {all_of(held)} into maintenance mode meanwhile, so that Pacemaker does "
            f"not stop {them}"
        )


async def _make_exact_commands(backend: Backend, work: Work, safeguards: Safeguards) -> Writes:
    """Return a draft's commands with its edits and safeguards as patches of the current CIB. Raises
    `BadAnswer`."""
    has_edits = any(command.edit for command in work.commands)
    if not (safeguards.vms or work.adopted or has_edits):
        return Writes(work.commands)
    adopted = {record.key for record in work.adopted}
    cib = await backend.configuration()
    write = partial(list_writes, evacuates=work.evacuates)
    return await run_in_thread(
        write, cib, backend.cluster, work.commands, work.actions, safeguards, adopted
    )
