"""`vmferry why`: what happened to a VM or a node, what caused it, what would have prevented it."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import suppress

import click

from backends.analysis import placement
from backends.analysis.health.advice import lead_with_mobility, list_causes, omit_told_remainders
from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import Assessment, Health, HealthInputs, Problem
from backends.analysis.power.state import is_pacemaker_silent, observe_power
from backends.analysis.remedies import findings_for
from backends.backend import Backend
from backends.guest import name_at
from backends.history.gaps import is_out_of_reach, missing_records, no_events_text
from backends.history.protocol import HasHistory
from backends.history.record import ClusterHistory
from backends.history.why.advice import advisable
from backends.history.why.chain import LOSSES
from backends.history.why.explain import explain, recorded_name
from backends.history.why.latest import explain_latest
from backends.history.why.placement import explain_placement
from backends.history.why.repeats import brief_placement, omit_offered
from backends.history.why.text import fixes
from backends.journal.store import Journal
from backends.model.errors import VmferryError
from backends.model.explanation import AFTER_S, BEFORE_S, Explanation, PlacementReasons
from backends.model.findings import Report
from backends.model.names import find_vm_or_node
from backends.model.replace import replace
from backends.model.report import current_time
from backends.model.text import with_reason
from backends.operations.supervising.rescue.own_abort import with_own_abort
from tui.cli.completion import names_of
from tui.cli.context import run, takes_hosts
from tui.cli.exits import ExitCode
from tui.cli.formats.cluster import problem_document
from tui.cli.formats.history import why_document
from tui.cli.formats.why import (
    date_alike,
    history_parts,
    placement_parts,
    quote_once,
    summary_parts,
)
from tui.cli.options import TimedCommand
from tui.cli.output import Tone, emit
from tui.cli.present import problem_lines, require_pacemaker
from tui.cli.screenful import Part, Rank, Screenful, line
from tui.cli.session import Session
from tui.cli.times import parse_time
from tui.session.facts import LOOKS_BACK_S, collect_facts, with_moves

_DOCTOR_WITHIN_S = 10.0
_ROWS_OF_HISTORY = 8
"""Lesser problems leave this much of the screen to what has happened."""
_ROWS_OF_ERROR = 2


@click.command(
    cls=TimedCommand,
    examples={
        "vmferry why web1": "Explain why web1 is where it is, and what happened to it",
        "vmferry why web1 --at 02:13": "Explain what happened to it at 02:13",
    },
)
@click.argument("subject", metavar="VM|NODE", shell_complete=names_of("vms", "nodes"))
@click.option("--at", metavar="TIME", help="When the event happened, such as 02:13 or -3h.")
@click.option("--verbose", is_flag=True, help="Show all events and scores, not just one screen.")
@click.option("--json", "as_json", is_flag=True, help="Print the result as one JSON document.")
@takes_hosts
def why(session: Session, subject: str, at: str | None, verbose: bool, as_json: bool) -> int:
    """Explain the state of VM or NODE, what happened to it, and what would have prevented that.

    vmferry explains the most serious event of the last 12 hours. If there was none, it explains the
    latest earlier event. With --at, it explains the event around TIME.

    The answers come from Pacemaker's own history and scheduler. Nothing is changed.
    """
    target = session.prepare()
    now = current_time()
    screen = Screenful(verbose=verbose)
    if at is None:
        backend = session.connect(target)
        backend.accepts_shutdown = True
        run(_of_now(backend, subject, now - LOOKS_BACK_S, screen, as_json=as_json))
        screen.finish()
        require_pacemaker(backend.cluster)
        return ExitCode.DONE
    then = parse_time(at, now)
    record = session.connect_past(target)
    explanation = run(_explain(record, subject, then))
    began = then - BEFORE_S
    if as_json:
        emit(why_document(explanation, record, began))
    else:
        parts = [*summary_parts(explanation, "", now), *_missing_parts(record, began)]
        parts += history_parts(explanation, now, verbose=verbose)
        if explanation.event is None:
            text = no_events_text(record, began, explanation.subject, min(now, then + AFTER_S))
            parts.append(line(Rank.CAUSE, text))
        _show(screen, parts, explanation)
        screen.finish()
    is_unknown = explanation.event is None and is_out_of_reach(record)
    return ExitCode.NOT_REACHABLE if is_unknown else ExitCode.DONE


async def _of_now(
    backend: Backend, subject: str, began: float, screen: Screenful, *, as_json: bool
) -> None:
    """Explain the current state, and what happened since `began` if that was recorded. What is
    wrong now comes first, then an outage or a failure that is over."""
    async with backend:
        record = backend.record if isinstance(backend, HasHistory) else None
        reasons = await _placement(backend, subject)
        cluster, known = await collect_facts(backend, backend.cluster)
        if cluster.shutdown and is_pacemaker_silent(cluster):
            record = None  # Its nodes are found through Pacemaker.
            screen.rows_left -= _ROWS_OF_ERROR
        health = judge_health(cluster, known)
        # The news of an error does not wait for the doctor, nor does a script.
        asks_doctor = not (as_json or health.errors or cluster.stale)
        if asks_doctor:
            known = await _ask_doctor(backend, known)
            health = judge_health(cluster, known)
        causes = list_causes(health, reasons.subject)
        if (vm := cluster.vm(reasons.subject)) is not None:
            mobility = Assessment(health, known.mobilities).mobility_of(vm)
            causes = lead_with_mobility(causes, vm.id, mobility)
        if causes and not as_json:  # at once: the history may take a while
            _show_problems(screen, health, causes, cluster.taken_at)
        explanation = Explanation(reasons.subject)
        if record is not None:
            await record.ready()
            inputs, journal = await record.span(began), Journal.default()
            explanation = await explain_latest(record, reasons.subject, inputs, journal)
            explanation = with_own_abort(explanation, journal, backend.cluster)
            explanation = advisable(explanation, backend.cluster)
        if as_json:
            problems = [problem_document(health, cause) for cause in health.causes(reasons.subject)]
            emit(why_document(explanation, record, began, reasons, problems))
            return
        explanation = omit_told_remainders(explanation, causes)
        parts = _state_parts(screen, reasons, explanation, causes)
        if record is not None:
            parts += _record_parts(record, explanation, began, verbose=screen.verbose)
        if asks_doctor and known.report is None and not fixes(explanation):
            text = "! the live migration checks did not finish; run `vmferry doctor`"
            parts.append(line(Rank.DOUBT, text, Tone.WARNING))
        _show(screen, parts, explanation)
        if fixes(explanation):
            findings = await _finding_parts(backend, explanation, known.report, causes)
            _show(screen, findings, explanation)


def _show(screen: Screenful, parts: Sequence[Part], explanation: Explanation) -> None:
    dated = date_alike(parts, explanation, current_time())
    screen.show(dated if screen.verbose else quote_once(dated, screen.printed, explanation))


def _show_problems(screen: Screenful, health: Health, causes: Sequence[Problem], at: float) -> None:
    (headline, *advice), *others = ([*problem_lines(health, cause, at)] for cause in causes)
    screen.show([Part(Rank.CAUSE, [headline]), Part(Rank.ADVICE, advice)])
    screen.show((Part(Rank.ADVICE, lines) for lines in others), _ROWS_OF_HISTORY)
    screen.show([line(Rank.DETAIL, "")])


async def _ask_doctor(backend: Backend, known: HealthInputs) -> HealthInputs:
    with suppress(TimeoutError, VmferryError):
        async with asyncio.timeout(backend.limit_s(_DOCTOR_WITHIN_S)):
            return await with_moves(backend, known)
    return known


def _state_parts(
    screen: Screenful, now: PlacementReasons, past: Explanation, causes: Sequence[Problem]
) -> list[Part]:
    if not screen.verbose:
        now = brief_placement(now, causes)
    if now.text in screen.printed.splitlines() and (now.reasons or now.places):
        now = replace(now, text="placement:")
    state = placement_parts(now, verbose=screen.verbose)
    summary = summary_parts(omit_offered(past, causes), screen.printed, current_time())
    is_lost = any(each.kind in LOSSES and each.node == now.subject for each in past.chain)
    if is_lost or past.failures or (past.outage is not None and past.outage.vm == now.subject):
        return [*summary, *state]
    return [*state, *summary]


def _missing_parts(record: ClusterHistory, began: float) -> Iterator[Part]:
    for each in missing_records(record, began):
        yield line(Rank.DOUBT, f"! {each.text}", Tone.WARNING)


def _record_parts(
    record: ClusterHistory, explanation: Explanation, began: float, *, verbose: bool
) -> Iterator[Part]:
    """List the events, or say how far back nothing was found, and how to look further."""
    began = min(began, explanation.since or began)
    if record.files and not verbose:
        began = max(began, record.files[0].at)
    yield from _missing_parts(record, began)
    yield from history_parts(explanation, current_time(), verbose=verbose)
    if explanation.event is not None or explanation.since is None or not record.files:
        return
    oldest = record.files[0].at
    text = no_events_text(record, max(explanation.since, oldest), explanation.subject)
    if oldest < explanation.since:
        text += "; use --at TIME for earlier events"
    yield line(Rank.REASON, text, Tone.QUIET)


async def _placement(backend: Backend, subject: str) -> PlacementReasons:
    await backend.settled()
    if not backend.cluster.shutdown:
        await backend.wait_for_answer()
    cluster = await backend.with_domains()
    nodes = {node.name: node for node in cluster.nodes}
    name = find_vm_or_node(cluster, await name_at(backend, subject))
    if (vm := cluster.vm(name)) is not None:
        return await explain_placement(backend, cluster, vm)
    return placement.of_node(cluster, nodes[name], observe_power(cluster))


async def _finding_parts(
    backend: Backend, explanation: Explanation, report: Report | None, told: Sequence[Problem]
) -> list[Part]:
    """What the doctor says about the errors. It takes a while, so it comes last."""
    from backends.doctor.examine import examine
    from backends.doctor.text import fix_lines

    parts = []
    with suppress(VmferryError):
        report = report or await examine(backend)
        related = (
            each for error in explanation.errors for each in findings_for(error, report.findings)
        )
        for finding in dict.fromkeys(related):
            if any(finding.seen in cause.text for cause in told):
                continue
            where = f" on {finding.node}" if finding.node else ""
            seen = with_reason(f"the doctor found{where}", finding.seen)
            fix = [(f"  {each.bullet}{each}", Tone.QUIET) for each in fix_lines(report, [finding])]
            parts.append(Part(Rank.ADVICE, [(seen, Tone.BAD), *fix]))
    return parts


async def _explain(record: ClusterHistory, subject: str, at: float) -> Explanation:
    began, ended = at - BEFORE_S, at + AFTER_S
    async with record:
        inputs = await record.span(began)
        name = await recorded_name(record, subject, inputs) if inputs else subject
        return await explain(record, name, inputs, until=ended, near=at, journal=Journal.default())
