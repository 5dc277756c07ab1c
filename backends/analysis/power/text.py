"""The state of a shutdown or a start in words, and as a checklist. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.analysis.power.state import (
    is_pacemaker_silent,
    list_hosts,
    list_marked_services,
    list_marked_vms,
    list_services,
)
from backends.analysis.states import presence
from backends.model.checklist import Item, Status
from backends.model.cluster import Cluster
from backends.model.power import Power, PowerState
from backends.model.replace import replace
from backends.model.text import some_of

KEEP_STORAGE_ON = "keep the storage on"


def describe_power(cluster: Cluster, power: Power) -> str:
    """Return the sentence with which all front ends lead."""
    if power.state is PowerState.OFF:
        return cluster.shutdown.describe(cluster.taken_at)
    if power.state is PowerState.STARTING:
        return "the cluster is starting"
    if power.state is PowerState.STOPPING:
        return f"the cluster is stopping; {KEEP_STORAGE_ON}"
    if power.is_start:
        return f"the start is incomplete; {KEEP_STORAGE_ON} ({_describe_rest(cluster)})"
    facts = [*_describe_guests(power), *_describe_resources(power)] or [
        "Pacemaker is still running"
    ]
    return f"the shutdown is incomplete; {KEEP_STORAGE_ON} ({'; '.join(facts)})"


def list_stages(cluster: Cluster, power: Power) -> list[Item]:
    """Return the checklist, in the order of the work. The first open line is the current one."""
    stages = [*(_list_start(cluster, power) if power.is_start else _list_shutdown(cluster, power))]
    if power.state is PowerState.OFF:
        return stages
    current = Status.FAILED if power.state is PowerState.INCOMPLETE else Status.ACTIVE
    for place, stage in enumerate(stages):
        if stage.status is Status.WAITING:
            stages[place] = replace(stage, status=current)
            break
    return stages


def _list_shutdown(cluster: Cluster, power: Power) -> Iterator[Item]:
    running = {name for name, _ in power.activity.guests}
    total = len(running.union(vm.id for vm in list_marked_vms(cluster)))
    facts = [*_describe_guests(power)]
    count = [] if power.activity.unknown_nodes else [f"{total - len(running)} of {total} stopped"]
    yield _stage("Guests", "; ".join((*count, *facts)), is_done=not facts)
    if list_services(cluster):
        facts = [*_describe_resources(power)]
        # Only the nodes' marks show that the shutdown has got past Ceph and the like.
        stopped = "stopped" if cluster.shutdown.nodes else "stopped, as far as Pacemaker manages it"
        yield _stage("Storage", "; ".join(facts) or stopped, is_done=not facts)
    is_stopped = power.is_at_rest and not power.pacemaker_nodes
    yield _stage("Pacemaker", _describe_pacemaker(cluster, power), is_done=is_stopped)
    are_off = is_stopped and len(power.silent_nodes) == len(list_hosts(cluster))
    yield _stage("Nodes", _describe_nodes(cluster, power), is_done=are_off)


def _list_start(cluster: Cluster, power: Power) -> Iterator[Item]:
    has_formed = bool(cluster.quorum and cluster.dc) and not is_pacemaker_silent(cluster)
    nodes = _stage("Nodes", _describe_nodes(cluster, power), is_done=not power.silent_nodes)
    is_left_out = power.silent_nodes and power.pacemaker_nodes
    yield replace(nodes, status=Status.UNDONE) if is_left_out else nodes
    yield _stage("Pacemaker", _describe_pacemaker(cluster, power), is_done=has_formed)
    has_run = {mark.resource for mark in cluster.shutdown.resources if mark.nodes}
    vms = [vm for vm in cluster.vms if vm.id in has_run or not vm.is_disabled]
    if services := [each for each in list_marked_services(cluster) if each.id in has_run]:
        up = sum(bool(each.roles) and not each.pending for each in services)
        # The VMs wait for their storage. What is still missing then starts with one of them.
        is_turn_of_vms = any(not vm.is_disabled for vm in list_marked_vms(cluster))
        is_done = up == len(services) or (is_turn_of_vms and power.state is PowerState.STARTING)
        yield _stage("Storage", f"{up} of {len(services)} resources running", is_done=is_done)
    up = sum(presence(cluster, vm).is_up for vm in vms)
    rest = f"; {_describe_rest(cluster)}" if power.state is PowerState.INCOMPLETE else ""
    yield _stage("Guests", f"{up} of {len(vms)} running{rest}", is_done=up == len(vms))


def _stage(name: str, text: str, *, is_done: bool) -> Item:
    return Item(name, Status.DONE if is_done else Status.WAITING, text)


def _describe_guests(power: Power) -> Iterator[str]:
    if guests := power.activity.guests:
        names = [*dict.fromkeys(name for name, _ in guests)]
        yield f"{_still_run(names)} on {some_of(sorted({node for _, node in guests}))}"
    if unknown := power.activity.unknown_nodes:
        yield f"cannot tell what is running on {some_of(unknown)}"


def _describe_resources(power: Power) -> Iterator[str]:
    if power.activity.resources:
        yield _still_run(power.activity.resources)
    elif not power.activity.are_resources_known:
        yield "cannot tell whether the storage has stopped"


def _still_run(names: Sequence[str]) -> str:
    return f"{some_of(names)} {'are' if names[1:] else 'is'} still running"


def _describe_rest(cluster: Cluster) -> str:
    """Name what a start has yet to start."""
    names = [vm.id for vm in list_marked_vms(cluster) if not presence(cluster, vm).is_up]
    names += (each.id for each in list_marked_services(cluster) if not each.roles)
    if not names:
        return "the settings have not been restored yet"
    return f"{some_of(names)} {'have' if names[1:] else 'has'} not started"


def _describe_pacemaker(cluster: Cluster, power: Power) -> str:
    if not power.pacemaker_nodes:
        return "stopped" if power.is_at_rest else "not responding"
    quorum = ", without quorum" if cluster.quorum is False else ""
    return f"running on {len(power.pacemaker_nodes)} of {len(list_hosts(cluster))} nodes{quorum}"


def _describe_nodes(cluster: Cluster, power: Power) -> str:
    total, silent = len(list_hosts(cluster)), power.silent_nodes
    if len(silent) == total:
        return "off (no response)" if power.is_at_rest else "none is responding"
    others = f"; no response from {some_of(silent)}" if silent else ""
    return f"{total - len(silent)} of {total} on{others}"
