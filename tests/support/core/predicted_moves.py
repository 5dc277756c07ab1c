"""Moves of small clusters, and what the scheduler would do for them."""

from __future__ import annotations

from backends.analysis.moves.verdict import assess_move, make_plan
from backends.model.cluster import CibVersion, Cluster, HypervisorState, LibvirtStatus
from backends.model.plan import Action, ActionKind, Plan, Prediction, Verdict
from backends.model.replace import replace
from support.core.clusters import NODES, make_cluster, vm


def action(
    kind: ActionKind, name: str, source: str | None = "alpha", target: str | None = "bravo"
) -> Action:
    return Action(kind, name, source, target)


MIGRATES = action(ActionKind.MIGRATE, "web1")
PICTURE = make_cluster(vm("web1"), vm("db1", live=False), vm("web2", "charlie"))


def verdict(
    *moved: Action,
    vms: tuple[str, ...] = ("web1",),
    cleared: tuple[Action, ...] = (),
    cluster: Cluster = PICTURE,
) -> Verdict:
    return assess_move(cluster, vms, "bravo", Prediction(moved, cleared, CibVersion(0, 1, 2)))


def plan(*moved: Action, vms: tuple[str, ...] = ("web1",), cluster: Cluster = PICTURE) -> Plan:
    return make_plan(cluster, verdict(*moved, vms=vms, cluster=cluster))


def with_libvirt(state: HypervisorState, node: str) -> Cluster:
    nodes = tuple(
        replace(each, hypervisor=LibvirtStatus(state, "connection refused"))
        if each.name == node
        else each
        for each in NODES
    )
    return replace(PICTURE, nodes=nodes)
