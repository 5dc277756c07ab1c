"""The output of a monitoring plugin, as Nagios, Icinga and Checkmk read it. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from enum import IntEnum

from msgspec import Struct

from backends.analysis.health.problems import Grade, Problem
from backends.analysis.states import is_down
from backends.model.cluster import Cluster, NodeState, VMState

_NAMED_PROBLEMS = 3


class State(IntEnum):
    """Its value is the exit code."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


_WORST_FIRST = (State.CRITICAL, State.UNKNOWN, State.WARNING, State.OK)


class Result(Struct, frozen=True):
    name: str
    state: State
    summary: str
    metrics: Mapping[str, int] = {}


def summarize(name: str, cluster: Cluster, problems: Sequence[Problem]) -> Result:
    """`problems`: errors and warnings, the worst first."""
    errors = sum(problem.grade is Grade.ERROR for problem in problems)
    metrics = {
        "nodes": len(cluster.nodes),
        "nodes_online": sum(node.state is NodeState.ONLINE for node in cluster.nodes),
        "vms": len(cluster.vms),
        "vms_running": sum(vm.state in (VMState.RUNNING, VMState.MIGRATING) for vm in cluster.vms),
        "vms_down": sum(map(is_down, cluster.vms)),
        "migrations": len(cluster.migrations),
        "errors": errors,
        "warnings": len(problems) - errors,
    }
    if not problems:
        counts = "{nodes_online} of {nodes} nodes online, {vms_running} of {vms} VMs running"
        return Result(name, State.OK, counts.format_map(metrics), metrics)
    texts = [_with_subject(problem) for problem in problems[:_NAMED_PROBLEMS]]
    if more := len(problems) - len(texts):
        texts.append(f"and {more} more")
    return Result(name, State.CRITICAL if errors else State.WARNING, "; ".join(texts), metrics)


def worst_first(results: Sequence[Result]) -> list[Result]:
    return sorted(results, key=lambda result: _WORST_FIRST.index(result.state))


def format_lines(results: Sequence[Result], *, prefixed: bool = False) -> list[str]:
    """A line for each result. `prefixed`: the labels begin with the name of their cluster.

    All performance data is on the first line: after a `|` in a later one, Nagios reads no text.
    """
    texts = (f"{each.state.name} - {each.name}: {each.summary}" for each in results)
    lines = [" ".join(text.replace("|", "/").split()) for text in texts]
    data = [
        re.sub(r"[^\w.-]", "_", f"{result.name}_{label}" if prefixed else label) + f"={value}"
        for result in results
        for label, value in result.metrics.items()
    ]
    if data:
        lines[0] += f" | {' '.join(data)}"
    return lines


def _with_subject(problem: Problem) -> str:
    subject = problem.vm or problem.node or ""
    return problem.text if subject in problem.text else f"{subject}: {problem.text}"
