"""Find the storage that guests may need from a node, and of which nobody can tell whether it can
spare that node. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator

from backends.doctor.checks.storage.kind import Answers, Daemons, Spare
from backends.doctor.replicas import find_services
from backends.model.cluster import Cluster
from backends.model.findings import NO_ANSWER, Code, Probe, Report
from backends.model.replicas import StorageServer

_ADDRESSES = Probe.of("own addresses", "ip", "-o", "addr")
_DRBD_THREAD = re.compile(r"drbd_[rw]_|drbd\d+_")


def _resolve(host: str) -> Probe:
    return Probe.of(f"addresses of server {host}", "getent", "ahosts", "--", host)


def address_probes(node: str, report: Report) -> list[Probe]:
    """Return the probes that tell whether the guests' NFS or iSCSI server is this node."""
    hosts = {host for each in report.servers if each.node == node for host in each.hosts}
    return [_ADDRESSES, *map(_resolve, sorted(hosts))] if hosts else []


def find_client_warnings(
    node: str, daemons: Daemons, answers: Answers, report: Report
) -> Iterator[str]:
    """Yield the faults that the guests' own login sees in storage that nobody else can ask."""
    unknown = {name for name, _ in _list_unknown(daemons, answers)}
    for server in report.servers:
        if server.node == node and server.system in unknown and server.seen_by_clients:
            yield server.seen_by_clients


def find_unchecked(
    cluster: Cluster, node: str, daemons: Daemons, answers: Answers, report: Report
) -> Iterator[tuple[str, str]]:
    """Yield the name of each storage that the operator has to check, and the open question."""
    has_unknown_disks = any(vm.node and vm.id not in report.devices for vm in cluster.vms)
    servers = (each for each in report.servers if each.node == node)
    used = {each.system for each in servers if not _is_elsewhere(each, answers)}
    for name, reason in _list_unknown(daemons, answers):
        if name in used or has_unknown_disks:
            yield name, f"whether {name} keeps working without {node} ({reason})"
    if not daemons and any(not each.hosts for each in report.servers):
        yield "any", f"whether {node} serves storage too (its processes cannot be listed)"
    runs_drbd = any(map(_DRBD_THREAD.match, daemons))
    if _has_uncounted_replica(node, report) or (runs_drbd and has_unknown_disks):
        yield "DRBD", f"whether DRBD keeps working without {node} (see `drbdadm status`)"


def _list_unknown(daemons: Daemons, answers: Answers) -> Iterator[tuple[str, str]]:
    """Yield the name of each storage that gave no verdict, and why."""
    for kind, service, own in find_services(daemons):
        need = service.judge(own, answers)
        if need is not None and need.spare is Spare.UNKNOWN:
            yield kind.name, need.reason


def _is_elsewhere(server: StorageServer, answers: Answers) -> bool:
    """Return whether the guests are known to use only other servers than this node."""
    own = set(re.findall(r" inet6? ([^/\s]+)", answers.get(_ADDRESSES.name, NO_ANSWER).stdout))
    if not server.hosts or not own:
        return False
    for host in server.hosts:
        addresses = {line.split()[0] for line in answers.get(_resolve(host).name, NO_ANSWER).lines}
        is_loopback = any(each.startswith("127.") for each in addresses)
        if not addresses or is_loopback or addresses & own:
            return False
    return True


def _has_uncounted_replica(node: str, report: Report) -> bool:
    """Return whether the node has a guest's DRBD device of which no node has told."""
    counted = {vm for each in report.replicas for vm in each.vms}
    silent = (each for each in report.findings if each.code is Code.REPLICA_SILENT)
    return any(each.node == node and not counted.issuperset(each.concerns) for each in silent)
