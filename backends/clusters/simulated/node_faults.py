"""What happens to nodes: lost power, fencing, reboot, a stopped Pacemaker or libvirt."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime

from backends.clusters.simulated import connections, log_events, op_history
from backends.clusters.simulated.state import Fenced, FenceDevice, Guest, Host, Stage, State
from backends.model.cluster import Fencing
from backends.model.replace import replace

FENCING_S = 6.0
JOINING_S = 3.0
BOOTING_S = 40.0
LEAVING_S = 1.0


def kill(state: State, node: str) -> None:
    """Cut the node's power. Pacemaker notices at once, and has it fenced."""
    host = state.hosts[node]
    if not host.alive:
        return
    if state.dc is None and host.has_left and not any(state.on(node)):
        power_off(state, node)  # no Pacemaker is left to notice
        return
    host.has_corosync = False
    for guest in state.guests.values() if node == state.dc else ():
        if guest.activity is not None and guest.activity.stage is Stage.MIGRATE_TO:
            guest.activity.is_asked_again = True
    host.alive, host.online, host.pending, host.unclean = False, False, False, True
    host.lost_at, host.shutting_down = state.now, False
    state.fencing.insert(0, Fencing(node, "reboot", "pending"))
    host.next_at = state.now + FENCING_S
    log_events.node_lost(state, host)
    for guest in state.guests.values():
        _cut_off(state, guest, node)
    _end_unknown_guests(state, node)
    state.touch_node(node)
    state.happened()


def _end_unknown_guests(state: State, node: str) -> None:
    for guest in state.all_guests.values():
        if node in guest.runs_on and (guest.host is None or guest.id not in state.guests):
            guest.host, guest.found_on = None, tuple(n for n in guest.found_on if n != node)
            state.touch(guest)
        elif node in guest.found_on:
            guest.run_on({*guest.found_on} - {node})
            state.touch(guest)


def _cut_off(state: State, guest: Guest, node: str) -> None:
    """End an activity that involves the lost node. A migration towards it fails by itself."""
    activity = guest.activity
    if activity is None or node not in (activity.source, activity.target):
        return
    if guest.host == node or activity.stage in (Stage.REQUESTED, Stage.WAITING):
        if activity.in_flight and activity.source not in (None, node):
            op_history.record_result(state, guest, activity.source, "stop")
        state.engage(guest, None)
    elif activity.stage is Stage.STOP_SOURCE:
        op_history.delete_history(state, guest, node)
        state.engage(guest, None)


def boot(state: State, node: str) -> None:
    """Switch the node on again. It joins the cluster, and what ran there is known to have ended."""
    host = state.hosts[node]
    if host.alive:
        return
    if host.unclean:
        _fenced(state, host)
    host.alive, host.next_at, host.is_cut_off = True, None, False
    host.boots += 1
    host.libvirt_down, host.standby_until_reboot = None, None
    if host.cluster_enabled and not host.is_remote:
        start_cluster(state, host)


def start_cluster(state: State, host: Host) -> None:
    if not any(each.online or each.unclean for each in state.hosts.values()):
        for each in state.hosts.values():
            each.is_unseen = True
        _forget_ended_guests(state)
    host.has_corosync = host.is_unseen = False
    host.online, host.pending, host.next_at = True, True, state.now + JOINING_S
    log_events.node_joined(state, host)
    state.happened()


def _forget_ended_guests(state: State) -> None:
    """The CIB's status does not outlast the last Pacemaker."""
    for guest in state.guests.values():
        if guest.has_died:
            guest.host = guest.half_on = None
            guest.has_died = guest.failed = guest.blocked = False
            op_history.delete_history(state, guest)


def stop_pacemaker(state: State, node: str) -> None:
    """Begin a clean shutdown of Pacemaker and Corosync on the node."""
    host = state.hosts[node]
    if host.online:
        host.shutting_down, host.pending, host.next_at = True, False, state.now + LEAVING_S
        state.happened()


def start_pacemaker(state: State, node: str) -> None:
    """Let a running node join again, or call off a shutdown that has not ended."""
    host = state.hosts[node]
    if host.shutting_down or host.has_left:
        host.shutting_down = host.is_rebooting = False
        start_cluster(state, host)


def _try_to_leave(state: State, host: Host) -> None:
    """End the shutdown once no operation runs and no managed VM is left on the node. The node keeps
    its operation history, and its other guests."""
    for guest in state.guests.values():
        if guest.activity is not None and guest.activity.stage not in (Stage.HELD, Stage.WAITING):
            return
        if host.name in (guest.host, guest.half_on) and state.manages(guest, host):
            return
    host.online, host.shutting_down, host.next_at, host.lost_at = False, False, None, state.now
    for guest in state.all_guests.values():
        if host.is_rebooting and host.name in guest.runs_on:
            guest.run_on({*guest.runs_on} - {host.name})
            state.touch(guest)
    host.is_rebooting = False
    state.happened()


def reboot(state: State, node: str) -> None:
    """Reboot the node: it leaves the cluster in good order, and boots. If guests run there, they
    lose their power, and the node has to be fenced."""
    host = state.hosts[node]
    if any(state.on(node)):
        kill(state, node)
        return
    host.alive, host.online, host.pending, host.lost_at = False, False, False, state.now
    host.shutting_down = host.has_corosync = False
    for guest in state.guests.values():
        op_history.delete_history(state, guest, node)
    host.next_at = None if host.stays_off else state.now + BOOTING_S
    state.happened()


