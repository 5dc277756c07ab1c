"""Checks right before a move, for causes of failure that change by the hour.

A backup may have started since the last examination, the target may have filled up, or a replica
may have lost its connection. Only the sources and the targets are asked.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.doctor.examine import CpuMeter, judge, probe_nodes, remember
from backends.doctor.probes import SHELLS, USER, domain_probes
from backends.doctor.registry import CHECKS
from backends.doctor.resources import parse_vms
from backends.model.findings import Code, Finding, Probe, Report, Topic
from backends.model.replace import replace

_LIMIT_S = 5
"""Seconds for each probe. The limit is short because the user is waiting."""

_RECHECKS = tuple(
    replace(check, judge=part.judge, probes=part.probes, further_probes=part.further_probes)
    for check in CHECKS
    if (part := check.before_move) is not None
)
_REPLACED = set[str]().union(*(check.before_move.replaces for check in CHECKS if check.before_move))


async def check_migrations(
    backend: Backend,
    targets: Mapping[str, str],
    last: Report | None = None,
    patience: int = 1,
    *,
    in_turns: bool = False,
) -> Report:
    """The current findings about these moves. `targets`: node by VM. `patience` stretches the time
    limits. `in_turns`: only VMs of the same node need room at the same time.

    With the `last` examination, the result is that report, with the findings of the repeated checks
    replaced. Raises what `Backend.configuration` raises.
    """
    cib = await backend.configuration()
    resources = await run_in_thread(partial(parse_vms, cib, targets, backend.agents))
    cluster = backend.cluster
    vms = tuple(vm for vm in cluster.vms if vm.node not in (None, targets.get(vm.id, vm.node)))
    if not vms:
        return last or Report(())
    ends = {node for vm in vms for node in (vm.node, targets[vm.id])}
    context = CheckContext(
        replace(cluster, nodes=tuple(n for n in cluster.nodes if n.name in ends), vms=vms),
        resources,
        targets_asked={vm.id: targets[vm.id] for vm in vms},
        in_turns=in_turns,
        sampled=cluster,
    )
    common = Check(Topic.NODE, "answers", lambda _: (), _common_probes)
    context = await probe_nodes(
        backend, context, (common, *_RECHECKS), CpuMeter(), patience * _LIMIT_S
    )
    report = await run_in_thread(partial(judge, context, _RECHECKS))
    remember(backend, context)
    if last is None:
        return report
    valid = (each for each in last.findings if not _is_superseded(each, context, report))
    findings = tuple(dict.fromkeys((*report.findings, *valid)))
    families, devices = {**last.families, **report.families}, {**last.devices, **report.devices}
    return replace(last, findings=findings, families=families, devices=devices)


def _common_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from (USER, SHELLS)
    yield from domain_probes(context, node)


def _is_superseded(finding: Finding, context: CheckContext, report: Report) -> bool:
    """A replica that was stale counts as stale until the storage says otherwise."""
    if finding.code not in (Code.NO_ANSWER, Code.LOGIN) and finding.check not in _REPLACED:
        return False
    moves = [(vm.id, vm.node or "", context.targets_asked[vm.id]) for vm in context.cluster.vms]
    moves = [move for move in moves if finding.affects(*move)]
    is_open = finding.loses_data and any(
        doubt.affects(*move)
        for doubt in report.unchecked.findings
        if doubt.code is Code.NO_ANSWER or doubt.doubts_storage
        for move in moves
    )
    return bool(moves) and not is_open
