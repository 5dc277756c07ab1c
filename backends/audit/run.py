"""Find out whether the cluster would survive the failure of each node. Changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from itertools import combinations

from backends.aio.threads import run_in_thread
from backends.audit.fencing import why_unfenced
from backends.audit.memory import with_memory
from backends.audit.obstacles import needs_explanation, read_configured, read_fence_setup
from backends.audit.rules import cluster_after, judge_loss, members, without_fencing
from backends.backend import Backend
from backends.history.protocol import HasHistory
from backends.history.why.origins import find_origin
from backends.model.audit import NO_LOSS, Audit, Barrier, Loss, LossReport, PlannedMoves
from backends.model.cluster import Cluster, NodeKind
from backends.model.errors import Refused, VmferryError
from backends.model.findings import ProbeResult
from backends.model.plan import Action
from backends.model.replace import replace
from backends.model.timeline import Entry
from backends.pacemaker.quorum import QUORUM, Votes, majority, parse_votes
from backends.pacemaker.scheduler.moves import commands_request


async def audit(
    backend: Backend, *, pairs: bool = False, planned: PlannedMoves | None = None
) -> Audit:
    """What would happen if each node failed; with `pairs`, also each two nodes at the same moment.
    Nodes that are down already are left out. `planned`: moves that are carried out first.

    Raises `Refused` if the cluster state is outdated, and what `Backend.simulate_losses` raises.
    """
    cluster = await backend.settled()
    return with_memory(*await ask_scheduler(backend, cluster, pairs=pairs, planned=planned))


async def ask_scheduler(
    backend: Backend, cluster: Cluster, *, pairs: bool = False, planned: PlannedMoves | None = None
) -> tuple[Cluster, Audit]:
    """Like `audit`, but without memory. Also returns the cluster in which the nodes fail."""
    if (stale := cluster.stale_pacemaker()) is not None:
        raise Refused(f"the cluster state is outdated: {stale.reason}")
    votes, doubts = await _votes(backend, cluster)
    losses = _losses(cluster, votes, 2 if pairs else 1)
    if not losses:
        return cluster, Audit((), (*doubts, "what a failure would do: fewer than two nodes are up"))
    responses = await backend.simulate_losses(losses, planned)
    cib = await (backend.general_configuration() if planned is None else backend.configuration())
    first = responses.get(NO_LOSS, ())
    anyway: Sequence[Action] = ()
    if planned is not None:
        cluster = cluster_after(cluster, planned, first)
        _, cib = await run_in_thread(commands_request, cib, planned.commands)
    elif _concern_others(cluster, responses):
        anyway = await backend.simulate(())
    setup = await run_in_thread(read_fence_setup, cib)
    configured = None
    reports = []
    for loss in losses:
        report = judge_loss(cluster, loss, responses[loss], anyway)
        if (unfenced := why_unfenced(cluster, setup, loss)) is not None:
            report = without_fencing(report, unfenced)
        elif needs_explanation(report):  # otherwise the CIB need not be read as a whole
            if configured is None:
                cib = await backend.configuration() if planned is None else cib
                configured = await run_in_thread(read_configured, cib, first)
            report = configured.explained(cluster, report, responses[loss])
        reports.append(report)
        await asyncio.sleep(0)  # each loss goes through all VMs: let keys work meanwhile
    may_expire = votes.has_device or bool(doubts) or _has_dates(cluster, cib)
    return cluster, Audit(tuple(reports), tuple(doubts), may_expire=may_expire)


async def with_authors(backend: Backend, found: Audit) -> Audit:
    """The audit with who left each ban behind, and when, as far as Pacemaker has recorded it."""
    bans = {b.constraint for r in found.reports for vm in r.down for b in vm.barriers}
    if bans <= {None} or not isinstance(backend, HasHistory):
        return found
    record = backend.record
    try:
        await record.ready()
        present = await record.present()
        origins = {
            each.id: await find_origin(record, each, present)
            for each in present.cib.constraints
            if each.id in bans
        }
    except VmferryError as error:
        return replace(found, doubts=(*found.doubts, f"who set the bans: {error.what}"))
    return replace(found, reports=tuple(_dated(each, origins) for each in found.reports))


def _dated(report: LossReport, origins: Mapping[str, Entry | None]) -> LossReport:
    def dated(barrier: Barrier) -> Barrier:
        entry = origins.get(barrier.constraint or "")
        return barrier if entry is None else replace(barrier, who=entry.who, since=entry.at)

    fates = (replace(vm, barriers=tuple(map(dated, vm.barriers))) for vm in report.vms)
    return replace(report, vms=tuple(fates))


async def _votes(backend: Backend, cluster: Cluster) -> tuple[Votes, Sequence[str]]:
    """The votes that corosync counts; if it cannot be asked, one for each node."""
    if cluster.queried_node is not None:
        facts = await backend.collect(cluster.queried_node, [QUORUM])
        votes = parse_votes(facts.outputs.get(QUORUM.name, ProbeResult()).stdout)
        if votes is not None:
            return votes, ()
    needed = majority([node.id for node in cluster.nodes if node.kind is NodeKind.MEMBER]).needed
    assumed = Votes(needed, {node.id: 1 for node in cluster.nodes if node.name in members(cluster)})
    return assumed, ("how corosync counts votes; one for each node is assumed",)


def _losses(cluster: Cluster, votes: Votes, at_most: int) -> list[Loss]:
    ids = {node.name: node.id for node in cluster.nodes}
    names = members(cluster)
    return [
        Loss(nodes, votes.suffice_without([ids[name] for name in nodes]))
        for count in range(1, at_most + 1)
        for nodes in combinations(names, count)
        if len(nodes) < len(names)
    ]


def _has_dates(cluster: Cluster, cib: bytes) -> bool:
    """Whether a constraint has an end, or another rule depends on the time."""
    ending = any(each.expires for vm in cluster.vms for each in vm.constraints)
    return ending or b"<date_expression" in cib


def _concern_others(cluster: Cluster, responses: Mapping[Loss, Sequence[Action]]) -> bool:
    """Whether the scheduler would also act on VMs of other nodes."""
    places = {vm.id: vm.node for vm in cluster.vms}
    return any(
        places.get(action.resource) not in (None, *loss.nodes)
        for loss, response in responses.items()
        for action in response
    )
