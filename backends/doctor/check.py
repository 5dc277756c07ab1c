"""What a check declares. Each has a module in `checks/` with a `CHECK`, listed in `registry.py`."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from msgspec import Struct

from backends.doctor.context import CheckContext
from backends.model.findings import Code, Finding, Probe, Topic
from backends.model.impact import RUN_UNKNOWN, Impact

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
    last_probes: ProbeSource = _no_probes
    """Those that depend on the answers to the second round, also before a move. Without any, there
    is no third round."""
    before_move: Recheck | None = None
    in_plan: tuple[str, ...] = ()
    """The names of findings that a plan has anyway, from a newer cluster state."""
    on_every_node: tuple[str, ...] = ()
    """The names of findings that matter even where no VM may run. `probes` then run there too."""
    further_on_every_node: bool = False
    """Whether `further_probes` also run where no VM may run."""
    code: Code | None = None
    """For the findings with its `name` that have none."""
    unanswered: Impact = RUN_UNKNOWN
    """The impact of a late or unreadable answer."""
