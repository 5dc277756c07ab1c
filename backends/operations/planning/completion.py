"""Completes the draft of any operation with all that follows from the scheduler's actions."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Collection, Iterable, Iterator
from functools import partial

from backends.aio.threads import run_in_thread
from backends.analysis.constraints import list_bans
from backends.analysis.hosts import why_start_fails
from backends.analysis.moves.batches import at_once
from backends.analysis.moves.estimate import about
from backends.analysis.moves.risks import (
    automatic_protection,
    failed_stops,
    risks,
    unknown_libvirt,
)
from backends.analysis.pauses import warn_of_pauses
from backends.analysis.preconditions import unprotected
from backends.analysis.stops import (
    has_time_to_shut_down,
    limits_of,
    stopped_guests,
    why_migration_fails,
)
from backends.audit.impact import audit_moves
from backends.backend import Backend
from backends.doctor.advice import adjust_verdict, age_in_words, remarks
from backends.model.audit import AuditChange
from backends.model.cluster import Cluster
from backends.model.commands.node_commands import standby
from backends.model.consent import MigrationTerms
from backends.model.effects import moved_by
from backends.model.errors import BadAnswer, VmferryError
from backends.model.findings import Code, Doubt, Finding, Report, Topic
from backends.model.impact import Effect
from backends.model.plan import ActionKind, Command, Verdict, VerdictKind
from backends.model.record import describe_settings
from backends.model.replace import replace
from backends.model.text import bytes_text, some_of
from backends.operations.checks.bystanders import warn_of_stopped_storage
from backends.operations.checks.facts import Judgement, find_moves, judge_actions
from backends.operations.checks.libvirt_down import (
    warn_of_unknown,
    why_probe_fences,
    why_target_is_fenced,
)
from backends.operations.checks.losses import URGENT_WITHIN_S, WITHIN_S, find_losses
from backends.operations.checks.protection import with_on_fail_block
from backends.operations.checks.risks import list_known_risks
from backends.operations.checks.safeguards import (
    Safeguards,
    derive_safeguards,
    forecast_migrations,
)
from backends.operations.planning.commands import list_writes
from backends.operations.planning.failure_warnings import warn_of_failures
from backends.operations.planning.migrations import Outlook, describe_safeguards
from backends.operations.planning.overview import add_overview, add_refused_rows
from backends.operations.planning.pacing import find_pacing, join_commands
from backends.operations.planning.proposal import AnyProposal, Context, Level, P, Proposal, Remark
from backends.operations.states import require_vm

_MOST_MAIN_COMMANDS = 3


async def complete(draft: Proposal[P]) -> Proposal[P]:
    """Add checks, safeguards, risks and exact commands to a draft. Raises what `Backend.simulate`
    raises."""
    if draft.refusal is None:
        draft = await _check_logins(
            replace(draft, work=replace(draft.work, bans=list_bans(draft.context.backend.cluster)))
        )
    if draft.refusal is not None:
        return add_refused_rows(draft)
    is_short = len(draft.work.commands) <= _MOST_MAIN_COMMANDS
    main = draft.briefing.main_commands or (draft.work.commands if is_short else ())
    is_by_hand = draft.context.backend.writer is None  # a patch cannot be typed, but its edits can
    main_commands = tuple(command for command in main if is_by_hand or command.edit is None)
    reading = asyncio.create_task(_read_facts(draft))
    facts, audit, draft = await asyncio.gather(
        reading, _audit(draft, reading), _add_safeguards(_adopt(draft), reading)
    )
    context = draft.context
    if context.report is not None and facts.report.findings:  # else it covers only these moves
        context = replace(context, report=facts.report)
    cluster = with_on_fail_block(context.backend.cluster, draft.migrations.protected)
    cluster = draft.migrations.safeguards.apply_to(cluster)
    proposal = _apply_findings(
        cluster, replace(draft, context=context, work=replace(draft.work, facts=facts))
    )
    proposal = await _refuse_fencing(proposal)
    if proposal.refusal is not None:
        return add_refused_rows(proposal)
    proposal = await _add_losses(_add_risks(cluster, proposal))
    if proposal.refusal is not None:
        return add_refused_rows(proposal)
    proposal = add_overview(cluster, proposal)
    return replace(
        proposal,
        briefing=replace(
            proposal.briefing,
            warnings=tuple(dict.fromkeys((*proposal.briefing.warnings, *audit.warnings))),
            improvements=audit.improvements,
            main_commands=main_commands,
        ),
        stakes=replace(
            proposal.stakes,
            words=draft.stakes.words or _list_words(cluster, proposal),
        ),
    )


async def with_report(context: Context, *, awaits_jobs: bool = False) -> Context:
    """Return the context with a report of the doctor, for an operation that chooses targets by
    it. `awaits_jobs`: see `Report`."""
    report = context.report
    if report is None:
        # Imported here, so that the board appears before the doctor is loaded.
        from backends.doctor.examine import examine

        report = await _await_report(context.backend, examine(context.backend))
        context = replace(context, is_fresh=True)
    return replace(context, report=replace(report, awaits_jobs=True) if awaits_jobs else report)


async def _await_report(backend: Backend, examination: Awaitable[Report]) -> Report:
    try:
        return await examination
    except VmferryError as error:
        seen = f"the doctor could not examine the cluster: {error}"
        return Report(tuple(Finding.of_silence(seen, n.name) for n in backend.cluster.nodes))


def advise(context: Context, verdict: Verdict) -> Verdict:
    """Return the verdict with the doctor's findings, for VMs that have the protection of their
    move."""
    report = context.report or Report(())
    advised = adjust_verdict(context.backend.cluster, verdict, report)
    if not advised.expected_failures:
        return advised
    cluster = expect_protection(context, advised.expected_failures, permanent=False)
    return adjust_verdict(cluster, verdict, report)


async def _check_logins(draft: Proposal[P]) -> Proposal[P]:
    """Refuse the draft if a command needs a node without a login; warn if a migration's source has
    none."""
    needed = {command.node: command for command in reversed(draft.work.commands) if command.node}
    sources = {a.source for a in draft.work.actions if a.kind is ActionKind.MIGRATE and a.source}
    nodes = sorted({*needed, *sources})
    reasons = await asyncio.gather(*map(draft.context.backend.why_no_login, nodes))
    denials = {node: reason for node, reason in zip(nodes, reasons, strict=True) if reason}
    for node, reason in denials.items():
        if node in needed:
            refusal = (
                f"{needed[node].program} has to run on {node}, which is out of reach: {reason}"
            )
            return replace(
                draft,
                work=replace(draft.work, commands=()),
                briefing=replace(draft.briefing, main_commands=()),
                refusal=refusal,
            )
    warnings = (
        f"without a login to {node}, vmferry cannot show, tune or abort a migration from there"
        for node in denials
    )
    return draft.with_warnings(*warnings)


async def _refuse_fencing(draft: Proposal[P]) -> Proposal[P]:
    """Refuse a draft that would get a node without libvirt fenced. A rescue checks each of its
    steps instead."""
    if draft.refusal is not None or draft.traits.is_urgent:
        return draft
    backend = draft.context.backend
    refusal = why_target_is_fenced(backend.cluster, draft.work.actions, draft.stakes.stopped)
    refusal = refusal or await why_probe_fences(backend, draft.work.commands)
    if refusal is None:
        return draft
    return replace(
        draft,
        work=replace(draft.work, commands=()),
        briefing=replace(draft.briefing, main_commands=(), forecast=(), risks=()),
        refusal=refusal,
    )


async def _read_facts(draft: AnyProposal) -> Judgement:
    """Without a report of the doctor, only the draft's own moves are examined. That is not enough
    if a VM moves twice, or if another is stopped or started for them."""
    context = draft.context
    own = find_moves(context.backend.cluster, draft.work.actions)
    targets = {move.resource: move.target or "" for move in own}
    touched = {*draft.stakes.stopped, *(each.resource for each in draft.work.actions)}
    has_others = any(map(context.backend.cluster.vm, touched - {*targets}))
    if own and (has_others or any(targets[move.resource] != move.target for move in own)):
        context = await with_report(context)
    elif own and context.report is None:
        from backends.doctor.examine import examine_moves

        report = await _await_report(context.backend, examine_moves(context.backend, targets))
        context = replace(context, report=report, is_fresh=True)
    report = context.report or Report(())
    return await judge_actions(
        context.backend,
        draft.work.commands,
        draft.work.actions,
        report,
        is_fresh=context.is_fresh,
        in_turns=draft.traits.in_turns,
    )


async def _audit(draft: AnyProposal, beside: asyncio.Task[Judgement]) -> AuditChange:
    if draft.work.audited is None:
        return AuditChange()
    in_standby = standby(draft.name, on=True) in draft.work.commands
    when = f"with {draft.name} in standby" if in_standby else "afterwards"
    return await audit_moves(
        draft.context.backend, draft.work.audited, draft.context.audit, when, beside
    )


def expect_protection(context: Context, vms: Iterable[str], *, permanent: bool) -> Cluster:
    """Return the cluster as the queue will find it: only protected VMs migrate in parallel."""
    cluster = context.backend.cluster
    names = [
        name
        for name in vms
        if permanent
        or (context.policy.protect and unprotected(cluster, require_vm(cluster, name)) is None)
    ]
    return with_on_fail_block(cluster, names)


def _adopt(draft: Proposal[P]) -> Proposal[P]:
    """Plan to revert the abandoned records that belong to the draft's VMs."""
    names = {draft.name, *(action.resource for action in draft.work.actions)}
    records = draft.context.backend.cluster.records
    found = (each for each in records if each.is_abandoned and each.cause in names)
    adopted = tuple(dict.fromkeys((*draft.work.adopted, *found)))
    remarks = (
        Remark(
            f"reverts what {each.by} left on {each.resource} at {each.since}: "
            f"{describe_settings(replace(each, prefers=None))}"
        )
        for each in adopted
        if each.settings
    )
    return replace(
        draft,
        work=replace(draft.work, adopted=adopted),
        briefing=draft.briefing.plus(effects=remarks),
    )


