"""The text of a report, for the screen and the command line: groups, places and wording. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import groupby

from msgspec import Struct

from backends.analysis.moves.mobility import Mobility, MobilityKind
from backends.model.findings import Finding, Fix, Report, State

TROUBLE = (State.WRONG, State.UNKNOWN, State.WARNING)


class FixLine(Struct, frozen=True):
    """One line of a fix, with all nodes where it has to be done."""

    text: str
    nodes: tuple[str, ...]
    fix: Fix

    def __str__(self) -> str:
        return f"on {', '.join(self.nodes)}: {self.text}" if self.nodes else self.text


def group_findings(findings: Iterable[Finding]) -> list[tuple[Finding, ...]]:
    """All problems, the worst first. The same problem in several places is one group."""
    ranked = sorted((each for each in findings if each.state in TROUBLE), key=_rank)
    return [tuple(alike) for _, alike in groupby(ranked, key=_rank)]


def _rank(finding: Finding) -> tuple[int, int, str, str]:
    return finding.state.rank, finding.topic.rank, finding.check, finding.why


def place(finding: Finding) -> str:
    """The VM and the node of a finding; empty if it is about the whole cluster."""
    if finding.vm and finding.node:
        return f"{finding.vm} on {finding.node}"
    return finding.vm or finding.node or ""


def places(findings: Iterable[Finding]) -> tuple[str, ...]:
    """All places of these findings, without duplicates."""
    return tuple(dict.fromkeys(filter(None, map(place, findings))))


def by_what_was_seen(findings: Iterable[Finding]) -> dict[str, tuple[str, ...]]:
    """The places of the findings, by what was seen there."""
    seen: dict[str, list[Finding]] = {}
    for finding in findings:
        seen.setdefault(finding.seen, []).append(finding)
    return {what: places(where) for what, where in seen.items()}


def fix_lines(report: Report, findings: Iterable[Finding]) -> list[FixLine]:
    """The fixes that suit the distributions of the nodes."""
    lines: dict[str, tuple[Fix, list[str]]] = {}
    for finding in findings:
        for fix in report.fixes(finding):
            for line in fix.lines:
                text = _label(report, fix, finding) + line + _restart(fix)
                _, nodes = lines.setdefault(text, (fix, []))
                nodes.extend(filter(None, [fix.node or finding.node]))
    return [FixLine(text, tuple(dict.fromkeys(nodes)), fix) for text, (fix, nodes) in lines.items()]


def _label(report: Report, fix: Fix, finding: Finding) -> str:
    file = f"in {fix.file}: " if fix.file else ""
    known = (fix.node or finding.node or "") in report.families
    return file if known or not fix.family.label else f"({fix.family.label}) {file}"


def _restart(fix: Fix) -> str:
    return "    (restarts the VM: best when it is stopped anyway)" if fix.restarts else ""


_FITNESS = {
    MobilityKind.LIVE: "can migrate live",
    MobilityKind.SIDE_EFFECTS: "can migrate live, with side effects",
    MobilityKind.FAILS: "cannot migrate live: the migration would fail",
    MobilityKind.REBOOT: "cannot migrate live: a move would reboot it",
    MobilityKind.STAYS: "cannot be moved now",
    MobilityKind.UNKNOWN: "not yet known whether it can migrate live",
}


def verdict(findings: Iterable[Finding], mobility: Mobility) -> str:
    """Summarize the findings for one VM, in the terms of its badge.

    The findings alone do not decide this: one node may be out of reach while others are not.
    """
    findings, kind = tuple(findings), mobility.kind
    hindering = [each for each in findings if each.effect is not None and each.state in TROUBLE]
    said = _FITNESS[kind]
    checks = ", ".join(dict.fromkeys(each.check for each in hindering))
    if checks and kind is not MobilityKind.UNKNOWN:
        said += f", but not everywhere ({checks})" if kind.is_live else f" ({checks})"
    elif not checks and mobility.why is not None:
        said += f": {mobility.why}"
    elif kind is MobilityKind.LIVE and any(each.state is State.UNKNOWN for each in findings):
        said += ", as far as is known"
    return said


def total(findings: Iterable[Finding]) -> str:
    """Such as `no errors, 3 warnings`. The same problem in several places counts once."""
    states = [alike[0].state for alike in group_findings(findings)]
    wrong, unknown, warnings = map(states.count, TROUBLE)
    words = [f"{wrong} error{'s' * (wrong > 1)}" if wrong else "no errors"]
    if unknown:
        words.append(f"{unknown} unknown")
    if warnings:
        words.append(f"{warnings} warning{'s' if warnings > 1 else ''}")
    return ", ".join(words)
