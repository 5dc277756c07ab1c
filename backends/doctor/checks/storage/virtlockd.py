"""Locking: virtlockd uses fcntl locks on files. Formats: qemu-lockd.conf, ss(8)."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping

from msgspec import Struct

from backends.doctor.checks.storage.fixes import EMPTY_FIRST, FOR_ALL_LOCKS
from backends.doctor.probes import list_paths_between
from backends.model.daemons import MAIN_DAEMONS
from backends.model.findings import (
    Finding,
    Fix,
    MigrationPath,
    Probe,
    ProbeResult,
    State,
    Topic,
)
from backends.model.impact import CANNOT_RUN, RUN_UNKNOWN, UNPROTECTED
from backends.model.replace import replace

SOCKETS = Probe.of("locking sockets", "ss", "-Hlx")
STARTS = Probe(
    "locking daemons",
    """ps -o comm=,etimes= -C virtlockd,libvirtd,virtqemud
stat -c '%n %Y' /run/virtlockd.pid /run/libvirt/qemu/driver.pid 2>/dev/null; true""",
)
"""The ages of the daemons, and when virtlockd and libvirt's QEMU driver wrote their pid files."""
_STARTUP_S = 30
"""With socket activation, it is libvirt that starts virtlockd, at most this much later."""

CONF = "/etc/libvirt/qemu-lockd.conf"
_SOCKET = "/run/libvirt/virtlockd-sock"
_DIRECTORIES = ("file_lockspace_dir", "lvm_lockspace_dir", "scsi_lockspace_dir")


class Settings(Struct, frozen=True):
    """The directories in qemu-lockd.conf. virtlockd locks a file there in place of the
    disk itself."""

    directories: tuple[tuple[str, str], ...] = ()

    @property
    def paths(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(path for _, path in self.directories))


def settings_of(conf: Mapping[str, str]) -> Settings:
    """`conf` contains the keys and values of qemu-lockd.conf."""
    return Settings(tuple((name, conf[name]) for name in _DIRECTORIES if conf.get(name)))


def listens(output: ProbeResult) -> bool | None:
    """Whether something accepts connections on virtlockd's socket; `None` if that is not known."""
    if not output.ok:
        return None
    return any(
        word in (_SOCKET, f"/var{_SOCKET}") for line in output.lines for word in line.split()
    )


def judge(
    settings: Mapping[str, Settings],
    sockets: Mapping[str, ProbeResult],
    on_block: frozenset[str],
    restart: Callable[[str | None], Fix],
) -> Iterator[Finding]:
    """`settings` contains the nodes whose libvirt uses virtlockd, `on_block` the VMs on block
    devices. `restart` returns the fix that makes libvirt read its files again."""
    first = next((each for each in settings.values() if each.directories), Settings())
    for node, conf in settings.items():
        problems = list(_of_node(node, listens(sockets[node]), restart(node)))
        if conf != first:
            named = ", ".join(f"{key} {path}" for key, path in conf.directories) or "no directory"
            why = (
                "the nodes keep their locks in different places, so nothing is locked between them"
            )
            fix = Fix(tuple(f'{key} = "{path}"' for key, path in first.directories), CONF)
            seen = f"its locks are in {named}"
            finding = _finding(node, State.WRONG, seen, why, EMPTY_FIRST, fix, restart(node))
            others = (other for other, theirs in settings.items() if theirs != conf)
            problems.append(replace(finding, paths=list_paths_between(node, others)))
        seen = "virtlockd is listening"
        yield from problems or [Finding(Topic.LOCKING, "virtlockd", State.OK, seen, node=node)]
    if on_block and settings and not any(conf.directories for conf in settings.values()):
        yield Finding(
            Topic.LOCKING,
            "virtlockd",
            State.WARNING,
            "no lockspace directory is set, but VMs use block devices as disks",
            "other hosts do not see a lock on a file in /dev: nothing is locked between nodes",
            fixes=(
                FOR_ALL_LOCKS,
                Fix(('file_lockspace_dir = "A-SHARED-DIRECTORY"',), CONF),
                restart(None),
            ),
            concerns=tuple(sorted(on_block)),
            impact=UNPROTECTED,
        )


def _of_node(node: str, listening: bool | None, restart: Fix) -> Iterator[Finding]:
    if listening is None:
        seen = "it is not known whether virtlockd is listening"
        yield Finding(
            Topic.LOCKING, "virtlockd", State.UNKNOWN, seen, node=node, impact=RUN_UNKNOWN
        )
    elif not listening:
        why = "libvirt uses virtlockd there: without it no guest starts on this node"
        fix = Fix(("systemctl enable --now virtlockd.socket",))
        yield _no_guest_starts(node, "virtlockd is not listening", why, fix, restart)


def judge_lockspace(
    node: str, conf: Settings, starts: ProbeResult, locked: ProbeResult, restart: Fix
) -> Iterator[Finding]:
    """Report a virtlockd that has lost its lockspaces: libvirt registers them only at its start.

    virtlockd cannot list them. A file in `locked`, which it has open, proves that one exists.
    """
    is_in_use = any(f"{path.rstrip('/')}/" in locked.stdout for path in conf.paths)
    if conf.paths and not is_in_use and _has_ended_since_libvirt_started(starts):
        seen = "virtlockd has ended since libvirt started, and has lost its lockspace"
        why = "no guest starts on this node until libvirt is restarted"
        yield replace(_no_guest_starts(node, seen, why, restart), daemons=MAIN_DAEMONS)


def _has_ended_since_libvirt_started(starts: ProbeResult) -> bool:
    """Require that ages and pid files agree.

    A slow start of libvirt distorts the ages; a reload of virtlockd rewrites its pid file.
    """
    times = {
        name: int(s)
        for name, s in re.findall(r"([\w.]+) +(\d{1,12})$", starts.stdout, re.MULTILINE)
    }
    libvirt_s = times.get("virtqemud", times.get("libvirtd", 0))
    delays = [libvirt_s - times.get("virtlockd", 0)]
    if {"virtlockd", "virtlockd.pid", "driver.pid"} <= times.keys():
        delays.append(times["virtlockd.pid"] - times["driver.pid"])
    return min(delays) > _STARTUP_S


def _no_guest_starts(node: str, seen: str, why: str, *fixes: Fix) -> Finding:
    finding = _finding(node, State.WRONG, seen, why, *fixes)
    return replace(finding, impact=CANNOT_RUN, paths=(MigrationPath(target=node),))


def _finding(node: str, state: State, seen: str, why: str, *fixes: Fix) -> Finding:
    return Finding(
        Topic.LOCKING, "virtlockd", state, seen, why, node, fixes=fixes, impact=UNPROTECTED
    )