async def _add_safeguards(draft: Proposal[P], reading: Awaitable[object]) -> Proposal[P]:
    """Add protection and forecast, and the other guests that a failure would stop all the same."""
    context, backend = draft.context, draft.context.backend
    terms = MigrationTerms(context.policy, draft.migrations.protected, draft.stakes.stopped)
    forecasts = await forecast_migrations(
        backend, context.journal, draft.work.actions, terms, limit=draft.migrations.at_once
    )
    safeguards = await derive_safeguards(backend, terms, forecasts, moved_by(draft.work.commands))
    limit = draft.migrations.at_once or at_once(backend.cluster)
    if len(safeguards.vms) > limit:
        await reading  # It finds out which VMs are on DRBD.
    pacing = (await find_pacing(backend, safeguards, limit)).without(_list_entangled(draft))
    outlook = describe_safeguards(backend.cluster, safeguards, context.policy, limit, pacing.sizes)
    terms = replace(terms, risks=list_known_risks(safeguards))
    try:
        joined = join_commands(backend.cluster, draft.work.commands, pacing)
        commands = await _list_writes(
            replace(draft, work=replace(draft.work, commands=tuple(joined))), safeguards
        )
    except BadAnswer as error:
        safeguards = Safeguards()
        terms = MigrationTerms(replace(context.policy, protect=False, tune=False))
        outlook = Outlook(warnings=(f"no migration can be protected: {error.text}",))
        commands = await _list_writes(draft, safeguards)
    failures = await warn_of_failures(backend, safeguards, draft.migrations.verdicts)
    storage = await warn_of_stopped_storage(
        backend, draft.work.actions, moved_by(draft.work.commands)
    )
    # The notes of many VMs would hide the warnings.
    shown = len(outlook.notes) if len(safeguards.vms) == 1 else 0
    later = [_TUNED_LATER] if draft.traits.in_turns and safeguards.vms else []
    draft = replace(
        draft,
        work=replace(draft.work, commands=commands),
        migrations=replace(draft.migrations, terms=terms, safeguards=safeguards, outlook=outlook),
    )
    return replace(
        draft,
        briefing=draft.briefing.plus(
            forecast=[*outlook.notes[:shown], *_describe_total(draft)],
            risks=[*outlook.notes[shown:], *outlook.routine, *later],
            warnings=[*outlook.warnings, *storage, *failures],
        ),
    )


