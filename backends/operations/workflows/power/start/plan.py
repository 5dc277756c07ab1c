"""What a start is asked to do, and what is left of that. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from msgspec import Struct

from backends.model.cluster import Cluster, VMState
from backends.model.overview import Row
from backends.model.plan import Command
from backends.model.text import some_of
from backends.operations.workflows.power import edits

AT_ONCE = 3
WAIT_S = 900
KIND = "start-cluster"
IN_MAINTENANCE = "the cluster is in maintenance mode, so Pacemaker would start nothing"
UP = (VMState.RUNNING, VMState.PAUSED, VMState.MIGRATING)


class StartOptions(Struct, frozen=True):
    """What the operator asks of a start."""

    at_once: int = AT_ONCE
    """How many VMs start together."""
    wait_s: float = WAIT_S
    """The limit of each wait: for the nodes, for Pacemaker, and for storage."""
    without: tuple[str, ...] = ()
    """The nodes and resources that are not waited for."""
    may_overfill: bool = False
    """Whether the operator has accepted it beforehand, also where the plan cannot foresee it."""
    is_at_boot: bool = False
    """Whether nobody is there, so that it goes on without what does not return in time."""


class StartPlan(Struct, frozen=True):
    """The nodes and VMs that a start brings back."""

    options: StartOptions
    nodes: tuple[str, ...]
    """The nodes that it waits for."""
    homes: Mapping[str, str]
    """The VMs that ran before the shutdown, with their nodes."""
    shutdowns: frozenset[str]
    """The times of the shutdowns that it reverts."""
    reserved: tuple[str, ...] = ()
    """The marked resources that wait for an operator."""
    commands: tuple[Command, ...] = ()
    """With edits in place of patches, for the check of permissions."""
    misfits: tuple[Row, ...] = ()
    """The VMs that stay stopped, because they would overfill another node than their own."""


def list_due(cluster: Cluster, plan: StartPlan) -> list[str]:
    """Return the plan's VMs that the shutdown still keeps disabled."""
    return [name for name in edits.list_disabled(cluster) if name in plan.homes]


def list_shutdowns(cluster: Cluster) -> frozenset[str]:
    """Return the time of each shutdown whose attributes are still on a resource or node in the
    CIB."""
    marks = cluster.shutdown
    return frozenset(
        {m.stamp.since for m in marks.resources} | {m.stamp.since for m in marks.nodes}
    )


def list_domains(cluster: Cluster, names: Collection[str]) -> list[tuple[str, str]]:
    """Return the guests without a resource that ran on these nodes, each with its node."""
    marks = filter(None, map(cluster.shutdown.node, names))
    return [(domain, mark.node) for mark in marks for domain in mark.guests]


def describe_down(names: Collection[str], cluster: Cluster) -> list[str]:
    """Say which of these VMs are not running. Those that Pacemaker leaves alone come last."""
    down = [vm for vm in cluster.vms if vm.id in names and vm.state not in UP]
    unmanaged = [vm.id for vm in down if vm.maintenance or not vm.managed]
    clauses = []
    if managed := [vm.id for vm in down if vm.id not in unmanaged]:
        clauses.append(_say_not_running(managed))
    if unmanaged:
        clauses.append(f"{_say_not_running(unmanaged)} (unmanaged or in maintenance mode)")
    return clauses


def _say_not_running(vms: list[str]) -> str:
    """Return `mail is not running`, or the plural of that."""
    verb = "are" if len(vms) > 1 else "is"
    return f"{some_of(vms)} {verb} not running"
