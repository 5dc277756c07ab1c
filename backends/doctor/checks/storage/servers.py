"""Storage: whether the storage serves I/O now, and whether it depends on a single node."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.check import Check, Recheck
from backends.doctor.checks.storage.kind import Daemons, Need, Spare
from backends.doctor.checks.storage.kinds import KINDS
from backends.doctor.checks.storage.suite import survey
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import PROCESSES
from backends.doctor.replicas import describe_need, find_services, parse_daemons, replica_probes
from backends.model.findings import Finding, Fix, Probe, State, Topic
from backends.model.impact import AT_RISK, NOW_UNKNOWN
from backends.model.replace import replace
from backends.model.replicas import StorageServer

_CHECK = "storage servers"
_LIMIT_S = 10
"""Shorter than before a reboot: every examination waits for this."""
_PARTS = tuple(kind.serves for kind in KINDS)


def _find_daemons(context: CheckContext, node: str) -> Daemons:
    return context.parse_once(parse_daemons, context.output(node, PROCESSES.name))


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    for probe in replica_probes(_find_daemons(context, node)):
        yield replace(probe, limit_s=_LIMIT_S)
    yield from _state_probes(context, node)


def _probes(context: CheckContext, node: str) -> Iterator[Probe]:
    for part in _PARTS:
        yield from part.probes(context, node)


def _state_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    for part in _PARTS:
        yield from part.further_probes(context, node)


def _last_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    for part in _PARTS:
        yield from part.last_probes(context, node)


@cached_per_context
def list_servers(context: CheckContext) -> tuple[StorageServer, ...]:
    nodes = filter(context.answered, context.nodes)
    return tuple(server for node in nodes for server in _judge_node(context, node))


def _judge_node(context: CheckContext, node: str) -> Iterator[StorageServer]:
    storage = survey(context)
    for kind, service, daemons in find_services(_find_daemons(context, node)):
        vms, hosts = [], set()
        for vm, _ in context.vms:
            own_hosts = set(service.find_hosts(context, storage, vm))
            if own_hosts or service.protocols & storage.protocols_of(vm):
                vms.append(vm.id)
                hosts |= own_hosts
        if not vms:
            continue
        server = StorageServer(
            node,
            kind.name,
            tuple(vms),
            status_command=service.status_command,
            hosts=frozenset(hosts),
        )
        need = service.judge(daemons, context.facts[node].outputs)
        if need is None:
            yield server
        elif need.spare is Spare.NO:
            yield replace(server, why_needed=describe_need(kind, node, need))
        elif need.lacks_access and (faults := [*service.find_client_faults(context, daemons)]):
            seen = describe_need(kind, node, Need(Spare.NOT_YET, faults[0]))
            yield replace(server, doubt=seen, may_be_degraded=True, seen_by_clients=seen)
        else:
            answers = (context.output(node, probe.name) for probe in service.probes(daemons))
            is_grave = need.spare is Spare.NOT_YET or not all(each.answered for each in answers)
            yield replace(server, doubt=describe_need(kind, node, need), may_be_degraded=is_grave)


def _judge_state(context: CheckContext) -> Iterator[Finding]:
    for part in _PARTS:
        yield from part.judge(context, survey(context))


def judge(context: CheckContext) -> Iterator[Finding]:
    yield from _judge_state(context)
    for server in list_servers(context):
        if server.why_needed:
            yield Finding(
                Topic.STORAGE,
                _CHECK,
                State.WARNING,
                server.why_needed,
                "if that node is lost, the guests with a disk there freeze",
                fixes=(Fix((server.status_command,)),),
                concerns=server.vms,
                impact=AT_RISK,
            )


CHECK = Check(
    Topic.STORAGE,
    _CHECK,
    judge,
    _probes,
    further_probes,
    _last_probes,
    before_move=Recheck(
        tuple(name for part in _PARTS for name in part.findings),
        _judge_state,
        _probes,
        _state_probes,
    ),
    further_on_every_node=True,
    unanswered=NOW_UNKNOWN,
)