def _list_entangled(draft: AnyProposal) -> set[str]:
    """Return the VMs whose moves need room from another, or are more than a live migration."""
    plain = (VerdictKind.LIVE, VerdictKind.NO_ROOM)
    others = (
        vm
        for verdict in draft.migrations.verdicts
        if verdict.kind not in plain
        for vm in verdict.vms
    )
    return {*draft.table.given_room, *others}


def _describe_total(proposal: AnyProposal) -> Iterator[str]:
    forecasts = proposal.migrations.safeguards.forecasts
    if len(forecasts) < (1 if proposal.traits.in_turns else 2):
        return
    if proposal.duration_s is not None:
        rest = ", there and back, plus the reboots" if proposal.traits.in_turns else ""
        yield f"the migrations take {about(proposal.duration_s)}{rest}"
    elif unknown := [each.vm for each in forecasts if each.copied_bytes is None or each.option]:
        yield f"not known how long the migrations take: no forecast for {some_of(unknown)}"
    else:
        size = bytes_text(sum(each.copied_bytes or 0 for each in forecasts))
        rest = ", there and back" if proposal.traits.in_turns else ""
        yield f"the migrations have up to {size} to copy{rest}"


_TUNED_LATER = "each migration gets a timeout and options that fit its guest when it begins"


