"""Checks right before a live migration, for causes of failure that change by the hour.

A backup may have started since the last examination, or the target may have filled up. Each node is
asked once, all nodes in parallel. With DRBD, a second round asks which disks are on it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.doctor.advice import migrations
from backends.doctor.checks.guest import blockers, jobs, memory
from backends.doctor.checks.network import transport
from backends.doctor.checks.network.listener import daemon_of, judge_daemon
from backends.doctor.checks.storage import disks, drbd, paths
from backends.doctor.context import CheckContext
from backends.doctor.examine import judge, probes_by_node
from backends.doctor.probes import USER, VERSION, domain_probes
from backends.doctor.resources import parse_vms
from backends.doctor.text import TROUBLE
from backends.doctor.uris import TRANSPORTS
from backends.model.findings import Finding, Probe, Report, State
from backends.model.plan import Plan
from backends.model.replace import replace

_ASKED_AGAIN = TRANSPORTS | {
    "answers",
    "daemon",
    "jobs",
    "login",
    "room",
    "snapshots",
    "disk format",
    "transient disk",
}
"""Checks that are repeated. Their earlier findings about the same migrations no longer count."""


_LIMIT_S = 5
"""Seconds for each probe. The limit is short because the user is waiting."""


class Blocker(Struct, frozen=True):
    """A problem that prevents one VM's live migration, or may prevent it."""

    vm: str
    reason: str
    """Part of a sentence: what was seen, where, and what follows from it."""
    fix: str | None = None
    fails: bool = True
    """Whether the migration would fail; `False` if that is not known."""
    check: str = ""
    """The check that found it. `room` means that the target has too little memory."""
    loses_data: bool = False


async def migration_blockers(backend: Backend, targets: Mapping[str, str]) -> tuple[Blocker, ...]:
    """Find what would make the live migration of these VMs fail now. `targets`: node by VM.

    A node that does not answer becomes a blocker with `fails=False`, not an error. Raises what
    `Backend.configuration` raises.
    """
    context, report = await _examine(backend, targets)
    return tuple(
        _blocker(vm.id, finding, report)
        for vm in context.cluster.vms
        for finding in report.affecting(vm.id)
        if finding.state in TROUBLE and finding.affects(vm.id, vm.node or "", targets[vm.id])
    )


async def check_migrations(
    backend: Backend, targets: Mapping[str, str], known: Report | None = None, patience: int = 1
) -> Report:
    """The current findings about these live migrations. `targets`: node by VM.

    `known` is the last examination. With it, the result is that report, with the findings of the
    repeated checks replaced. Raises what `Backend.configuration` raises.
    """
    context, report = await _examine(backend, targets)
    if known is None:
        return report
    kept = (
        f
        for f in known.findings
        if not (_was_asked_again(context, f) and _affects_examined(context, f))
    )
    return replace(known, findings=(*report.findings, *kept))


async def check_plan(backend: Backend, plan: Plan, known: Report | None) -> Report:
    """Call `check_migrations` for the live migrations of a plan."""
    actions = migrations(plan.verdict)
    return await check_migrations(backend, {a.resource: a.target or "" for a in actions}, known)


async def _examine(backend: Backend, targets: Mapping[str, str]) -> tuple[CheckContext, Report]:
    cib = await backend.configuration()
    resources = await run_in_thread(partial(parse_vms, cib, targets, backend.agents))
    cluster = backend.cluster
    vms = tuple(vm for vm in cluster.vms if vm.node not in (None, targets.get(vm.id, vm.node)))
    ends = {node for vm in vms for node in (vm.node, targets[vm.id])}
    nodes = tuple(node for node in cluster.nodes if node.name in ends)
    context = CheckContext(
        replace(cluster, nodes=nodes, vms=vms),
        resources,
        targets_asked={vm.id: targets[vm.id] for vm in vms},
    )
    if not vms:
        return context, Report(())
    context = context.with_facts(await backend.examine(probes_by_node(context, [_probes])))
    if disks.paths(context) and any(drbd.is_loaded(context, node) for node in context.nodes):
        context = context.with_facts(await backend.examine(probes_by_node(context, [_places])))
    return context, await run_in_thread(partial(judge, context, [_judge]))


def _was_asked_again(context: CheckContext, finding: Finding) -> bool:
    """A replica that was stale counts as stale until DRBD says otherwise."""
    if finding.check == "drbd" and finding.paths:
        new = [each for each in _of_drbd(context) if set(each.concerns) & set(finding.concerns)]
        asked = [finding.node] if finding.node in context.nodes else context.nodes
        return bool(new) and all(drbd.views(context, node) for node in asked)
    return finding.check in _ASKED_AGAIN


def _of_drbd(context: CheckContext) -> Iterator[Finding]:
    return drbd.judge(
        context, disks.Storage(disks.known_disks(context), disks.known_places(context))
    )


def _places(context: CheckContext, _node: str) -> Iterator[Probe]:
    yield replace(paths.probe(disks.PLACES, disks.paths(context)), limit_s=_LIMIT_S)


def _affects_examined(context: CheckContext, finding: Finding) -> bool:
    """Whether a finding affects one of the migrations that were examined."""
    return any(
        finding.affects(vm.id, vm.node or "", context.targets_asked[vm.id])
        for vm in context.cluster.vms
    )


def _probes(context: CheckContext, node: str) -> Iterator[Probe]:
    return (replace(probe, limit_s=_LIMIT_S) for probe in _all_probes(context, node))


def _all_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from (USER, VERSION)
    yield from domain_probes(context, node)
    yield from jobs.probes(context, node)
    yield from memory.probes(context, node)
    yield from drbd.probes(context, node)
    yield from transport.connection_probes(context, node)


def _judge(context: CheckContext) -> Iterator[Finding]:
    for node in filter(context.answered, context.nodes):
        yield from judge_daemon(node, context.output(node, VERSION.name), daemon_of(context, node))
        yield from transport.judge_connections(context, node)
    yield from jobs.judge(context)
    yield from blockers.judge(context)
    yield from memory.judge_room(context)
    # The state of the replicas. Findings about DRBD's configuration have no paths.
    yield from (each for each in _of_drbd(context) if each.paths or each.state is State.UNKNOWN)


def _blocker(vm: str, finding: Finding, report: Report) -> Blocker:
    where = f" on {finding.node}" if finding.node else ""
    fixes = [line for fix in report.fixes(finding) for line in fix.lines]
    return Blocker(
        vm,
        f"{finding.seen}{where}; {finding.why}" if finding.why else f"{finding.seen}{where}",
        fixes[0] if fixes else None,
        fails=finding.state is not State.UNKNOWN,
        check=finding.check,
        loses_data=finding.loses_data,
    )
