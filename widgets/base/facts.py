"""Facts about the cluster as text that several views share. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Set

from textual.content import Content

from backends.analysis.constraints import describe_custom
from backends.analysis.health.problems import Problem, ProblemKind
from backends.model.cluster import Cluster, Constraint, ConstraintKind, Fencing
from backends.model.fencings import get_local_time
from backends.model.keys import own_key
from backends.model.text import UNKNOWN, moment_text
from widgets.base.content import MUTED, heading, styled
from widgets.base.marks import GRADE_MARKS, Tone
from widgets.base.text import escape_control

LABEL = 12


def constraint_text(constraint: Constraint) -> str:
    """What a leftover constraint does."""
    node = constraint.node or "an unknown node"
    if constraint.kind is ConstraintKind.CUSTOM:
        text = f"it {describe_custom(constraint)}"
    elif constraint.kind is ConstraintKind.PREFER:
        text = f"the VM runs on {node} whenever possible"
    else:
        text = f"the VM must not run on {node}, even as a last resort"
    return f"{text}; until {constraint.expires}" if constraint.expires else text


def completed_text(fencing: Fencing, now: float) -> str:
    """In the operator's time zone; as crm_mon prints it where it names no zone."""
    if fencing.at is None:
        return get_local_time(fencing) or UNKNOWN
    return moment_text(fencing.at, now)


def failures_of(cluster: Cluster, vm: str | None, node: str | None) -> Iterator[Content]:
    failures = [
        failure for failure in cluster.failures if failure.resource == vm or failure.node == node
    ]
    if failures:
        yield from heading("Failures")
    for failure in failures:
        yield styled(f"✖ {failure.task} of {failure.resource} on {failure.node}", Tone.BAD)
        yield styled(f"  rc {failure.rc} {failure.reason}".rstrip(), Tone.MUTED)


def problems_of(problems: Iterable[Problem], told_elsewhere: Set[ProblemKind]) -> Iterator[Content]:
    """The problems that no other part of the details shows."""
    told = [problem for problem in problems if problem.kind not in told_elsewhere]
    if told:
        yield from heading("What is wrong")
    for problem in told:
        mark = GRADE_MARKS[problem.grade]
        yield styled(f"{mark.glyph} {problem.text}", mark.tone)


def field(label: str, value: int | str | None) -> Content:
    text = UNKNOWN if value is None else str(value)
    return Content.assemble((f"{label:<{LABEL}} ", MUTED), escape_control(text))


def keyed(key: str, what: str) -> Content:
    """Show the key that has this default, and what it does."""
    return Content.assemble((f"{own_key(key):>3} ", "bold $primary"), styled(what))