async def _list_writes(draft: AnyProposal, safeguards: Safeguards) -> tuple[Command, ...]:
    if not (safeguards.vms or draft.work.adopted or any(each.edit for each in draft.work.commands)):
        return draft.work.commands
    backend, adopted = draft.context.backend, {each.key for each in draft.work.adopted}
    cib, cluster = await backend.configuration(), backend.cluster
    given = (cib, cluster, draft.work.commands, draft.work.actions, safeguards, adopted)
    write = partial(list_writes, evacuates=draft.work.evacuates)
    return await run_in_thread(write, *given)


def _apply_findings(cluster: Cluster, draft: Proposal[P]) -> Proposal[P]:
    """Add the migrations that the doctor expects to fail, and the guests that stop."""
    facts, report = draft.work.facts, draft.work.facts.report
    predicted = Verdict((), "", VerdictKind.LIVE, actions=find_moves(cluster, draft.work.actions))
    whole = adjust_verdict(cluster, predicted, report)
    verdicts = tuple(
        adjust_verdict(cluster, verdict, report) for verdict in draft.migrations.verdicts
    )
    if (refusal := facts.refusal) is not None:
        refused = (
            replace(each, kind=VerdictKind.REFUSED, reasons=(refusal,), reboots=())
            for each in verdicts
        )
        verdicts = tuple(refused)
        return replace(
            draft,
            work=replace(draft.work, commands=()),
            migrations=replace(draft.migrations, verdicts=verdicts),
            briefing=replace(draft.briefing, main_commands=(), forecast=(), risks=()),
            refusal=refusal,
        )
    relevant = _drop_shortages(report, draft.table.given_room)
    warnings = [f"the doctor: {remark}" for remark in remarks(predicted, relevant)]
    if (warnings or whole.reasons) and (age := age_in_words(report, time.time())):
        warnings.append(age)
    if verdicts:
        failures, stopped = [], [vm for verdict in verdicts for vm in verdict.reboots]
    else:
        failures = [Remark(reason, Level.HARM) for reason in whole.reasons]
        stopped = [*stopped_guests(cluster, draft.work.actions), *whole.reboots]
    return replace(
        draft,
        migrations=replace(
            draft.migrations,
            verdicts=verdicts,
            expected_failures=whole.expected_failures,
        ),
        briefing=replace(
            draft.briefing,
            effects=(*failures, *draft.briefing.effects),
            warnings=(*draft.briefing.warnings, *facts.warnings, *warnings),
            not_checked=(*draft.briefing.not_checked, *map(str, facts.not_checked)),
        ),
        stakes=replace(
            draft.stakes,
            needs_unchecked=draft.stakes.needs_unchecked or facts.needs_consent,
            stopped=tuple(dict.fromkeys((*draft.stakes.stopped, *stopped))),
        ),
    )


