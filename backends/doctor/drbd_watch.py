"""Repeat the check of DRBD's replicas during a migration, from DRBD's status alone."""

from __future__ import annotations

from collections.abc import Iterable

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.doctor.check import Check
from backends.doctor.checks.storage import drbd, suite
from backends.doctor.context import CheckContext
from backends.doctor.examine import CpuMeter, probe_nodes
from backends.doctor.probes import domain_probes
from backends.doctor.resources import CibResources, parse_vms
from backends.model.cluster import LOST, Cluster
from backends.model.findings import Facts, ProbeResult, Topic
from backends.model.replace import replace
from backends.model.replicas import DrbdDisks

PROBES = (drbd.STATUS, drbd.PROC)
_DISKS = Check(Topic.STORAGE, "disks", lambda _: (), domain_probes, suite.state_probes)


async def survey_disks(backend: Backend, name: str, ends: Iterable[str]) -> None:
    """Add a VM that no check has examined to `backend.drbd_disks`, if an end of its migration
    describes its disks. A node without DRBD gets one command."""
    cluster = backend.cluster
    vm = cluster.vm(name)
    for node in map(cluster.node, ends):
        if vm is None or node is None or node.state in LOST:
            continue
        facts = await backend.collect(node.name, PROBES)
        if facts.error is not None:
            continue
        if facts.outputs and all(each.missing for each in facts.outputs.values()):
            return
        cib = await backend.configuration()
        context = CheckContext(
            replace(cluster, nodes=(node,), vms=(replace(vm, node=node.name, nodes=(node.name,)),)),
            await run_in_thread(parse_vms, cib, [name], backend.agents),
        )
        context = await probe_nodes(backend, context, [_DISKS], CpuMeter())
        if found := suite.list_drbd_disks(context):
            backend.drbd_disks.update(found)
            return


def judge_target(
    cluster: Cluster, disks: DrbdDisks, source: str, target: str, answers: Iterable[Facts]
) -> list[str] | None:
    """List the signs that the target's replicas are stale. Return `None` if there is no such sign,
    but the answers leave out one of the disks."""
    configured = {drbd.CONFIGURED.name: ProbeResult(0, disks.configuration)}
    context = CheckContext(
        replace(
            cluster, nodes=tuple(n for n in cluster.nodes if n.name in (source, target)), vms=()
        ),
        CibResources(),
        {each.node: replace(each, outputs={**each.outputs, **configured}) for each in answers},
    )
    by_disk = [drbd.list_stale_signs(context, minor, source, target) for minor in disks.minors]
    signs = [sign for each in by_disk for sign in each or ()]
    return None if not signs and None in by_disk else signs
