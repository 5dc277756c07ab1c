"""The TCP connections of migrations, and what a QEMU does once its target no longer answers."""

from __future__ import annotations

from collections.abc import Iterator

from backends.backend import CommandResult
from backends.clusters.simulated.state import QEMU, Activity, Guest, Host, Stage, State
from backends.model.findings import Probe

_TIMER_S = 5.0
"""The period of the timer that counts dirty pages for auto-converge."""
_FIRST_PID, _FIRST_PORT = 2000, 40000


def find_qemu(state: State, guest: Guest) -> str:
    """Return the version of the QEMU that runs the guest."""
    return guest.qemu or (state.hosts[guest.host].qemu if guest.host else QEMU)


def print_qemu(state: State, host: Host, probe: Probe) -> str:
    """Answer the probe for a running QEMU."""
    domain = probe.name.partition(" ")[2]
    guest = next((guest for guest in state.on(host.name) if guest.domain == domain), None)
    if guest is None:
        return ""
    return (
        f"QEMU emulator version {find_qemu(state, guest)}\nZSTD_compressStream2\n"
        "/usr/bin/qemu-system-x86_64\nCpus_allowed:\tffff\nflash: 0\n"
        f"maps {guest.memory_file}\nend of maps\n"
    )


def is_frozen(state: State, guest: Guest) -> bool:
    """Return whether QEMU's timer waits for the thread that is stuck in the connection."""
    activity = guest.activity
    if activity is None or activity.copy is None or activity.silent_since is None:
        return False
    return activity.copy.recounts and state.now > activity.silent_since + _TIMER_S


def hangs(state: State, host: Host, domain: str) -> bool:
    """Return whether libvirt gets no answer from this domain's QEMU."""
    return any(is_frozen(state, guest) for guest in state.on(host.name) if guest.domain == domain)


def has_stuck_copy(state: State) -> bool:
    """Return whether any `migrate_to` waits for a target that does not answer."""
    activities = filter(None, (state.guests[vm].activity for vm in state.busy))
    return any(each.stage is Stage.MIGRATE_TO and each.silent_since for each in activities)


def _list_copies(state: State, node: str | None) -> Iterator[tuple[int, Guest, Activity]]:
    """Yield the copies that leave this node, each with a number of its own."""
    for number, guest in enumerate(state.guests.values()):
        activity = guest.activity
        if activity is None or activity.stage is not Stage.MIGRATE_TO:
            continue
        if activity.source == node and not activity.is_closed:
            yield number, guest, activity


def print_connections(state: State, host: Host, _probe: Probe) -> str:
    """Answer as `ps` and `ss` do, for the guests that migrate."""
    processes, sockets = "      1       0 /sbin/init\n", ""
    for number, guest, activity in _list_copies(state, host.name):
        pid, name = _FIRST_PID + number, guest.domain.replace(",", ",,")
        silent_ms = round(1000 * (state.now - (activity.silent_since or state.now)))
        peer = f"10.0.0.{11 + [*state.hosts].index(activity.target or '')}:49152"
        processes += f"{pid:>7}       1 qemu-system-x86_64 -name guest={name},debug-threads=on -S\n"
        sockets += (
            f"ESTAB 0 2097152 10.0.0.1:{_FIRST_PORT + number} {peer} "
            f'users:(("qemu-system-x86",pid={pid},fd=30))\n\t cubic lastack:{silent_ms}\n'
        )
    return f"{processes}#sockets\n{sockets}"


def close(state: State, words: list[str], node: str | None) -> CommandResult:
    """Do what `ss --kill` does. It reports no error if the kernel cannot."""
    if node is not None and state.hosts[node].can_close_connections:
        for number, guest, activity in [*_list_copies(state, node)]:
            if f":{_FIRST_PORT + number}" not in words:
                continue
            if is_frozen(state, guest):
                guest.crashes_at = state.now + _TIMER_S
            activity.is_closed, activity.silent_since = True, None
    return CommandResult(0)