def _drop_shortages(report: Report, vms: Collection[str]) -> Report:
    """Drop the findings that these VMs lack ordinary memory now. If they would still lack it in
    their turn, the overview says so."""
    kept = (
        each
        for each in report.findings
        if each.vm not in vms
        or (each.topic, each.check, each.impact.migration) != (Topic.MEMORY, "room", Effect.RISKY)
    )
    return replace(report, findings=tuple(kept)) if vms else report


def _add_risks(cluster: Cluster, draft: Proposal[P]) -> Proposal[P]:
    """Add what may go wrong with its stops, starts and live migrations."""
    actions = draft.work.actions
    targets = {a.resource: a.target for a in reversed(actions) if a.kind is ActionKind.MIGRATE}
    live = [vm for vm in cluster.vms if vm.id in targets and vm.id not in draft.stakes.stopped]
    doubts = (each for each in draft.work.facts.report.findings if each.doubt is Doubt.CANNOT_ASK)
    unanswered = {each.node for each in doubts if each.node and each.code is Code.NO_ANSWER}
    standing = (*failed_stops(cluster, live), *automatic_protection(cluster, live))
    # A shutdown of the cluster resumes paused guests, and judges their time itself.
    stopped = () if draft.traits.stops_cluster else draft.stakes.stopped
    shut_down = [vm for vm in stopped if vm not in draft.stakes.powered_off]
    hurried = [vm for vm in shut_down if not has_time_to_shut_down(cluster.vm(vm))]
    ordinary_limits = limits_of(cluster, (vm for vm in shut_down if vm not in hurried))
    warnings = (
        *warn_of_pauses(cluster, targets, stopped),
        *limits_of(cluster, hurried),
        *filter(None, (why_start_fails(cluster, action) for action in actions)),
        *(
            f"the migration of {action.resource} is expected to fail: {why}"
            for action in actions
            if (why := why_migration_fails(cluster, action))
        ),
        *unknown_libvirt(cluster, actions, unanswered),
        *warn_of_unknown(cluster, actions),
        *(risk for risk in risks(cluster, live, targets) if risk not in standing),
    )
    return replace(
        draft,
        briefing=replace(
            draft.briefing,
            warnings=(*warnings, *draft.briefing.warnings),
            risks=(*draft.briefing.risks, *ordinary_limits, *standing),
        ),
    )


async def _add_losses(draft: Proposal[P]) -> Proposal[P]:
    """Add what guests lose when they stop, start or move. Refuse a stop for a failing start."""
    within_s = URGENT_WITHIN_S if draft.traits.is_urgent else WITHIN_S
    losses = await find_losses(
        draft.context.backend,
        draft.stakes.stopped,
        draft.work.actions,
        draft.work.facts.report,
        within_s,
        returning=draft.traits.in_turns,
        restarting=draft.restarting,
    )
    if losses.refusal is not None and not draft.traits.is_urgent:
        return replace(draft, refusal=losses.refusal)
    return replace(
        draft,
        briefing=replace(
            draft.briefing,
            warnings=(*losses.warnings, *draft.briefing.warnings),
            not_checked=(*draft.briefing.not_checked, *map(str, losses.not_checked)),
        ),
        stakes=replace(
            draft.stakes,
            losses=(*draft.stakes.losses, *losses.known),
            needs_unchecked=draft.stakes.needs_unchecked
            or any(e.needs_consent for e in losses.not_checked),
        ),
    )


def _list_words(cluster: Cluster, proposal: AnyProposal) -> tuple[str, ...]:
    """Return what may be typed to consent. The name of a node never accepts the stop of a guest."""
    is_of_node = cluster.node(proposal.name) is not None and cluster.vm(proposal.name) is None
    name = "" if is_of_node and proposal.stakes.stopped else proposal.name
    return (*filter(None, [name]), _confirmation_word(proposal))


def _confirmation_word(proposal: AnyProposal) -> str:
    """Return the word that confirms the plan: STOP if a guest stays down, otherwise REBOOT."""
    last = {action.resource: action.kind for action in proposal.work.actions}
    return "STOP" if ActionKind.STOP in map(last.get, proposal.stakes.stopped) else "REBOOT"
