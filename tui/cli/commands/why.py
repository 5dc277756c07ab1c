"""`vmferry why`: what happened to a VM or a node, what caused it, what would have prevented it."""

from __future__ import annotations

import time

import click

from backends.analysis import placement
from backends.analysis.placement import in_words
from backends.backend import Backend
from backends.history.protocol import HasHistory
from backends.history.record import ClusterHistory
from backends.history.why.advice import advisable
from backends.history.why.explain import explain, known_as
from backends.history.why.placement import explain_placement
from backends.history.why.text import author, outage_text, remainder_text
from backends.journal.store import Journal
from backends.model.errors import Unknown
from backends.model.explanation import Explanation, PlacementReasons
from backends.model.text import clock_text
from backends.model.timeline import Entry
from backends.operations.rescue.explanation import with_own_abort
from tui.cli.commands.since import TONE, print_missing_records
from tui.cli.completion import names_of
from tui.cli.context import run, takes_hosts
from tui.cli.formats.history import why_document
from tui.cli.options import TimedCommand
from tui.cli.output import Tone, emit, say
from tui.cli.session import Session
from tui.cli.times import parse_time

LOOKS_BACK_S = 12 * 3600.0
BEFORE_S = 1800.0
AFTER_S = 900.0
"""The period around the time of `--at`, in seconds: causes lie before it, effects after it."""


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
@click.option("--json", "as_json", is_flag=True, help="One JSON document on stdout.")
@takes_hosts
def why(session: Session, subject: str, at: str | None, as_json: bool) -> int:
    """Explain the state of VM or NODE, what happened to it, and what would have prevented it.

    Explains the most serious event of the last 12 hours, or around TIME with --at. The answers come
    from Pacemaker's own records and scheduler; nothing is changed.
    """
    now = time.time()
    if at is None:
        return _of_now(session, subject, now - LOOKS_BACK_S, as_json=as_json)
    then = parse_time(at, now)
    record = session.connect_past(session.prepare())
    found = run(_explain(record, subject, then))
    if as_json:
        emit(why_document(found, record))
        return 0
    print_missing_records(record, then - BEFORE_S)
    if found.event is None:
        say(f"nothing happened to {found.subject}, according to the records")
        return 0
    _tell_summary(found, found.event)
    _tell_causes(found, found.event)
    return 0


def _of_now(session: Session, subject: str, began: float, *, as_json: bool) -> int:
    """Explain the current state, and what happened since `began` if that was recorded. An outage
    comes first."""
    backend = session.connect(session.prepare())
    now, found = run(_query(backend, subject, began))
    record = backend.record if isinstance(backend, HasHistory) else None
    if as_json:
        emit(why_document(found, record, now))
        return 0
    if found.event is not None and found.outage is not None and found.outage.vm == subject:
        _tell_summary(found, found.event)
        _tell_now(now)
    else:
        _tell_now(now)
        if found.event is not None:
            _tell_summary(found, found.event)
    if record is not None:
        print_missing_records(record, began)
    if found.event is not None:
        _tell_causes(found, found.event)
    return 0


async def _query(
    backend: Backend, subject: str, began: float
) -> tuple[PlacementReasons, Explanation]:
    async with backend:
        cluster = await backend.wait_for_answer()
        vm, node = cluster.vm(subject), cluster.node(subject)
        if vm is not None:
            now = await explain_placement(backend, cluster, vm)
        elif node is not None:
            now = placement.of_node(cluster, node)
        else:
            raise Unknown(f"no VM or node {subject!r} in this cluster")
        if not isinstance(backend, HasHistory):
            return now, Explanation(subject)
        record = backend.record
        await record.ready()
        found = await explain(record, subject, await record.span(began))
        found = with_own_abort(found, Journal.default(), backend.cluster)
        return now, advisable(found, backend.cluster)


def _tell_now(now: PlacementReasons) -> None:
    say(now.text, Tone.STRONG)
    for reason in now.reasons:
        say(f"  {reason}")
    for place in now.places:
        reasons = f": {'; '.join(place.reasons)}" if place.reasons else ""
        say(f"  {place.node}  {in_words(place.score)}{reasons}", Tone.QUIET)


async def _explain(record: ClusterHistory, subject: str, at: float) -> Explanation:
    began, ended = at - BEFORE_S, at + AFTER_S
    async with record:
        inputs = await record.span(began)
        name = known_as(subject, inputs)
        if inputs and name is None:
            raise Unknown(f"no VM or node {subject!r} in the records")
        return await explain(record, name or subject, inputs, until=ended, near=at)


def _tell_summary(found: Explanation, event: Entry) -> None:
    say(found.summary, TONE[event.severity])
    for each in found.remainders:
        say(f"still in the way: {remainder_text(each)}", Tone.WARNING)


def _tell_causes(found: Explanation, event: Entry) -> None:
    depth = 1
    for number, entry in enumerate(found.chain):
        depth += number > 0 and entry in found.chain[number - 1].effects
        _tell_entry(entry, depth)
    _tell_effects(event, depth + 1)
    if found.decision is not None and found.decided_at is not None:
        reason = f": {found.decision.reason}" if found.decision.reason else ""
        say(f"decided {clock_text(found.decided_at)}: {found.decision}{reason}", Tone.STRONG)
    for saving in found.savings:
        then = "; ".join(map(str, saving.planned)) or "Pacemaker would have done nothing to it"
        say(f"it would not have happened {saving.what} ({then})", Tone.GOOD)
    for outage in found.others:
        say(f"also: {outage_text(outage)}", Tone.QUIET)
    for doubt in found.doubts:
        say(f"! not known: {doubt}", Tone.WARNING)


def _tell_effects(event: Entry, depth: int) -> None:
    for effect in event.effects:
        _tell_entry(effect, depth)
        _tell_effects(effect, depth + 1)


def _tell_entry(entry: Entry, depth: int) -> None:
    text = f"{'  ' * depth}{clock_text(entry.at)}  {entry.text}{author(entry)}"
    say(text, TONE[entry.severity])
