"""The details of a row: what was seen where, why it matters, and what to do. Pure."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from itertools import islice

from textual.content import Content

from backends.doctor.text import by_what_was_seen, first_fix_lines
from backends.model.findings import TROUBLE, Finding, Report
from backends.model.keys import own_key
from backends.model.report import current_time
from backends.model.text import moment_text
from widgets.base.content import heading, marked, styled
from widgets.base.facts import keyed
from widgets.base.marks import MARKS, Tone
from widgets.doctor.rows import MEANINGS, WAITS, Entry, Examination, PendingFix

MOST_SEEN = 60
"""How many lines of what was seen are shown; more would only be slow."""
MOST_FIXES = 6


def details(entry: Entry, found: Examination) -> Iterator[Content]:
    """All that is known about a row, line by line."""
    report = found.report
    if entry.waiting is not None:
        yield from _waiting(entry.waiting)
    elif report is None:
        return
    elif entry.state in TROUBLE or len(entry.findings) == 1:
        yield from _finding(entry, report, found)
    else:
        yield Content.assemble(marked(MARKS[entry.state]), f"  {MEANINGS[entry.state]}")
        yield from _seen_lines(entry.findings, with_check=True)


def _waiting(waiting: PendingFix) -> Iterator[Content]:
    title = styled(f"  for the next stop of {waiting.vm}: {waiting.what}", Tone.STRONG)
    yield Content.assemble(marked(WAITS), title)
    when = time.strftime("%Y-%m-%d %H:%M", time.localtime(waiting.at))
    yield styled(f"confirmed: {when}", Tone.MUTED)
    yield styled("The fix is applied when the VM stops, if vmferry is running then.")
    yield from heading("What will be sent")
    for command in waiting.commands:
        yield styled(f"$ {command}", Tone.ACCENT)
    yield Content("")
    yield keyed("delete", "cancel it")


def _finding(entry: Entry, report: Report, found: Examination) -> Iterator[Content]:
    first = entry.findings[0]
    new = not found.new.isdisjoint(entry.findings)
    yield Content.assemble(
        marked(MARKS[first.state]),
        styled(f"  {first.topic}: {first.check}", Tone.STRONG),
        styled(f"  new since {_since(found)}" if new else "", Tone.ACCENT),
    )
    yield from _seen_lines(entry.findings, with_check=False)
    if first.why:
        yield Content.assemble(styled("why: ", Tone.MUTED), styled(first.why))
    concerns = dict.fromkeys(vm for finding in entry.findings for vm in finding.concerns)
    if concerns:
        yield Content.assemble(styled("affects: ", Tone.MUTED), styled(", ".join(concerns)))
    if first.state in TROUBLE:
        yield from _fixes(entry, report, found.waits)


def _since(found: Examination) -> str:
    return moment_text(found.before, found.at if found.at is not None else current_time())


def _seen_lines(findings: Sequence[Finding], *, with_check: bool) -> Iterator[Content]:
    by_check: dict[str, list[Finding]] = {}
    for finding in findings:
        check = f"{finding.topic}: {finding.check}  " if with_check else ""
        by_check.setdefault(check, []).append(finding)
    lines = [
        Content.assemble(
            styled(check, Tone.MUTED),
            styled(f"{', '.join(where)}: " if where else "", Tone.STRONG),
            styled(seen),
        )
        for check, alike in by_check.items()
        for seen, where in by_what_was_seen(alike).items()
    ]
    yield from islice(lines, MOST_SEEN)
    if len(lines) > MOST_SEEN:
        more = f"and {len(lines) - MOST_SEEN} more; press {own_key('v')} to see them for one VM"
        yield styled(more, Tone.MUTED)


def _fixes(entry: Entry, report: Report, waits: frozenset[str]) -> Iterator[Content]:
    lines, left_out = first_fix_lines(report, entry.findings, MOST_FIXES)
    if not lines:
        return
    yield from heading("What to do")
    for line in lines:
        own = line.fix.command
        if own is None:
            mark = styled(line.bullet, Tone.MUTED)
        elif str(own) in waits:
            mark = styled(f"{WAITS.glyph} ", WAITS.tone)
        else:
            mark = Content.styled(f"{own_key('f')} ", "bold $primary")
        yield Content.assemble(mark, styled(str(line), Tone.TEXT if own is None else Tone.ACCENT))
    if left_out:
        more = f"  and {left_out} more like these; press Enter for the list"
        yield styled(more, Tone.MUTED)
    left = set(entry.commands(report)) - waits
    if left:
        yield Content("")
        every = " for all of them" if entry.folded is not None else ""
        yield keyed("f", f"vmferry can do this{every}; it shows a preview first")
