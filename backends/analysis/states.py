"""The state of a node or a VM in words, and whether anybody still reports it. Pure."""

from __future__ import annotations

from enum import StrEnum

from backends.analysis.op_history import failed_migration, places
from backends.model.cluster import (
    IS_SLOW,
    NODE_IS_SILENT,
    VM,
    Cluster,
    Node,
    NodeKind,
    NodeState,
    VMState,
)
from backends.model.commands.resource_commands import HELD
from backends.model.text import all_of

_NODE_WORDS = {
    NodeState.STANDBY: "in standby",
    NodeState.MAINTENANCE: "in maintenance mode",
    NodeState.PENDING: "pending (its Pacemaker is stopped or still starting)",
    NodeState.UNKNOWN: "in an unknown state",
}
_AS_A_REASON = {NodeState.UNCLEAN: "unclean, and must be fenced first"}

SILENT = frozenset({NodeState.UNCLEAN, NodeState.OFFLINE})
"""The states of nodes that say nothing."""

SLOW_START_S = 10.0
NOTICED_WITHIN_S = 60.0
"""With a longer monitor interval, Pacemaker is not about to restart a guest that has ended."""

_VM_WORDS = {VMState.FAILED: ("has", "failed"), VMState.UNKNOWN: ("is", "in an unknown state")}


class Presence(StrEnum):
    """Whether a guest runs, from Pacemaker's state of its VM and what libvirt has seen."""

    RUNS = "runs"
    PAUSED = "paused"
    TWICE = "runs twice"
    CHANGING = "starting or stopping"
    OFF = "stopped on purpose"
    DOWN = "down"
    LOST = "lost with its node"
    """It counts as down, but may still run there until the node has been fenced."""
    MISSING = "not found by libvirt"
    """Pacemaker is about to notice that, or libvirt's answer is a moment old."""
    UNKNOWN = "not known"

    @property
    def is_up(self) -> bool:
        return self in (Presence.RUNS, Presence.PAUSED, Presence.TWICE)

    @property
    def is_outage(self) -> bool:
        return self in (Presence.DOWN, Presence.LOST)


_PRESENCES = {
    VMState.RUNNING: Presence.RUNS,
    VMState.MIGRATING: Presence.RUNS,
    VMState.PAUSED: Presence.PAUSED,
    VMState.STARTING: Presence.CHANGING,
    VMState.STOPPING: Presence.CHANGING,
}


def presence(cluster: Cluster, vm: VM) -> Presence:
    """Whether its guest runs; `places` says where. While Pacemaker does not answer, this is what
    was last known."""
    if vm.found_on:
        return Presence.TWICE if len(vm.found_on) > 1 else Presence.RUNS
    if vm.state is VMState.STOPPED:
        return Presence.DOWN if is_down(vm) else Presence.OFF
    if vm.state is VMState.STARTING and (_is_recovering(cluster, vm) or is_slow_start(cluster, vm)):
        return Presence.CHANGING if vm.runs_during_start else Presence.DOWN
    if vm.missing:
        return Presence.DOWN if is_left_down(vm, cluster) else Presence.MISSING
    if vm.state is VMState.RUNNING and len(vm.nodes) > 1 and len(places(vm)) > 1:
        return Presence.RUNS if cluster.migration(vm.id) else Presence.TWICE
    if (known := _PRESENCES.get(vm.state)) is not None:
        return known
    if vm.state is not VMState.UNKNOWN:
        runs_on = failed_migration(vm) is not None or is_guarded_after_migration(vm)
        return Presence.RUNS if runs_on else Presence.UNKNOWN
    node = cluster.node(vm.node or "")
    return Presence.LOST if node and node.state is NodeState.UNCLEAN else Presence.UNKNOWN


def _is_recovering(cluster: Cluster, vm: VM) -> bool:
    """Return whether a start follows a failure of the VM, or the loss of a node."""
    is_node_lost = any(node.state in SILENT and not node.standby for node in cluster.nodes)
    return is_node_lost or any(each.resource == vm.id for each in cluster.failures)


