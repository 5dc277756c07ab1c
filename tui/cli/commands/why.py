"""`vmferry why`: what happened to a VM or a node, what caused it, what would have prevented it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress

import click

from backends.analysis import placement
from backends.analysis.health.advice import list_causes, omit_told_reasons, omit_told_remainders
from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs, Problem
from backends.analysis.placement import in_words
from backends.analysis.power.state import is_pacemaker_silent, observe_power
from backends.analysis.remedies import findings_for
from backends.backend import Backend
from backends.guest import name_at
from backends.history.gaps import is_out_of_reach, no_events_text
from backends.history.protocol import HasHistory
from backends.history.record import ClusterHistory
from backends.history.why.advice import advisable
from backends.history.why.explain import explain, recorded_name
from backends.history.why.latest import explain_latest
from backends.history.why.placement import explain_placement
from backends.history.why.text import (
    decision_text,
    doubt_text,
    failed_since,
    fixes,
    further_failures,
    outage_text,
    remainder_text,
)
from backends.journal.store import Journal
from backends.model.errors import VmferryError
from backends.model.explanation import AFTER_S, BEFORE_S, Explanation, PlacementReasons
from backends.model.findings import Report
from backends.model.names import resolve, vm_names
from backends.model.text import moment_text, with_reason
from backends.model.timeline import Entry
from backends.operations.supervising.rescue.own_abort import with_own_abort
from tui.cli.commands.since import TONE, print_event, print_missing_records
from tui.cli.completion import names_of
from tui.cli.context import run, takes_hosts
from tui.cli.exits import ExitCode
from tui.cli.formats.cluster import problem_document
from tui.cli.formats.history import why_document
from tui.cli.options import TimedCommand
from tui.cli.output import Tone, emit, say
from tui.cli.present import require_pacemaker, tell
from tui.cli.session import Session
from tui.cli.times import parse_time
from tui.session.facts import LOOKS_BACK_S, collect_facts, with_moves

_DOCTOR_WITHIN_S = 10.0


@click.command(
    cls=TimedCommand,
    short_help="Explain the state of a VM or node.",
    examples={
        "vmferry why web1": "Why web1 is where it is, and what happened to it",
        "vmferry why web1 --at 02:13": "What happened to it at 02:13",
    },
)
@click.argument("subject", metavar="VM|NODE", shell_complete=names_of("vms", "nodes"))
@click.option("--at", metavar="TIME", help="When it happened, such as 02:13 or -3h.")
@click.option("--verbose", is_flag=True, help="Also show all scores, and where the records begin.")
@click.option("--json", "as_json", is_flag=True, help="One JSON document on stdout.")
@takes_hosts
def why(session: Session, subject: str, at: str | None, verbose: bool, as_json: bool) -> int:
    """Explain the state of VM or NODE, what happened to it, and what would have prevented it.

    Explains the most serious event of the last 12 hours, or else the last one before them; with
    --at, the one around TIME. The answers come from Pacemaker's own records and scheduler; nothing
    is changed.
    """
    now = time.time()
    if at is None:
        backend = session.connect(session.prepare())
        backend.accepts_shutdown = True
        run(_of_now(backend, subject, now - LOOKS_BACK_S, as_json=as_json, verbose=verbose))
        require_pacemaker(backend.cluster)
        return ExitCode.DONE
    then = parse_time(at, now)
    record = session.connect_past(session.prepare())
    explanation = run(_explain(record, subject, then))
    began = then - BEFORE_S
    if as_json:
        emit(why_document(explanation, record, began))
    else:
        _tell_summary(explanation)
        print_missing_records(record, began)
        _tell_causes(explanation)
        if explanation.event is None:
            say(no_events_text(record, began, explanation.subject, min(now, then + AFTER_S)))
    is_unknown = explanation.event is None and is_out_of_reach(record)
    return ExitCode.NOT_REACHABLE if is_unknown else ExitCode.DONE


async def _of_now(
    backend: Backend, subject: str, began: float, *, as_json: bool, verbose: bool
) -> None:
    """Explain the current state, and what happened since `began` if that was recorded. What is
    wrong now comes first, then an outage or a failure that is over."""
    async with backend:
        record = backend.record if isinstance(backend, HasHistory) else None
        reasons = await _placement(backend, subject)
        cluster, known = await collect_facts(backend, backend.cluster)
        if cluster.shutdown and is_pacemaker_silent(cluster):
            record = None  # Its nodes are found through Pacemaker.
        health = judge_health(cluster, known)
        # The news of an error does not wait for the doctor, nor does a script.
        asks_doctor = not (as_json or health.errors or cluster.stale)
        if asks_doctor:
            known = await _ask_doctor(backend, known)
            health = judge_health(cluster, known)
        causes = list_causes(health, reasons.subject)
        if causes and not as_json:  # at once: the history may take a while
            tell(health, causes, cluster.taken_at)
            say("")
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
        _tell_state(omit_told_reasons(reasons, causes), explanation, verbose=verbose)
        if record is not None:
            began = min(began, explanation.since or began)
            oldest = record.files[0].at if record.files and not verbose else began
            print_missing_records(record, max(began, oldest))
            _tell_causes(explanation)
            _tell_if_uneventful(record, explanation)
        if fixes(explanation):
            await _tell_findings(backend, explanation, known.report, causes)
        elif asks_doctor and known.report is None:
            say("! not known what the doctor finds; run `vmferry doctor`", Tone.WARNING)


async def _ask_doctor(backend: Backend, known: HealthInputs) -> HealthInputs:
    with suppress(TimeoutError, VmferryError):
        async with asyncio.timeout(backend.limit_s(_DOCTOR_WITHIN_S)):
            return await with_moves(backend, known)
    return known


def _tell_state(now: PlacementReasons, explanation: Explanation, *, verbose: bool) -> None:
    outage = explanation.outage
    if explanation.failures or (outage is not None and outage.vm == now.subject):
        _tell_summary(explanation)
        _tell_now(now, verbose=verbose)
    else:
        _tell_now(now, verbose=verbose)
        _tell_summary(explanation)


def _tell_if_uneventful(record: ClusterHistory, explanation: Explanation) -> None:
    """Say how far back nothing was found, and how to look further."""
    if explanation.event is not None or explanation.since is None or not record.files:
        return
    oldest = record.files[0].at
    text = no_events_text(record, max(explanation.since, oldest), explanation.subject)
    if oldest < explanation.since:
        text += "; use --at TIME for earlier events"
    say(text, Tone.QUIET)


async def _placement(backend: Backend, subject: str) -> PlacementReasons:
    await backend.settled()
    if not backend.cluster.shutdown:
        await backend.wait_for_answer()
    cluster = await backend.with_domains()
    nodes = {node.name: node for node in cluster.nodes}
    subject = await name_at(backend, subject)
    name = resolve(subject, dict.fromkeys(nodes) | vm_names(cluster), "VM or node")
    if (vm := cluster.vm(name)) is not None:
        return await explain_placement(backend, cluster, vm)
    return placement.of_node(cluster, nodes[name], observe_power(cluster))


async def _tell_findings(
    backend: Backend, explanation: Explanation, report: Report | None, told: Sequence[Problem]
) -> None:
    """What the doctor says about the errors. It takes a while, so it comes last."""
    from backends.doctor.examine import examine
    from backends.doctor.text import fix_lines

    with suppress(VmferryError):
        report = report or await examine(backend)
        related = (
            each for error in explanation.errors for each in findings_for(error, report.findings)
        )
        for finding in dict.fromkeys(related):
            if any(finding.seen in cause.text for cause in told):
                continue
            where = f" on {finding.node}" if finding.node else ""
            say(with_reason(f"the doctor finds{where}", finding.seen), Tone.BAD)
            for line in fix_lines(report, [finding]):
                say(f"  {line.bullet}{line}", Tone.QUIET)


def _tell_now(now: PlacementReasons, *, verbose: bool) -> None:
    say(now.text, Tone.STRONG)
    for reason in now.reasons:
        say(f"  {reason}")
    for place in now.places:
        if verbose or place.reasons:
            score = f" ({in_words(place.score)})" if verbose else ""
            say(with_reason(f"  {place.node}{score}", "; ".join(place.reasons)), Tone.QUIET)


async def _explain(record: ClusterHistory, subject: str, at: float) -> Explanation:
    began, ended = at - BEFORE_S, at + AFTER_S
    async with record:
        inputs = await record.span(began)
        name = await recorded_name(record, subject, inputs) if inputs else subject
        return await explain(record, name, inputs, until=ended, near=at, journal=Journal.default())


def _tell_summary(explanation: Explanation) -> None:
    if explanation.event is None:
        return
    failures = [(text, Tone.BAD) for text in further_failures(explanation, time.time())]
    summary = (explanation.summary, TONE[explanation.event.severity])
    for text, tone in (*failures, summary) if failed_since(explanation) else (summary, *failures):
        say(text, tone)
    for fix in fixes(explanation):
        say(f"fix: {fix}")
    for each in explanation.remainders:
        say(f"still in the way: {remainder_text(each)}", Tone.WARNING)


def _tell_causes(explanation: Explanation) -> None:
    if (event := explanation.event) is None:
        return
    depth = 1
    for number, entry in enumerate(explanation.chain):
        depth += number > 0 and entry in explanation.chain[number - 1].effects
        print_event(entry, depth)
    _tell_effects(event, depth + 1)
    if explanation.decision is not None and explanation.decided_at is not None:
        decided = moment_text(explanation.decided_at, time.time())
        say(f"at {decided} {decision_text(explanation.decision)}", Tone.STRONG)
    for saving in explanation.savings:
        then = "; ".join(map(str, saving.planned)) or "Pacemaker would have left it alone"
        say(f"it would not have happened {saving.what} ({then})", Tone.GOOD)
    for outage in explanation.others:
        say(f"also: {outage_text(outage)}", Tone.QUIET)
    for doubt in explanation.doubts:
        say(f"! {doubt_text(doubt)}", Tone.WARNING)


def _tell_effects(event: Entry, depth: int) -> None:
    for effect in event.effects:
        print_event(effect, depth)
        _tell_effects(effect, depth + 1)
