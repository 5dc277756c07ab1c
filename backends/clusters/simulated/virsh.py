"""The few virsh commands that vmferry and its tests use."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from backends.backend import CommandResult
from backends.clusters.simulated import connections, operations, power_button
from backends.clusters.simulated.probes import config_file
from backends.clusters.simulated.state import Guest, Host, MiB, Stage, State

_FAILED = 1


def virsh(state: State, words: list[str], node: str | None) -> CommandResult:
    """Answer as virsh does on that node; `None` means the node where the domain runs."""
    turns_on = "--disable" not in words
    words = [word for word in words if not word.startswith(("-", "qemu:"))]
    if len(words) == 2 and words[0] in ("define", "autostart") and node is not None:
        return _keep(state, state.hosts[node], words[0], words[1], on=turns_on)
    if len(words) == 2 and words[0] == "start" and node is not None:
        return _start(state, state.hosts[node], words[1])
    if len(words) < 2 or words[0] not in (*_VERBS, "destroy"):
        return _no(f"unknown command: '{' '.join(words)}'")
    verb, name, *arguments = words
    guest = next((g for g in state.all_guests.values() if name in (g.domain, g.id)), None)
    if guest is None or not guest.runs_on or node not in (None, *guest.runs_on):
        return _no(f"failed to get domain '{name}'")
    host = state.hosts[node or guest.runs_on[0]]
    if not host.alive or host.libvirt_down is not None:
        return _no("failed to connect to the hypervisor")
    state.touch(guest)
    if verb == "destroy":
        operations.end_domain(state, guest, host.name)
        return CommandResult(0, f"Domain '{guest.domain}' destroyed\n".encode())
    return _VERBS[verb](state, guest, arguments)


def _no(text: str) -> CommandResult:
    return CommandResult(_FAILED, stderr=f"error: {text}\n".encode())


def _keep(state: State, host: Host, verb: str, name: str, *, on: bool) -> CommandResult:
    """`name`: of a domain, or of its file."""
    if host.libvirt_down is not None:
        return _no("failed to connect to the hypervisor")
    named = {g.domain for g in state.all_guests.values() if name in (g.domain, config_file(g))}
    if verb == "define":
        host.defined |= named
    else:
        host.autostart = host.autostart | named if on else host.autostart - named
    return CommandResult(0) if named else _no(f"failed to get domain '{name}'")


def _start(state: State, host: Host, name: str) -> CommandResult:
    """Start a domain that has no resource."""
    guest = state.unmanaged.get(name)
    if host.libvirt_down is not None:
        return _no("failed to connect to the hypervisor")
    if guest is None or name not in host.defined:
        return _no(f"failed to get domain '{name}'")
    if host.name in guest.runs_on:
        return _no("Domain is already active")
    nodes = {*guest.runs_on, host.name}
    guest.host = guest.host or host.name
    guest.run_on(nodes)
    guest.boots += 1
    state.touch(guest)
    return CommandResult(0, f"Domain '{name}' started\n".encode())


def _abort(state: State, guest: Guest, _arguments: list[str]) -> CommandResult:
    if guest.job or guest.orphaned_copy:
        guest.job = guest.orphaned_copy = None  # of any kind
        return CommandResult(0)
    activity = guest.activity
    if activity is None or activity.stage is not Stage.MIGRATE_TO:
        return _no("Requested operation is not valid: no job is active on the domain")
    if connections.is_frozen(state, guest):
        return _no("Timed out during operation: cannot acquire state change lock")
    if activity.silent_since is not None and "--parallel" in activity.options:
        return CommandResult(0)  # QEMU closes only the main connection, and waits in the others.
    why = f"{guest.domain}: live migration to {activity.target} failed: 1"
    operations.fail_migration(state, guest, 1, 4, why)
    return CommandResult(0)


def _shutdown(state: State, guest: Guest, _arguments: list[str]) -> CommandResult:
    if guest.paused:
        return _no("Requested operation is not valid: domain is not running")
    power_button.press(state, guest)
    power_button.update_stop(state, guest)
    return CommandResult(0, f"Domain '{guest.domain}' is being shutdown\n".encode())


def _suspend(state: State, guest: Guest, _arguments: list[str]) -> CommandResult:
    guest.paused, guest.cpu_percent = True, 0
    power_button.update_stop(state, guest)
    return CommandResult(0, f"Domain '{guest.domain}' suspended\n".encode())


def _resume(state: State, guest: Guest, _arguments: list[str]) -> CommandResult:
    if not guest.paused:
        return _no("Requested operation is not valid: domain is already running")
    guest.paused = False
    power_button.update_stop(state, guest)
    return CommandResult(0, f"Domain '{guest.domain}' resumed\n".encode())


def _max_downtime(_state: State, guest: Guest, arguments: list[str]) -> CommandResult:
    if not arguments or not arguments[0].isdecimal():
        return _no("a number of milliseconds is needed")
    guest.downtime_limit_s = int(arguments[0]) / 1000
    return CommandResult(0)


def _speed(_state: State, guest: Guest, arguments: list[str]) -> CommandResult:
    if not arguments or not arguments[0].isdecimal():
        return _no("a number of MiB/s is needed")
    guest.migration_speed_bytes_per_s = int(arguments[0]) * MiB or None
    return CommandResult(0)


_VERBS: Mapping[str, Callable[[State, Guest, list[str]], CommandResult]] = {
    "domjobabort": _abort,
    "shutdown": _shutdown,
    "suspend": _suspend,
    "resume": _resume,
    "migrate-setmaxdowntime": _max_downtime,
    "migrate-setspeed": _speed,
}
