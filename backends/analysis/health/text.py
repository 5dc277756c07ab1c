"""A problem in words, for every front end: its cause, its casualties, and the next step. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf

from backends.analysis.health.problems import Health, Problem, ProblemKind, Suggestion
from backends.model.cluster import Cluster
from backends.model.text import moment_text

_TOGETHER_S = 30.0


def moment_of(cluster: Cluster, now: float) -> float:
    """Return the time up to which outages are counted: that of a past state, or now."""
    return cluster.history_position.at if cluster.history_position else now


def headline(health: Health, cause: Problem, now: float) -> str:
    """Such as `fencing of delta FAILED: 6 VMs down since 02:13:05`."""
    down = health.casualties(cause)
    if not down:
        return cause.text
    if cause.kind is not ProblemKind.DOWN:
        return f"{cause.text}: {len(down)} VM{'s' * (len(down) > 1)} down{_since(down[0], now)}"
    return f"{_down_since(down, now)}{cause.reason and f': {cause.reason}'}"


def unnamed(health: Health, cause: Problem) -> Sequence[Problem]:
    """Return the casualties that the headline only counts."""
    down = health.casualties(cause)
    is_named = len(down) == 1 and cause.kind is ProblemKind.DOWN
    return () if is_named else down


def casualty_text(down: Problem, now: float) -> str:
    return _down_since([down], now)


def casualties_text(down: Sequence[Problem], now: float) -> str:
    """Their names; with times, unless they went down together."""
    groups: list[list[Problem]] = []
    for each in down:
        if groups and abs((each.since or 0.0) - (groups[-1][0].since or 0.0)) <= _TOGETHER_S:
            groups[-1].append(each)
        else:
            groups.append([each])
    return "; ".join(
        ", ".join(sorted(each.vm or "" for each in group))
        + (_since(group[0], now) if len(groups) > 1 else "")
        for group in groups
    )


def step_text(step: Suggestion) -> str:
    """For a shell."""
    return f"{step.text}: `{step.command}`" if step.command else step.text


def details(health: Health, cause: Problem, now: float) -> Iterator[str]:
    """Yield what stands between the headline and the steps."""
    if down := unnamed(health, cause):
        yield f"down: {casualties_text(down, now)}"
    if cause.meaning:
        yield cause.meaning


def _down_since(down: Sequence[Problem], now: float) -> str:
    """Without a time, unless they went down together."""
    first, last = down[0], down[-1]
    who, verb = (f"{len(down)} VMs", "are") if down[1:] else (first.vm, "is")
    if first.since is None or (last.since or inf) - first.since > _TOGETHER_S:
        return f"{who} {verb} DOWN"
    return f"{who} DOWN{_since(first, now)}"


def _since(down: Problem, now: float) -> str:
    if down.since is None:
        return ""
    return f" since {moment_text(down.since, now)}{' or earlier' * down.or_earlier}"