def power_off(state: State, node: str) -> None:
    """Shut the node down as for a reboot, and leave it off."""
    reboot(state, node)
    _end_unknown_guests(state, node)
    if not state.hosts[node].unclean:
        state.hosts[node].next_at = None


def cut_power(state: State) -> None:
    """Cut the power of all nodes at once. Nobody is left to fence, and the CIB's status is lost."""
    for host in state.hosts.values():
        if host.alive:
            host.lost_at = state.now
        host.alive = host.online = host.pending = host.unclean = False
        host.shutting_down = host.has_corosync = False
        host.next_at = None
    for guest in state.all_guests.values():
        guest.host = guest.half_on = guest.orphaned_copy = guest.job = None
        guest.paused = guest.failed = guest.blocked = False
        guest.cannot_start_on = frozenset()
        guest.run_on(())
    for guest in state.guests.values():
        op_history.delete_history(state, guest)
        state.engage(guest, None)
    state.fencing.clear()
    state.signs.clear()
    state.happened()


def _fence_unseen(state: State) -> None:
    """Do the startup fencing, once there is quorum."""
    for host in state.hosts.values() if state.quorum else ():
        if host.is_unseen and not host.has_corosync:
            host.is_unseen, host.alive = False, True
            kill(state, host.name)


def fence_on_request(state: State, node: str) -> bool:
    """Have the fence device cut the power of the node and restore it. Returns whether it reports
    success. A node that Pacemaker takes for fenced, though it runs, stops its own Pacemaker."""
    host = state.hosts[node]
    if host.fence_device is FenceDevice.REFUSES:
        state.fencing.insert(0, Fencing(node, "reboot", "failed", at=state.now))
        state.happened()
        return False
    kill(state, node)
    _fenced(state, host)
    if host.fence_device is FenceDevice.CUTS_NO_POWER:
        host.alive = True
    elif not host.stays_off:
        host.next_at = state.now + BOOTING_S
    return True


def stop_libvirt(state: State, node: str, reason: str = "connection refused") -> None:
    """Stop libvirtd; its guests keep running."""
    host = state.hosts[node]
    if host.libvirt_down is None:
        host.libvirt_down, host.libvirt_since = reason, state.now
        state.touch_node(node)


def start_libvirt(state: State, node: str) -> None:
    """Start libvirtd again."""
    state.hosts[node].libvirt_down = None
    state.touch_node(node)


def step(state: State) -> None:
    """Complete fencing, boot, joining and shutdown when they are due. Fencing needs quorum."""
    for host in state.hosts.values():
        if host.next_at is None or state.now < host.next_at:
            continue
        if host.unclean and connections.has_stuck_copy(state):
            continue  # Pacemaker begins no transition while `migrate_to` is pending.
        if host.unclean and state.quorum and host.fence_device is FenceDevice.REFUSES:
            _fail_fencing(state, host)
        elif host.unclean and state.quorum:
            _fenced(state, host)
        elif host.shutting_down:
            _try_to_leave(state, host)
        elif host.pending:
            host.next_at, host.pending = None, False
            _probe_all(state, host)
            _fence_unseen(state)
            state.happened()
        elif not host.alive and not host.unclean:
            boot(state, host.name)


def _probe_all(state: State, host: Host) -> None:
    """Probe a joining node for each VM that has no history there, or has kept running there."""
    for guest in state.guests.values() if state.startup_probes else ():
        is_known = any(node == host.name for node, _ in guest.history)
        has_stayed = host.name in guest.runs_on and guest.activity is None
        if guest.is_probed and (has_stayed or not is_known):
            op_history.record_probe(state, guest, host.name)


def _fail_fencing(state: State, host: Host) -> None:
    """The node stays unclean until somebody confirms that it is off."""
    host.next_at = None
    for index, entry in enumerate(state.fencing):
        if entry.node == host.name and entry.status == "pending":
            state.fencing[index] = replace(entry, status="failed", at=state.now)
    state.happened()


def fence(state: State, nodes: Iterable[str]) -> None:
    """Complete the fencing of these nodes now."""
    for node in nodes:
        _fenced(state, state.hosts[node])


def _fenced(state: State, host: Host) -> None:
    host.unclean, host.next_at = False, None
    state.fenced.append(Fenced(state.now, host.name, state.dc or host.name))
    log_events.node_fenced(state, host)
    done = datetime.fromtimestamp(state.now, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
    for index, entry in enumerate(state.fencing):
        if entry.node == host.name and entry.status == "pending":
            state.fencing[index] = replace(entry, status="success", completed=done, at=state.now)
            break
    for guest in state.guests.values():
        if guest.host == host.name:
            state.touch(guest)
            if guest.activity is None or guest.activity.stage is not Stage.PROBE:
                state.engage(guest, None)  # the other nodes still answer a probe
            guest.host, guest.paused, guest.failed, guest.half_on = None, False, False, None
            guest.blocked = False  # the failure goes with the node's history
        if guest.half_on == host.name:
            guest.half_on = None
            state.touch(guest)
        if any(node == host.name for node, _ in guest.history):
            op_history.delete_history(state, guest, host.name)
    state.happened()
