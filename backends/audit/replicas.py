"""What the storage daemons on a node mean for its shutdown. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from backends.doctor.replicas import Daemons, describe_unchecked, find_degraded, list_unchecked
from backends.model.findings import ProbeResult
from backends.model.reboot import Problem


def judge_replicas(
    node: str, daemons: Daemons, answers: Mapping[str, ProbeResult]
) -> Iterator[Problem]:
    """Yield what has to be waited for (`passes`), or the storage that could not be judged."""
    if degraded := find_degraded(daemons, answers):
        system, reason = degraded
        yield Problem(f"{system} on {node}", f"{system} needs {node}: {reason}", passes=True)
        return
    for system in list_unchecked(daemons, answers):
        yield Problem(f"{system} on {node}", describe_unchecked(node, system))
