"""The content of the dialog for any proposal. The more it can harm, the more it says and asks."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial

from textual.content import Content

from backends.analysis.moves.balance import FULL
from backends.analysis.overview import (
    describe_row,
    describe_shortages,
    group_rows,
    tabulate_memory,
)
from backends.model.overview import Memory, Overview
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace
from backends.model.text import all_of, some_of
from backends.operations.planning.proposal import (
    LOSE,
    OVERFILL,
    UNCHECKED,
    AnyProposal,
    Level,
    P,
    Proposal,
    Remark,
)
from backends.operations.workflows.move.proposal import move_title
from tui.dialogs.content import (
    MEANINGS,
    Answer,
    Confirmation,
    Figure,
    Line,
    Switch,
    Table,
    command_line,
    commands_lines,
    heading,
    numbered,
    point,
    refused,
    warning,
)
from widgets.base.content import styled
from widgets.base.marks import Tone

_NODES_IN_SIGHT = 8
_MARKS = {
    Level.PLAIN: (Tone.TEXT, "•"),
    Level.GOOD: (Tone.OK, "✔"),
    Level.CAUTION: (Tone.WARN, "⚠"),
    Level.HARM: (Tone.BAD, "✖"),
}


def proposal_dialog(
    proposal: Proposal[P], start: Callable[[Proposal[P]], object], switches: Iterable[Switch] = ()
) -> Confirmation:
    """`start` is given the proposal or its fallback, whichever is confirmed."""
    dialog = Confirmation((), switches=tuple(switches), version=proposal.work.version)
    fallback = proposal.fallback
    if proposal.refusal is not None:
        if fallback is not None:
            return proposal_dialog(fallback, start, dialog.switches)
        overview = proposal.table.overview or Overview()
        reasons = refused(
            proposal.refusal,
            *_table(overview),
            *_points(proposal.briefing.effects, Level.CAUTION),
        )
        return replace(dialog, lines=reasons.lines, bad=True)
    answer = _answer(proposal, start)
    if not _takes_word(proposal):
        fails = any(verdict.expected_failures for verdict in proposal.migrations.verdicts)
        return replace(dialog, enter=answer, bad=fails)
    words, purpose = _choose_words(proposal)
    if fallback is not None and fallback.work.commands and not _takes_word(fallback):
        dialog = replace(dialog, enter=_answer(fallback, start))
    return replace(dialog, typed=answer, words=words, purpose=purpose, bad=True)


def _choose_words(proposal: AnyProposal) -> tuple[tuple[str, ...], str]:
    """Return what may be typed, and what for. Each further consent adds a word."""
    further = {}
    if proposal.stakes.overfilled:
        further[OVERFILL] = f"overfill {some_of(proposal.stakes.overfilled)}"
    if proposal.stakes.losses:
        further[LOSE] = "accept the loss of state"
    if proposal.stakes.needs_unchecked:
        further[UNCHECKED] = "go on without these checks"
    if not further:
        return proposal.stakes.words, proposal.stakes.purpose
    purposes = (
        {proposal.stakes.words[-1]: proposal.stakes.purpose, **further}
        if proposal.stakes.purpose
        else further
    )
    return (" ".join(purposes),), all_of(purposes.values())


def _takes_word(proposal: AnyProposal) -> bool:
    return (
        bool(proposal.stakes.purpose or proposal.stakes.losses or proposal.stakes.overfilled)
        or proposal.stakes.needs_unchecked
    )


def _answer(proposal: Proposal[P], start: Callable[[Proposal[P]], object]) -> Answer:
    lines, details = tuple(_summary(proposal)), tuple(_details(proposal))
    return Answer(proposal.label, partial(start, proposal), lines, details, proposal.stakes.stopped)


def _summary(proposal: AnyProposal) -> Iterator[Line]:
    yield from (
        _of_many(proposal, proposal.table.overview)
        if proposal.table.overview
        else _of_one(proposal)
    )
    yield from (
        Figure(styled(text), styled("·", Tone.MUTED)) for text in proposal.briefing.forecast
    )
    yield from map(warning, proposal.briefing.warnings)
    yield from (point(text, Tone.OK, "✔") for text in proposal.briefing.improvements)
    yield from map(command_line, proposal.briefing.main_commands)


def _of_one(proposal: AnyProposal) -> Iterator[Line]:
    yield from _losses(proposal)
    for verdict in proposal.migrations.verdicts:
        yield from _verdict(
            verdict,
            in_title=len(proposal.migrations.verdicts) == 1
            and proposal.title == move_title(verdict.vms, verdict.node),
        )
    yield from _unchecked(proposal)
    yield from _points(proposal.briefing.effects, *Level)


def _of_many(proposal: AnyProposal, overview: Overview) -> Iterator[Line]:
    """Yield the harm first. Nothing above the table grows with the number of VMs."""
    headline, effects = proposal.briefing.effects[:1], proposal.briefing.effects[1:]
    yield from _points(headline, *Level)
    if short := describe_shortages(overview.memory):
        yield Figure(styled(short, Tone.BAD), styled("✖", Tone.BAD))
    if losing := [*dict.fromkeys(each.guest for each in proposal.stakes.losses)]:
        yield point(f"STATE LOSS for {some_of(losing)}", *_MARKS[Level.HARM])
    if len(overview.nodes) > _NODES_IN_SIGHT:
        for group in group_rows([row for row in overview.rows if row.fate.stops_guest]):
            yield point(f"{group.heading}: {some_of(group.vms)}", *_MARKS[Level.HARM])
    yield from _table(overview)
    yield from _losses(proposal)
    yield from _points(effects, Level.HARM)
    yield from _unchecked(proposal)
    yield from _memory(overview)
    yield from _points(effects, Level.CAUTION, Level.GOOD, Level.PLAIN)


def _table(overview: Overview) -> Iterator[Line]:
    if overview.rows or overview.nodes:
        turns = (f"{each.node} {each.text or 'is emptied'}" for each in overview.nodes)
        text = "\n".join((*sorted(map(describe_row, overview.rows)), *turns))
        yield Table(Content(text), overview=overview)


def _memory(overview: Overview) -> Iterator[Line]:
    lines = (
        Content("").join(styled(text, _tone_of(each)) for text, each in cells).rstrip()
        for cells in tabulate_memory(overview.memory)
    )
    # The rows of nodes have their own.
    if overview.memory and overview.shows_memory and not overview.nodes:
        yield Figure(Content("\n").join(lines), styled("Memory", Tone.MUTED))


def _tone_of(memory: Memory) -> Tone:
    left = memory.free_after
    is_tight = left is None or left < (1 - FULL) * (memory.total or 0)
    return Tone.BAD if memory.shortage else Tone.WARN if is_tight else Tone.TEXT


def _losses(proposal: AnyProposal) -> Iterator[Line]:
    return (point(f"STATE LOSS: {loss}", *_MARKS[Level.HARM]) for loss in proposal.stakes.losses)


def _unchecked(proposal: AnyProposal) -> Iterator[Line]:
    return (point(f"NOT CHECKED: {text}", Tone.WARN, "?") for text in proposal.briefing.not_checked)


def _points(remarks: Iterable[Remark], *levels: Level) -> Iterator[Line]:
    return (point(e.text, *_MARKS[e.level]) for e in remarks if e.level in levels)


def _verdict(verdict: Verdict, *, in_title: bool) -> Iterator[Line]:
    glyph, tone, meaning = MEANINGS[verdict.kind]
    if verdict.kind is VerdictKind.REBOOT and not any(map(verdict.restarts, verdict.vms)):
        meaning = "The live migration is expected to fail and stop a guest."
    elif verdict.kind.is_live and verdict.reboots:
        tone, meaning = Tone.BAD, "Its side effects shut a guest down:"
    rest = meaning if in_title else f"{', '.join(verdict.vms)} → {verdict.node}"
    yield Line(styled(f"{glyph} {verdict.title}", tone).stylize("bold") + styled(f"  {rest}"))
    yield from (point(reason, tone) for reason in verdict.reasons)


def _details(proposal: AnyProposal) -> Iterator[Line]:
    if proposal.briefing.steps:
        yield heading("What will happen")
        yield from numbered(proposal.briefing.steps)
    if proposal.briefing.risks:
        yield heading("Good to know")
        yield from map(point, proposal.briefing.risks)
    if proposal.work.commands != proposal.briefing.main_commands:
        yield from commands_lines(proposal.work.commands)
