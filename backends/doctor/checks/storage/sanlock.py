"""Locking: sanlock keeps its leases on shared storage. Formats: sanlock 3.8, qemu-sanlock.conf."""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from itertools import count

from msgspec import Struct

from backends.doctor.checks.storage.fixes import EMPTY_FIRST
from backends.doctor.probes import list_paths_between
from backends.model.daemons import MAIN_DAEMONS
from backends.model.errors import BadAnswer
from backends.model.failures import cite
from backends.model.findings import (
    Finding,
    Fix,
    MigrationPath,
    Probe,
    ProbeResult,
    State,
    Topic,
)
from backends.model.impact import CANNOT_RUN, NOW_UNKNOWN, RUN_UNKNOWN, UNPROTECTED
from backends.model.replace import replace

STATUS = Probe.of("locking sanlock", "sanlock", "client", "status")
HOSTS = Probe.of("locking sanlock hosts", "sanlock", "client", "host_status")

CONF = "/etc/libvirt/qemu-sanlock.conf"
LEASES = "/var/lib/libvirt/sanlock"
"""Where leases are kept, unless `disk_lease_dir` is set."""
LIBVIRT = "__LIBVIRT__DISKS__"
"""The lockspace that libvirt joins if `auto_disk_leases` is set."""
NAME_BYTES = 47
"""sanlock cuts off the names of its clients."""


class Lockspace(Struct, frozen=True):
    name: str
    host_id: int
    path: str


class Status(Struct, frozen=True):
    running: bool
    lockspaces: tuple[Lockspace, ...] = ()


class Settings(Struct, frozen=True):
    """The settings in qemu-sanlock.conf."""

    auto: bool
    host_id: str | None
    directory: str


_LOCKSPACE = re.compile(r"s (?P<name>[^:]+):(?P<id>\d{1,4}):(?P<path>.+):\d+(?: [A-Z_]+)*\s*")
_HOST = re.compile(r"(?P<id>\d{1,4}) timestamp (?P<timestamp>\d{1,20})\s*")


def parse_status(output: ProbeResult) -> Status:
    """Parse `sanlock client status`. Without a daemon it fails and prints nothing. Raises
    `BadAnswer`."""
    if not output.answered:
        raise BadAnswer("sanlock did not respond")
    if output.missing or not output.stdout.strip():
        return Status(running=False)
    found = []
    for line in output.lines:
        match line.split(" ", 1)[0]:
            case "s":
                space = _LOCKSPACE.fullmatch(line)
                if space is None:
                    raise BadAnswer(
                        f"sanlock listed a lockspace in unknown format: {cite(repr(line[:80]))}"
                    )
                path = space["path"].replace("\\:", ":")
                found.append(Lockspace(space["name"], int(space["id"]), path))
            case "daemon" | "p" | "r":
                pass
            case _:
                raise BadAnswer(f"sanlock gave an unexpected answer: {cite(repr(line[:80]))}")
    return Status(True, tuple(found))


def parse_hosts(text: str) -> dict[str, frozenset[int]]:
    """Parse `sanlock client host_status`: the ids of all hosts that were ever alive, by lockspace.

    Raises `BadAnswer`.
    """
    found: dict[str, frozenset[int]] = {}
    name = None
    for line in filter(str.strip, text.splitlines()):
        if line.startswith("lockspace "):
            name = line.split(" ", 1)[1].strip()
            found[name] = frozenset()
        elif (host := _HOST.fullmatch(line)) and name is not None:
            if host["timestamp"] != "0":
                found[name] |= {int(host["id"])}
        else:
            raise BadAnswer(f"sanlock gave an unexpected answer: {cite(repr(line[:80]))}")
    return found


def waits_for_lease(status: ProbeResult, domain: str) -> bool:
    """Return whether `sanlock client status` lists a lease that the domain is still acquiring."""
    acquiring = re.findall(r"^r .* p (\d+) ADD *$", status.stdout, re.MULTILINE)
    clients = re.findall(r"^p (\d+) (.*?) *$", status.stdout, re.MULTILINE)
    return any(
        pid in acquiring and name[:NAME_BYTES] == domain[:NAME_BYTES] for pid, name in clients
    )


def settings_of(conf: Mapping[str, str]) -> Settings:
    """`conf` contains the keys and values of qemu-sanlock.conf."""
    return Settings(
        auto=conf.get("auto_disk_leases") == "1",
        host_id=conf.get("host_id"),
        directory=conf.get("disk_lease_dir", LEASES),
    )


