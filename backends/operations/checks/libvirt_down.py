"""Finds the steps that would get a node fenced because its libvirt is down.

Pacemaker answers a failed start, migration or probe with a stop on that node. Without libvirt the
agent's stop fails too, even if no guest is there.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence

from backends.aio.threads import run_in_thread
from backends.analysis.hosts import advise_on_libvirt, runs_libvirt, why_no_libvirt
from backends.backend import Backend
from backends.model.cluster import LOST, VM, Cluster, HypervisorState, Node
from backends.model.effects import probed_by
from backends.model.plan import Action, ActionKind, Command
from backends.operations.checks.definitions import NO_FILE, file_probe
from backends.operations.checks.second_instances import find_released

_KNOWN_EMULATOR = re.compile(r"<emulator>(.*/)?qemu-(kvm|dm|system-[^/]*)</emulator>")
"""Without libvirt, VirtualDomain looks for the process of one of these (`pid_status`)."""


def why_target_is_fenced(
    cluster: Cluster, actions: Sequence[Action], stopped: Collection[str]
) -> str | None:
    """Return why a node to which a VM is sent would be fenced. `stopped`: the VMs that Pacemaker
    stops, or would stop after a failed migration."""
    if any(node.unclean for node in cluster.nodes):
        return None  # Nothing may hold up a failover.
    prepared = _find_libvirt_starts(cluster, actions)
    for action in actions:
        vm, node = cluster.vm(action.resource), cluster.node(action.target or "")
        if vm is None or node is None or action.is_blocked:
            continue
        if node.name in prepared:
            continue  # Pacemaker starts libvirt there first.
        is_migration = action.kind is ActionKind.MIGRATE
        if is_migration and vm.id not in stopped:
            continue  # Its failure only blocks the VM.
        if _stop_fences(vm, node):
            return _describe_fencing(cluster, "migration" if is_migration else "start", vm, node)
    return None


def _find_libvirt_starts(cluster: Cluster, actions: Sequence[Action]) -> set[str | None]:
    """Return the nodes on which these actions start libvirt as a cluster resource."""
    daemons = {each.id for each in cluster.resources if runs_libvirt(each)}
    return {each.target for each in actions if each.resource.partition(":")[0] in daemons}


async def why_probe_fences(backend: Backend, commands: Sequence[Command]) -> str | None:
    """Return why a probe, or a monitor that begins again, would get its node fenced. Raises what
    `Backend.configuration` raises."""
    cluster = await backend.wait_for_libvirt({node for _, node in probed_by(commands)})
    for node in cluster.nodes:
        if why_no_libvirt(cluster, node.name) is None:
            continue
        for vm in _list_monitored(cluster, commands, node.name):
            if _stop_fences(vm, node) and await _monitor_needs_libvirt(backend, vm, node):
                return _describe_fencing(cluster, "monitor", vm, node)
    return None


def warn_of_unknown(cluster: Cluster, actions: Sequence[Action]) -> Iterator[str]:
    """Name the nodes that start or stop a guest, and whose libvirt could not be asked.

    That is no refusal: a stop may be an emergency, and some logins can never ask libvirt.
    """
    names: set[str | None] = set()
    for action in actions:
        vm = cluster.vm(action.resource)
        if vm is not None and vm.stop_on_fail == "fence" and action.kind is not ActionKind.MIGRATE:
            names |= {action.source, action.target}
    for node in cluster.nodes:
        is_unknown = node.hypervisor.state is HypervisorState.UNKNOWN and node.hypervisor.is_silent
        if is_unknown and node.name in names and node.state not in LOST:
            yield (
                f"the state of libvirt on {node.name} is unknown ({node.hypervisor.reason}). "
                "If libvirt is down, starting or stopping a VM there will get the node fenced"
            )


def _stop_fences(vm: VM, node: Node) -> bool:
    """Return whether a stop of this VM would fail for lack of libvirt, and fence the node."""
    if node.state in LOST or node.hypervisor.lacks_virsh:
        return False
    return node.hypervisor.state is HypervisorState.DOWN and vm.stop_on_fail == "fence"


def _list_monitored(cluster: Cluster, commands: Sequence[Command], node: str) -> list[VM]:
    """Return the VMs that Pacemaker probes, or monitors again, on this node after the commands."""
    probed = {name for name, where in probed_by(commands) if where in (None, node)}
    released = set(find_released(cluster, commands))
    return [vm for vm in cluster.vms if vm.id in probed or (vm.id in released and vm.node == node)]


async def _monitor_needs_libvirt(backend: Backend, vm: VM, node: Node) -> bool:
    """Return whether the VM's monitor would fail on this node while libvirt does not work."""
    if node.hypervisor.is_hung:
        # The agent's virsh may hang too. A call on another domain often still returns, though.
        return node.name in vm.nodes
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.resources import parse_vms

    parsed = await run_in_thread(parse_vms, await backend.configuration(), {vm.id}, backend.agents)
    resource = parsed.resources.get(vm.id)
    if resource is None or not resource.config:
        return False  # It has another agent.
    probe = file_probe(resource.config)
    file = (await backend.collect(node.name, (probe,))).outputs.get(probe.name)
    if file is not None and file.exit_status == NO_FILE:
        return False  # The agent reports "not running" without asking libvirt.
    if file is None or not file.ok:
        return True
    if "<emulator>" in file.stdout:
        return not _KNOWN_EMULATOR.search(file.stdout)
    return node.name not in vm.nodes  # Where the guest runs, the agent has noted its emulator.


def _describe_fencing(cluster: Cluster, step: str, vm: VM, node: Node) -> str:
    """Return the refusal of a step that would fail without libvirt and get the node fenced."""
    return (
        f"{why_no_libvirt(cluster, node.name)}: the {step} of {vm.id} would fail there, and "
        f"{node.name} would be fenced. {advise_on_libvirt(cluster, node.name)}"
    )
