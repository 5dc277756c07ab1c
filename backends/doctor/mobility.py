"""Ask the scheduler and the doctor how each VM could leave its node. Sends nothing."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct

from backends.analysis.moves.mobility import (
    UNKNOWN,
    Mobility,
    MobilityKind,
    best,
    by_standby,
    from_allow_migrate,
    from_configuration,
    of_verdict,
)
from backends.backend import Backend
from backends.doctor.advice import adjust_verdict
from backends.model.cluster import CibVersion, Cluster, VMState
from backends.model.commands import node_commands
from backends.model.findings import Report
from backends.model.plan import Action, ActionKind, Verdict

SECOND_LOOKS_S = 5.0
"""Time limit for the second questions, about VMs that a standby would not migrate live."""
_AT_ONCE = 20
_NOT_CHECKED = Mobility(
    MobilityKind.UNKNOWN, "Pacemaker would try, but a report cannot show whether that works"
)


class Standbys(Struct, frozen=True):
    """What the standby of each node with VMs would cause."""

    version: CibVersion | None
    actions: Mapping[str, Sequence[Action]]


async def predict_standbys(backend: Backend) -> Standbys:
    """Raises what `Backend.simulate` raises."""
    cluster = backend.cluster
    if cluster.limitation:
        return Standbys(cluster.version, {})
    hosts = {vm.node for vm in cluster.vms}
    nodes = [node.name for node in cluster.nodes if node.can_host and node.name in hosts]
    standbys = ([node_commands.standby(node, on=True)] for node in nodes)
    pending, *predicted = await backend.simulate_each([(), *standbys])
    anyway = {action.what for action in pending}
    actions = {
        node: [action for action in some if action.what not in anyway]
        for node, some in zip(nodes, predicted, strict=True)
    }
    return Standbys(cluster.version, actions)


async def assess_mobility(
    backend: Backend, report: Report, standbys: Standbys | None = None
) -> Mapping[str, Mobility]:
    """How each VM could leave its node.

    The scheduler is asked once for each node, about its standby, unless `standbys` still hold. It
    is asked again for each VM that would not migrate live then, because a VM may migrate alone when
    all VMs of its node cannot. A VM that is starting has no answer yet: a move is refused, while a
    standby would wait for it. Raises what `Backend.simulate` raises.
    """
    cluster = backend.cluster
    if cluster.limitation:
        return {vm.id: from_allow_migrate(vm) for vm in cluster.vms}
    if standbys is None or standbys.version != cluster.version:
        standbys = await predict_standbys(backend)
    found = {vm.id: from_configuration(vm) for vm in cluster.vms}
    for node, actions in standbys.actions.items():
        for vm, verdict in by_standby(cluster, node, actions).items():
            found[vm] = mobility_of(cluster, verdict, report)
    found |= await _second_looks(backend, cluster, found, report)
    found = {vm: _doubt_in_report(cluster, each) for vm, each in found.items()}
    starting = (vm for vm in cluster.vms if vm.state is VMState.STARTING)
    return found | {vm.id: from_configuration(vm) for vm in starting}


def mobility_of(cluster: Cluster, verdict: Verdict, report: Report) -> Mobility:
    """What a verdict means for the VM's mobility, given the doctor's findings."""
    adjusted = adjust_verdict(cluster, verdict, report)
    fails = any(each.resource in adjusted.expected_failures for each in _migrations(verdict))
    return of_verdict(adjusted, fails=fails)


def _doubt_in_report(cluster: Cluster, mobility: Mobility) -> Mobility:
    return _NOT_CHECKED if cluster.report and mobility.kind is MobilityKind.LIVE else mobility


def best_mobility(cluster: Cluster, verdicts: Iterable[Verdict], report: Report) -> Mobility:
    """The best that the verdicts of all nodes on one VM allow. The node where it runs does not
    count."""
    elsewhere = (each for each in verdicts if each.node not in _nodes_of(cluster, each))
    found = best(mobility_of(cluster, verdict, report) for verdict in elsewhere)
    return _doubt_in_report(cluster, found)


def _nodes_of(cluster: Cluster, verdict: Verdict) -> set[str | None]:
    return {vm.node for vm in map(cluster.vm, verdict.vms) if vm is not None}


async def _second_looks(
    backend: Backend, cluster: Cluster, found: Mapping[str, Mobility], report: Report
) -> dict[str, Mobility]:
    looked: dict[str, Mobility] = {}
    nodes = [node.name for node in cluster.nodes]
    asked = [
        vm.id
        for vm in cluster.vms
        if vm.node is not None
        and vm.live_migration.possible is not False
        and found[vm.id].kind is not MobilityKind.LIVE
    ]
    until = time.monotonic() + SECOND_LOOKS_S
    for start in range(0, len(asked), _AT_ONCE):
        some = asked[start : start + _AT_ONCE]
        if time.monotonic() > until:
            looked |= dict.fromkeys(some, UNKNOWN)
            continue
        for vm, verdicts in (await backend.preview_separately(some, nodes)).items():
            looked[vm] = best_mobility(cluster, verdicts.values(), report)
    return looked


def _migrations(verdict: Verdict) -> Iterable[Action]:
    return (action for action in verdict.actions if action.kind is ActionKind.MIGRATE)