def is_slow_start(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM's start has been pending for longer than starts usually take."""
    if vm.state is not VMState.STARTING or vm.runs_during_start:
        return False
    now = cluster.history_position.at if cluster.history_position else cluster.taken_at
    starts = (op.at for op in vm.history if op.task == "start" and op.pending and op.at)
    return any(now - at > SLOW_START_S for at in starts)


def node_state_text(state: NodeState) -> str:
    """What follows `it is`: `in standby`, or `offline`."""
    return _NODE_WORDS.get(state, state.value)


def why_no_vm_starts(state: NodeState, subject: str = "it") -> str | None:
    """Why Pacemaker starts no VM on a node in this state; `None` if it does."""
    if state is NodeState.ONLINE:
        return None
    return f"{subject} is {_AS_A_REASON.get(state) or node_state_text(state)}"


def silent_nodes(cluster: Cluster) -> frozenset[str]:
    """The nodes whose libvirt does not report on their VMs."""
    silent = {entry.node for entry in cluster.stale if entry.source == "libvirt"}
    return frozenset(
        node.name
        for node in cluster.nodes
        if node.state in SILENT or node.name in silent or node.hypervisor.is_silent
    )


def is_stale(vm: VM, *, node_silent: bool, pacemaker_silent: bool) -> bool:
    """Whether the state of the VM may be old. Without Pacemaker, libvirt's figures prove that its
    guest runs."""
    return node_silent or (pacemaker_silent and vm.cpu_percent is None)


def state_words(vm: VM) -> tuple[str, str]:
    """The verb and the state that follow the name of the VM."""
    if vm.state is VMState.PAUSED and vm.pause_reason:
        return "is", f"paused ({vm.pause_reason})"
    return _VM_WORDS.get(vm.state, ("is", vm.state.value))


def state_text(vm: VM) -> str:
    """What follows the name of the VM: `is running`, or `has failed`."""
    return " ".join(state_words(vm))


def whereabouts_text(vm: VM) -> str:
    """What follows the name of the VM: its state and its nodes, such as `is running on alpha`."""
    where = " and ".join(vm.nodes) or vm.node
    return f"{state_text(vm)}{f' on {where}' if where else ''}"


def standing_text(vm: VM) -> str:
    return f"{vm.id} {whereabouts_text(vm)}"


def describe_unseen(cluster: Cluster, vm: VM) -> str | None:
    """Say where the guest of a VM may run, although Pacemaker reports it as stopped; `None` if it
    cannot. Pacemaker leaves an unmanaged guest running when it stops on a node, and knows of that
    only from its history there."""
    if vm.state is not VMState.STOPPED or vm.is_disabled or immovable_text(vm) is None:
        return None
    known = {each.node for each in vm.history if not each.pending}
    known |= {each.node for each in cluster.fencing if each.status == "success"}
    hosts = (node for node in cluster.nodes if node.kind is not NodeKind.GUEST)
    offline = (node.name for node in hosts if node.state is NodeState.OFFLINE)
    if nodes := [name for name in offline if name not in known]:
        return f"{vm.id} was not probed on {all_of(nodes)}, where its guest may still be running"
    return None


def is_guarded_after_migration(vm: VM) -> bool:
    """Whether its migration has ended under vmferry's temporary maintenance mode, as in an abort.
    Pacemaker calls the VM blocked or failed until it is probed again."""
    if vm.own_maintenance != HELD or vm.missing:
        return False
    return vm.state is VMState.BLOCKED or failed_migration(vm) is not None


def describe_silence(source: str, node: str | None, reason: str) -> str:
    """Say that a source is not responding. If its whole node is not, name only the node."""
    if node and reason == NODE_IS_SILENT:
        return f"{node} is not responding"
    where = f" on {node}" if node else ""
    how = "slow to respond" if reason == IS_SLOW else f"not responding: {reason}"
    return f"{source}{where} is {how}"


def unmanaged_text(cluster: Cluster, vm: VM) -> str:
    """What follows `it is` for a VM that Pacemaker reports as unmanaged. It does so for every VM on
    a node in maintenance mode."""
    node = cluster.node(vm.node or "")
    return "on a node in maintenance mode" if node and node.maintenance else "unmanaged"


def immovable_text(vm: VM) -> str | None:
    """What follows `it is` if Pacemaker neither moves nor stops the VM; `None` if it does. A VM
    that is blocked or in maintenance mode also counts as unmanaged, so that comes last."""
    if vm.state is VMState.BLOCKED:
        return "blocked"
    if vm.maintenance:
        return "in maintenance mode"
    return None if vm.managed else "unmanaged"


def locate_guest(vm: VM) -> tuple[str, ...]:
    """The nodes on which the VM's guest may be running, by Pacemaker and by libvirt."""
    nodes = places(vm) or (vm.node,)
    without_guest = vm.node if vm.missing else None
    return tuple(node for node in nodes if node is not None and node != without_guest)


def has_vanished(vm: VM) -> bool:
    """Whether libvirt shows that the guest has ended, although Pacemaker counts the VM as
    active."""
    return vm.missing and not locate_guest(vm)


def is_left_down(vm: VM, cluster: Cluster | None = None) -> bool:
    """Whether its guest should run but has ended, and Pacemaker is not about to restart it."""
    if not has_vanished(vm) or vm.found_on or vm.is_disabled:
        return False
    records = (each for each in cluster.records if each.resource == vm.id) if cluster else ()
    is_unattended = any(each.cause != vm.id or each.is_abandoned for each in records)
    if (vm.own_maintenance == HELD and not is_unattended) or failed_migration(vm) is not None:
        return False  # An operation is at work on it, or the guest may be on the other node.
    node = cluster.node(vm.node or "") if cluster else None
    if immovable_text(vm) or (cluster and cluster.maintenance) or (node and node.maintenance):
        return True
    interval_s = vm.settings.monitor_interval_s
    return not vm.failed and (interval_s is None or interval_s > NOTICED_WITHIN_S)


def is_down(vm: VM) -> bool:
    """Whether it should run, and runs nowhere."""
    runs_nowhere = vm.state is VMState.STOPPED and not vm.found_on
    return runs_nowhere and not vm.is_disabled


def is_rebooting(node: Node) -> bool:
    """Whether a rolling reboot has emptied it, and it has left the cluster in good order."""
    return node.rolling_reboot is not None and node.standby and node.state is NodeState.OFFLINE