def judge(
    settings: Mapping[str, Settings],
    statuses: Mapping[str, ProbeResult],
    hosts: Mapping[str, ProbeResult],
    restart: Callable[[str], Fix],
) -> Iterator[Finding]:
    """`settings` contains the nodes whose libvirt uses sanlock. `restart` returns the fix that
    makes a node's libvirt read its files again."""
    known: dict[str, Status] = {}
    bad: set[str] = set()
    ids = Counter(each.host_id for each in settings.values() if each.auto and each.host_id)
    free_ids = (number for number in count(1) if str(number) not in ids)
    for node, conf in settings.items():
        try:
            known[node] = parse_status(statuses[node])
        except BadAnswer as error:
            yield Finding(
                Topic.LOCKING, "sanlock", State.UNKNOWN, error.what, node=node, impact=RUN_UNKNOWN
            )
            bad.add(node)
            continue
        for problem in _of_node(node, conf, known[node], ids, next(free_ids), restart(node)):
            bad.add(node)
            yield problem
    for problem in _judge_visibility(known, hosts):
        bad.add(problem.node or "")
        yield problem
    for node in settings.keys() - bad:
        spaces = ", ".join(f"{s.name} as host {s.host_id}" for s in known[node].lockspaces)
        seen = f"sanlock runs, and is in {spaces or 'no lockspace'}"
        yield Finding(Topic.LOCKING, "sanlock", State.OK, seen, node=node)


def _of_node(
    node: str, conf: Settings, status: Status, ids: Counter[str], free_id: int, restart: Fix
) -> Iterator[Finding]:
    if not status.running:
        why = "libvirt uses sanlock there: without its daemon no guest starts on this node"
        lines = (
            "# wdmd needs a watchdog that SBD does not use, and may reset a node without storage",
            "systemctl enable --now wdmd.service sanlock.service",
        )
        yield _blocks_migrations_to(
            _wrong(node, "the sanlock daemon is not running", why, Fix(lines))
        )
    if not conf.auto:
        return
    own = Fix((f"host_id = {free_id}",), CONF)
    if conf.host_id is None:
        why = "with auto_disk_leases libvirt does not start without a host_id"
        yield _wrong(node, "host_id is not set", why, own, restart)
    elif ids[conf.host_id] > 1:
        why = "two nodes with the same host_id cannot both join the lockspace: libvirt fails on one"
        seen = f"another node has host_id {conf.host_id} too"
        reboot = Fix(("# then reboot the node: sanlock keeps the id with which it has joined",))
        yield _wrong(node, seen, why, EMPTY_FIRST, own, reboot)
    elif status.running and LIBVIRT not in {space.name for space in status.lockspaces}:
        why = "libvirt cannot take the leases of a guest's disks there: no guest starts"
        outside = _wrong(node, f"sanlock is not in the lockspace {LIBVIRT}", why, restart)
        yield replace(_blocks_migrations_to(outside), daemons=MAIN_DAEMONS)  # libvirt joins it.


def _judge_visibility(
    known: Mapping[str, Status], hosts: Mapping[str, ProbeResult]
) -> Iterator[Finding]:
    """Whether nodes that are in the same lockspace, by its name, see each other there.

    sanlock reads the hosts when it renews its lease, every 20 s by default. A node that has just
    joined lists none until its first renewal, and the others need as long to list that node.
    """
    seen: dict[str, dict[str, frozenset[int]]] = {}
    for node in known:
        try:
            seen[node] = parse_hosts(hosts[node].stdout)
        except BadAnswer as error:
            yield _unknown(node, error.what)
    joined = {node: {space.name: space for space in known[node].lockspaces} for node in seen}
    for node, spaces in joined.items():
        for name, space in spaces.items():
            if not seen[node].get(name):
                yield _unknown(node, f"sanlock has not listed the hosts in lockspace {name} yet")
                continue
            others = {
                other: theirs[name].host_id
                for other, theirs in joined.items()
                if other != node and name in theirs and seen[other].get(name)
            }
            strangers = [
                other
                for other, host_id in others.items()
                if host_id == space.host_id or host_id not in seen[node][name]
            ]
            if strangers:
                apart = _wrong(
                    node,
                    f"in lockspace {name} it does not see {', '.join(sorted(strangers))}",
                    "the nodes use different lease areas, so nothing is locked between them",
                    Fix((f"findmnt --target {shlex.quote(space.path)}",)),
                )
                yield replace(apart, paths=list_paths_between(node, strangers))


def _blocks_migrations_to(finding: Finding) -> Finding:
    """Mark a problem as one that keeps every guest from its node."""
    return replace(finding, impact=CANNOT_RUN, paths=(MigrationPath(target=finding.node),))


def _unknown(node: str, seen: str) -> Finding:
    return Finding(Topic.LOCKING, "sanlock", State.UNKNOWN, seen, node=node, impact=NOW_UNKNOWN)


def _wrong(node: str, seen: str, why: str, *fixes: Fix) -> Finding:
    return Finding(
        Topic.LOCKING, "sanlock", State.WRONG, seen, why, node, fixes=fixes, impact=UNPROTECTED
    )
