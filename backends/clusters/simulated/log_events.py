"""What Pacemaker, corosync and libvirt log when something happens in the simulated cluster."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from backends.model.cluster import Operation
from backends.model.logs import Level, Source

if TYPE_CHECKING:
    from backends.clusters.simulated.state import Guest, Host, State

_CONTROLLER = "pacemaker-controld"
_TIMED_OUT = 2
_NOT_RUNNING = 7
_BEGINS = "starting up libvirt version: 9.0.0, qemu version: 7.2.22, hostname: {0}"
_ENDS = "shutting down, reason={0}"


def operation_began(state: State, guest: Guest, node: str, task: str) -> None:
    """The DC initiates it, and its node carries it out."""
    kind = "probe" if task == "monitor" else task
    if state.dc is not None:
        where = "locally on" if node == state.dc else "on"
        text = f"Initiating {task} operation {guest.id}_{task}_0 {where} {node}"
        _pacemaker(state, state.dc, text)
    text = f"Requesting local execution of {kind} operation for {guest.id} on {node}"
    _pacemaker(state, node, text)
    if task == "start":
        _qemu(state, guest, node, _BEGINS.format(node))


def operation_ended(state: State, guest: Guest, operation: Operation) -> None:
    node, task = operation.node, operation.task
    if operation.rc == 0:
        result = "ok"
        if task == "migrate_to":
            _qemu(state, guest, node, _ENDS.format("migrated"))
        elif task == "stop" and guest.host == node:
            _qemu(state, guest, node, _ENDS.format("shutdown"))
    elif operation.rc == _NOT_RUNNING and task == "monitor":
        result = "not running"
    else:
        result = "Timed Out" if operation.status == _TIMED_OUT else "error"
        result += f" ({operation.exit_reason})" if operation.exit_reason else ""
    kind = "probe" if task == "monitor" else task
    _pacemaker(state, node, f"Result of {kind} operation for {guest.id} on {node}: {result}")
    if operation.rc and operation.status != _TIMED_OUT and (error := _error(guest, task)):
        state.logs.write(state.now, node, "libvirtd", error, Level.ERROR, Source.LIBVIRT)
        _pacemaker(state, node, f"{guest.id}_{task}_0@{node} output [ error: {error}\\n ]")


def _error(guest: Guest, task: str) -> str | None:
    """What libvirt says when this operation fails."""
    if task == "start":
        return f"Cannot access storage file '/srv/images/{guest.domain}.qcow2': Stale file handle"
    if task != "migrate_to":
        return None
    if guest.snapshots:
        return "Requested operation is not valid: cannot migrate domain with snapshots"
    if guest.job:
        return "Timed out during operation: cannot acquire state change lock"
    return f"operation failed: migration of domain '{guest.domain}': Broken pipe"


def node_lost(state: State, host: Host) -> None:
    members = list(_members(state))
    for other in members:
        _corosync(state, other, "[TOTEM ] A processor failed, forming new configuration.")
        ids = " ".join(each.id for each in members)
        _corosync(state, other, f"[QUORUM] Members[{len(members)}]: {ids}")
        _pacemaker(state, other.name, f"Node {host.name} state is now lost")
    if state.dc is not None:
        _pacemaker(state, state.dc, f"Requesting fencing (reboot) of node {host.name}")


def node_fenced(state: State, host: Host) -> None:
    dc = state.dc
    if dc is not None:
        text = f"Operation 'reboot' targeting {host.name} by {dc} for {_CONTROLLER}.105@{dc}: OK"
        _pacemaker(state, dc, text, "pacemaker-fenced")


def node_joined(state: State, host: Host) -> None:
    for other in _members(state):
        _corosync(state, other, f"[TOTEM ] A new membership was formed. Members joined: {host.id}")
        _pacemaker(state, other.name, f"Node {host.name} state is now member")


def _members(state: State) -> Iterator[Host]:
    return (host for host in state.hosts.values() if host.online)


def _pacemaker(state: State, node: str, text: str, program: str = _CONTROLLER) -> None:
    state.logs.write(state.now, node, program, text)


def _corosync(state: State, host: Host, text: str) -> None:
    state.logs.write(state.now, host.name, "corosync", text, Level.NOTICE, Source.COROSYNC)


def _qemu(state: State, guest: Guest, node: str, text: str) -> None:
    state.logs.write(state.now, node, guest.domain, text, Level.NOTICE, Source.QEMU)
