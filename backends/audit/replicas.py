"""What the storage daemons on a node mean for its shutdown. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from backends.doctor.checks.storage.kind import Daemons, Spare
from backends.doctor.replicas import describe_need, find_services
from backends.model.findings import ProbeResult
from backends.model.reboot import Problem


def judge_replicas(
    node: str, daemons: Daemons, answers: Mapping[str, ProbeResult]
) -> Iterator[Problem]:
    """Yield what has to be waited for (`passes`), or the storage that could not be judged. The
    key is the name of the storage."""
    problems: dict[str, Problem] = {}
    for kind, service, own in find_services(daemons):
        if need := service.judge(own, answers):
            text, passes = describe_need(kind, node, need), need.spare is not Spare.UNKNOWN
            if passes or kind.name not in problems:
                problems[kind.name] = Problem(kind.name, text, passes=passes)
    yield from problems.values()
