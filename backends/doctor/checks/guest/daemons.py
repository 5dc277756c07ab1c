"""Whether the other daemons of libvirt that a guest needs accept connections.

A start and an incoming migration need them. A running guest and its stop do not. virtproxyd only
serves other nodes, so the checks of the listener and of the transport cover it.
"""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.check import Check, Recheck
from backends.doctor.context import CheckContext
from backends.doctor.probes import domains
from backends.domain.model import Domain
from backends.model.cluster import HypervisorState
from backends.model.daemons import MODULAR, SCRIPT, parse_daemons
from backends.model.findings import Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import CANNOT_RUN

_CHECK = "other daemons"
DAEMONS = Probe("libvirt daemons", SCRIPT, is_quick=True)


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Ask again, since the cluster state has the daemons of up to a minute ago."""
    known = context.cluster.node(node)
    if known is None:
        return
    daemons = known.hypervisor.daemons
    is_unknown = known.hypervisor.state is HypervisorState.UNKNOWN
    if daemons.main == MODULAR or daemons.stopped or is_unknown:
        yield DAEMONS


def judge(context: CheckContext) -> Iterator[Finding]:
    for node in filter(context.answered, context.nodes):
        for daemon in _list_stopped(context, node):
            vms = tuple(vm for vm, guest in domains(context).items() if _needs(guest, daemon))
            if not vms:
                continue
            yield Finding(
                Topic.LIBVIRT,
                _CHECK,
                State.WRONG,
                f"{daemon} is stopped",
                "a guest that needs it can neither migrate to this node nor start there",
                node,
                fixes=(Fix((f"systemctl enable --now {daemon}.socket",)),),
                concerns=vms,
                paths=(MigrationPath(target=node),),
                impact=CANNOT_RUN,
                daemons=(daemon,),
            )


def find_missing(context: CheckContext, guest: Domain, node: str) -> str | None:
    """Return a daemon that the guest needs, and that is stopped on the node."""
    return next((each for each in _list_stopped(context, node) if _needs(guest, each)), None)


def _list_stopped(context: CheckContext, node: str) -> tuple[str, ...]:
    output = context.output(node, DAEMONS.name)
    return parse_daemons(output.stdout).stopped if output.ok else ()


def _needs(guest: Domain, daemon: str) -> bool:
    match daemon:
        case "virtstoraged":
            return any(disk.pool for disk in guest.disks)
        case "virtnetworkd":
            return bool(guest.networks)
        case "virtsecretd":
            return bool(guest.secrets)
        case "virtnwfilterd":
            return bool(guest.features.network_filters)
    return daemon == "virtlogd"


CHECK = Check(Topic.LIBVIRT, _CHECK, judge, probes, before_move=Recheck((_CHECK,), judge, probes))
