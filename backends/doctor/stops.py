"""Checks what guests would lose by a stop, or by a start on another node.

Only the checks of a guest's state and data run, and only on the nodes involved.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator, Mapping

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.doctor import restarts
from backends.doctor.check import Check, ProbeSource
from backends.doctor.checks.guest import drift, next_start
from backends.doctor.context import CheckContext
from backends.doctor.evidence import log_probe
from backends.doctor.examine import CpuMeter, judge, probe_nodes
from backends.doctor.probes import DOMAINS, USER, domain, domain_probes
from backends.doctor.registry import CHECKS
from backends.doctor.resources import parse_vms
from backends.model.cluster import VM
from backends.model.daemons import is_down
from backends.model.findings import Code, Doubt, Finding, Probe, Report, State, Topic
from backends.model.impact import Impact, Start, Stop
from backends.model.replace import replace
from backends.model.text import with_reason

_LIMIT_S = 3
"""Seconds for each probe. A guest is often stopped because its storage hangs."""
_OTHER_LOGS_S = 1.5
_CHECKS = tuple(
    check
    for check in CHECKS
    if check.unanswered.stop is Stop.UNKNOWN
    or check.unanswered.start is Start.UNKNOWN_DATA
    or check is next_start.CHECK
)
_USER = Check(Topic.NODE, "answers", lambda _: (), lambda _context, _node: (USER,))


class PlannedStart(Struct, frozen=True):
    """The start for which a guest is stopped."""

    vm: str
    node: str
    is_ready: bool = True
    """Whether Pacemaker starts nothing else on the node first, such as a mount."""


async def check_stops(
    backend: Backend,
    vms: Collection[str],
    targets: Collection[str],
    starts: Collection[PlannedStart] = (),
) -> Report:
    """Examine running guests that stop, and may start again on `targets`. Also find those of the
    `starts` that are sure to fail. Raises what `Backend.configuration` raises."""
    running = tuple(vm for vm in backend.cluster.vms if vm.id in vms)
    nodes = {*targets, *(each.node for each in starts)}
    more = (restarts.PROBES,) if starts else ()
    context, report = await _examine(backend, running, nodes, domain_probes, more)
    failing = {}
    for start in starts:
        if (vm := context.cluster.vm(start.vm)) is None:
            continue
        if why := restarts.why_start_fails(
            context, report, vm, start.node, is_ready=start.is_ready
        ):
            failing[vm.id] = why
    findings = (*_report_undescribed(context), *report.findings)
    return replace(report, findings=findings, failing_starts=failing)


async def check_stopped(
    backend: Backend, homes: Mapping[str, str], targets: Collection[str]
) -> Report:
    """Examine stopped guests that start on `targets`, as if they still ran on their `homes`.

    libvirt has forgotten their domains, so their config files stand in for the live XML. Raises
    what `Backend.configuration` raises.
    """
    vms = tuple(
        replace(vm, node=homes[vm.id], nodes=(homes[vm.id],))
        for vm in backend.cluster.vms
        if vm.id in homes
    )
    _, report = await _examine(backend, vms, targets, _file_probes)
    return report


async def _examine(
    backend: Backend,
    vms: tuple[VM, ...],
    targets: Collection[str],
    describe: ProbeSource,
    more: tuple[Check, ...] = (),
) -> tuple[CheckContext, Report]:
    cib = await backend.configuration()
    resources = await run_in_thread(parse_vms, cib, {vm.id for vm in vms}, backend.agents)
    cluster, names = backend.cluster, {*targets, *(vm.node for vm in vms)}
    nodes = tuple(node for node in cluster.nodes if node.name in names)
    # A move lifts the ban from its target, so that node has to be examined like any other.
    vms = tuple(replace(vm, constraints=(), group_constraints=()) for vm in vms)
    context = CheckContext(replace(cluster, nodes=nodes, vms=vms), resources, sampled=cluster)
    checks = (_USER, replace(_USER, probes=describe), *_CHECKS, *more)
    context = await probe_nodes(backend, context, checks, CpuMeter(), _LIMIT_S)
    context = await _add_other_logs(backend, context)
    return context, await run_in_thread(judge, context, _CHECKS)


async def _add_other_logs(backend: Backend, context: CheckContext) -> CheckContext:
    """Ask the other nodes too if a guest differs from its file, since it may have booted there."""
    probes = tuple(map(log_probe, drift.list_differing(context)))
    online = replace(context, cluster=backend.cluster).nodes
    others = [node for node in online if node not in context.nodes]
    if not probes or not others:
        return context
    try:
        async with asyncio.timeout(backend.limit_s(_OTHER_LOGS_S)):
            answers = await backend.examine(dict.fromkeys(others, probes))
    except TimeoutError:
        return context  # The difference counts as a loss then.
    complete = {
        node: facts
        for node, facts in answers.items()
        if all(each.ok for each in facts.outputs.values())
    }
    return context.with_facts(complete)


def _file_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    if files := [own.config for vm, own in context.vms if vm.node == node and own.config]:
        yield Probe.of(DOMAINS, "cat", "--", *files)


def _report_undescribed(context: CheckContext) -> Iterator[Finding]:
    """Yield a finding for each guest without live XML, about which the checks say nothing."""
    for vm, _ in context.vms:
        if vm.node is None or domain(context, vm.id) is not None:
            continue
        facts, output = context.facts.get(vm.node), context.output(vm.node, DOMAINS)
        if facts is not None and facts.error is not None:
            seen = with_reason(f"{vm.node} could not be queried", facts.error)
            is_late = not facts.denied
        else:
            seen, is_late = f"libvirt on {vm.node} did not describe it", not output.answered
        is_root = context.output(vm.node, USER.name).stdout.strip() == "0"
        yield Finding(
            Topic.NODE,
            DOMAINS,
            State.UNKNOWN,
            seen,
            vm=vm.id,
            doubt=Doubt.NO_ANSWER if is_late else Doubt.CANNOT_ASK,
            impact=Impact(stop=Stop.UNKNOWN),
            code=Code.DAEMON if is_down(output.stderr, is_root=is_root) else None,
        )
