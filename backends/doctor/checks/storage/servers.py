"""Ceph and Gluster on the nodes themselves: whether the guests' disks depend on a single node."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.check import Check
from backends.doctor.checks.storage.disks import known_disks, known_places
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import PROCESSES
from backends.doctor.replicas import (
    Daemons,
    describe_unchecked,
    find_degraded,
    list_unchecked,
    parse_daemons,
    replica_probes,
    why_indispensable,
)
from backends.model.cluster import VM
from backends.model.findings import Finding, Fix, Probe, State, Topic
from backends.model.impact import AT_RISK, NOW_UNKNOWN
from backends.model.replace import replace
from backends.model.replicas import StorageServer

_CHECK = "storage servers"
_LIMIT_S = 10
"""Shorter than before a reboot: every examination waits for this."""
_CEPHFS = frozenset({"ceph", "fuse.ceph", "fuse.ceph-fuse"})
_SERVICES = (
    ("Ceph", ("ceph-osd", "ceph-mon"), _CEPHFS | {"rbd"}),
    ("Ceph", ("ceph-mds",), _CEPHFS),
    ("Gluster", ("glusterfsd",), frozenset({"gluster", "fuse.glusterfs"})),
)
"""A system, some of its daemons, and the protocols and file systems that need these."""
_STATUS = {"Ceph": "ceph health detail", "Gluster": "gluster volume status"}


def _find_daemons(context: CheckContext, node: str) -> Daemons:
    return context.parse_once(parse_daemons, context.output(node, PROCESSES.name))


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    for probe in replica_probes(_find_daemons(context, node)):
        yield replace(probe, limit_s=_LIMIT_S)


def _list_protocols(context: CheckContext, vm: VM) -> Iterator[str]:
    """Yield the protocol or the file system of each of a VM's disks."""
    places = known_places(context).get(vm.node or "", {})
    for disk in known_disks(context).get(vm.id, ()):
        if disk.path is None:
            yield (disk.remote or "").partition(" ")[0]
        elif (place := places.get(disk.path)) is not None:
            if any(device.name.startswith("/dev/rbd") for device in place.devices):
                yield "rbd"
            elif place.mount is not None:
                yield place.mount.fstype


@cached_per_context
def list_servers(context: CheckContext) -> tuple[StorageServer, ...]:
    nodes = filter(context.answered, context.nodes)
    return tuple(server for node in nodes for server in _judge_node(context, node))


def _judge_node(context: CheckContext, node: str) -> Iterator[StorageServer]:
    running, answers = _find_daemons(context, node), context.facts[node].outputs
    for system, names, protocols in _SERVICES:
        if not (daemons := {name: running[name] for name in names if name in running}):
            continue
        vms = tuple(vm.id for vm, _ in context.vms if protocols & {*_list_protocols(context, vm)})
        if not vms:
            continue
        server = StorageServer(node, system, vms)
        if reason := why_indispensable(daemons, answers):
            yield replace(server, why_needed=f"{system} needs {node}: {reason}")
        elif degraded := find_degraded(daemons, answers):
            doubt = f"{system} needs {node}: {degraded[1]}"
            yield replace(server, doubt=doubt, may_be_degraded=True)
        elif list_unchecked(daemons, answers):
            is_late = not all(
                context.output(node, p.name).answered for p in replica_probes(daemons)
            )
            yield replace(server, doubt=describe_unchecked(node, system), may_be_degraded=is_late)
        else:
            yield server


def judge(context: CheckContext) -> Iterator[Finding]:
    for server in list_servers(context):
        if server.why_needed:
            yield Finding(
                Topic.STORAGE,
                _CHECK,
                State.WARNING,
                server.why_needed,
                "if that node is lost, the guests with a disk there freeze",
                fixes=(Fix((_STATUS[server.system],)),),
                concerns=server.vms,
                impact=AT_RISK,
            )


CHECK = Check(
    Topic.STORAGE,
    _CHECK,
    judge,
    further_probes=further_probes,
    further_on_every_node=True,
    unanswered=NOW_UNKNOWN,
)
