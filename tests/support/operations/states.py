"""The parts of cluster states, for tables that change one fact at a time."""

from __future__ import annotations

from backends.model.cluster import (
    Cluster,
    HypervisorState,
    LibvirtStatus,
    Migration,
    NodeState,
    Operation,
    Phase,
    StaleSource,
    VMState,
)
from backends.model.plan import Action, ActionKind
from backends.model.record import Life, Record, Setting
from backends.model.replace import replace
from backends.model.resources import Resource
from support.core.clusters import NODES, make_cluster, vm

HEALTHY = make_cluster(
    vm("web1", "alpha"),
    vm("db", "bravo"),
    nodes=tuple(replace(each, hypervisor=LibvirtStatus(HypervisorState.UP)) for each in NODES),
)
SILENCE = (StaleSource("pacemaker", None, 0.0, "timed out"),)

# For `with_node`
OFFLINE = {"state": NodeState.OFFLINE}
UNCLEAN = {"state": NodeState.UNCLEAN, "unclean": True}
STANDBY = {"state": NodeState.STANDBY, "standby": True}
NO_LIBVIRT = {"hypervisor": LibvirtStatus(HypervisorState.DOWN)}

PENDING_COPY = Operation("alpha", "migrate_to", -1, 193, -1, 5.0, source="alpha", target="bravo")
FAILED_COPY = replace(PENDING_COPY, call_id=4, rc=1, status=0)

# For `with_vm`
STOPPED = {"state": VMState.STOPPED, "node": None, "nodes": ()}
PROTECTED = {"migrate_to_on_fail": "block", "migrate_from_on_fail": "block"}
BLOCKED = {
    **PROTECTED,
    "state": VMState.BLOCKED,
    "nodes": ("alpha", "bravo"),
    "history": (FAILED_COPY,),
}

MIGRATE = Action(ActionKind.MIGRATE, "web1", "alpha", "bravo")
RESTART_ELSEWHERE = Action(ActionKind.MOVE, "web1", "alpha", "bravo")
START = Action(ActionKind.START, "web1", None, "bravo")
STOP = Action(ActionKind.STOP, "web1", "alpha")


def with_node(cluster: Cluster, name: str, **changes) -> Cluster:
    nodes = (replace(each, **changes) if each.name == name else each for each in cluster.nodes)
    return replace(cluster, nodes=tuple(nodes))


def with_vm(cluster: Cluster, name: str = "web1", **changes) -> Cluster:
    vms = (replace(each, **changes) if each.id == name else each for each in cluster.vms)
    return replace(cluster, vms=tuple(vms))


def with_resources(cluster: Cluster, *resources: Resource) -> Cluster:
    return replace(cluster, resources=(*cluster.resources, *resources))


def with_records(cluster: Cluster, *records: Record) -> Cluster:
    return replace(cluster, records=(*cluster.records, *records))


def migrating(cluster: Cluster = HEALTHY, phase: Phase = Phase.COPYING, **changes) -> Cluster:
    """Return the state in which web1 is on its way from alpha to bravo."""
    history = (PENDING_COPY,) if phase is Phase.COPYING else ()
    cluster = with_vm(cluster, **{"state": VMState.MIGRATING, "history": history, **changes})
    return replace(cluster, migrations=(Migration("web1", "alpha", "bravo", phase),))


def service(name: str, *nodes: str, role: str = "Started", **more) -> Resource:
    return Resource(name, roles=tuple((node, role) for node in nodes), **more)


def record(resource: str, *settings: Setting, **changes) -> Record:
    """Return a record of a colleague's running operation."""
    running = Record(resource, "0a0a0a0a", "ann@jump", "2026-01-01", settings, life=Life.RUNNING)
    return replace(running, **changes)


def hold(resource: str, cause: str, before: str | None = None, **changes) -> Record:
    return record(resource, Setting("maintenance", "TRUE", before, cause=cause), **changes)
