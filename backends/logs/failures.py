"""Looks up the real errors of failed operations in the logs of their nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from functools import partial

from backends.aio.limits import stretch
from backends.aio.threads import run_in_thread
from backends.analysis.fencing import members as list_members
from backends.analysis.health.events import Event
from backends.backend import Backend
from backends.logs.coverage import Coverage
from backends.logs.diagnosis import CANDIDATES, diagnose, period
from backends.logs.fence_agents import find_fencing_error
from backends.logs.parser import LineParser
from backends.model.cluster import Cluster, Failure, NodeKind
from backends.model.errors import VmferryError
from backends.model.failures import FailedOperation, OperationError
from backends.model.logs import Gap, Level, LogLine, LogRequest, Source
from backends.model.replace import replace
from backends.pacemaker.secrets import masked

ReadLog = Callable[[str, LogRequest], Awaitable[Sequence[str]]]
"""Returns what `script` prints on a node. Raises `VmferryError`."""

PATIENCE_S = 10.0
_FENCING_S = 120.0
"""How long before the end of a fencing its agent may have failed."""
_SOURCES = (Source.PACEMAKER, Source.LIBVIRT, Source.QEMU, Source.KERNEL)


async def explain_failures(
    backend: Backend,
    failures: Iterable[Failure],
    cluster: Cluster | None = None,
    aborted: Collection[str] = (),
) -> tuple[OperationError, ...]:
    """The error of each failure. `cluster`: a state that has them, if they may have been cleaned
    up since. `aborted`: the VMs whose migrations vmferry has aborted. Raises nothing."""
    state = cluster or backend.cluster
    operations = [
        replace(_operation(each, state), was_aborted=each.resource in aborted) for each in failures
    ]
    if not operations:
        return ()
    read = partial(_read_log, backend)
    members = [node.name for node in state.nodes if node.kind is NodeKind.MEMBER]
    return await find_errors(read, operations, members)


async def explain_fencing(backend: Backend, target: str, ended: float) -> str | None:
    """Return the fence agent's error in a fencing that failed at that time. Raises nothing."""
    read = partial(_read_log, backend)
    nodes = [node for node in list_members(backend.cluster) if node != target]
    tries = (FailedOperation(target, "fence", node, ended - _FENCING_S, ended) for node in nodes)
    logs = await asyncio.gather(*(_read(read, each.node, [each]) for each in tries))
    return find_fencing_error(target, [line for lines, _ in logs for line in lines])


async def _read_log(backend: Backend, node: str, request: LogRequest) -> Sequence[str]:
    async with backend.read_log(node, request) as lines:
        return [line async for line in lines]


async def with_errors(backend: Backend, events: Sequence[Event], cluster: Cluster) -> list[Event]:
    """The events that led to this state, each failure with its error."""
    failures = [event.failure for event in events if event.failure is not None]
    errors = dict(zip(failures, await explain_failures(backend, failures, cluster), strict=True))
    return [
        replace(event, text=str(errors[event.failure])) if event.failure else event
        for event in events
    ]


def _operation(failure: Failure, cluster: Cluster) -> FailedOperation:
    vm, now = cluster.vm(failure.resource), cluster.taken_at
    began, ended, peer = failure.at or now, now, None
    for each in vm.history if vm is not None else ():
        if (each.task, each.node, each.rc) == (failure.task, failure.node, failure.rc) and each.at:
            began, ended = each.at, each.at + each.exec_ms / 1000
            peer = each.source if each.target == each.node else each.target
    domain = None if vm is None else vm.domain or vm.id
    operation = FailedOperation(
        failure.resource, failure.task, failure.node, began, ended, failure.reason, peer, domain
    )
    resource = cluster.resource(failure.resource)
    return replace(operation, of_fence_device=resource is not None and resource.is_fence_device)


async def find_errors(
    read: ReadLog, operations: Sequence[FailedOperation], members: Sequence[str]
) -> tuple[OperationError, ...]:
    """The error of each operation, with one request for each node. `members`: the nodes that are
    not remote."""
    by_node: dict[str, list[FailedOperation]] = {}
    for operation in operations:
        for node in {*operation.nodes, *(() if operation.node in members else members)}:
            by_node.setdefault(node, []).append(operation)
    logs = await asyncio.gather(*(_read(read, *each) for each in sorted(by_node.items())))
    lines = [line for some, _ in logs for line in some]
    gaps = [gap for _, some in logs for gap in some]
    return tuple(diagnose(operation, lines, gaps) for operation in operations)


async def _read(
    read: ReadLog, node: str, operations: Sequence[FailedOperation]
) -> tuple[list[LogLine], list[Gap]]:
    periods = [period(operation) for operation in operations]
    domains = {each.domain: each.resource for each in operations if each.domain is not None}
    request = LogRequest(
        min(since for since, _ in periods),
        max(until for _, until in periods),
        level=Level.INFO,
        sources=_SOURCES,
        domains=tuple(domains),
        patterns=(CANDIDATES,),
    )
    within_s = stretch(PATIENCE_S)
    try:
        async with asyncio.timeout(within_s):
            raw = await read(node, request)
    except TimeoutError:
        return [], [Gap(node, f"its logs were not read within {within_s:.0f} s")]
    except VmferryError as error:
        return [], [Gap(node, f"its logs cannot be read: {error.what}")]
    parser = LineParser(node, domains, near=request.since)
    lines = await run_in_thread(lambda: list(filter(None, map(parser.parse, raw))))
    coverage = Coverage(parser, request, now=0.0)
    for remark in (text for text in raw if text.startswith("#:")):
        coverage.note(remark)
    during = [line for line in lines if any(since <= line.at <= until for since, until in periods)]
    return [replace(line, text=masked(line.text)) for line in during], list(coverage.unread())
