"""What a check declares. Each has a module in `checks/` with a `CHECK`, listed in `registry.py`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from msgspec import Struct

from backends.doctor.context import CheckContext
from backends.model.findings import Code, Finding, Probe, Topic
from backends.model.replace import replace

ProbeSource = Callable[[CheckContext, str], Iterable[Probe]]
"""Yields the probes for a node, given what is known so far."""
Judge = Callable[[CheckContext], Iterable[Finding]]


def _no_probes(_context: CheckContext, _node: str) -> Iterable[Probe]:
    return ()


class Recheck(Struct, frozen=True):
    """The part of a check that is repeated right before a move, on its source and its target."""

    replaces: tuple[str, ...]
    """The names of its findings. Earlier ones about the same move no longer count."""
    judge: Judge
    probes: ProbeSource = _no_probes
    further_probes: ProbeSource = _no_probes


class Check(Struct, frozen=True):
    """If a probe is late or its answer cannot be parsed, and `judge` does not say so itself, there
    is an unknown finding with this `topic` and `name`."""

    topic: Topic
    name: str
    judge: Judge
    probes: ProbeSource = _no_probes
    further_probes: ProbeSource = _no_probes
    """Those that depend on the answers to the first round."""
    before_move: Recheck | None = None
    in_plan: tuple[str, ...] = ()
    """The names of findings that a plan has anyway, from a newer cluster state."""
    on_every_node: tuple[str, ...] = ()
    """The names of findings that matter even where no VM may run. `probes` then run there too."""
    code: Code | None = None
    """For the findings with its `name` that have none."""
    live_only: bool = False
    """Whether only a live migration needs all that it checks."""


def for_live_migration(findings: Iterable[Finding]) -> Iterator[Finding]:
    """Mark findings about what only a live migration needs."""
    return (replace(each, live_only=True) for each in findings)
