"""May this node go down, and will it come back? Changes nothing.

Evacuation, rolling reboot and fence test all ask this. It rests on the same survey and the same
rules for storage as the audit.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.fencing import why_unfenced
from backends.audit import boot
from backends.audit.replicas import judge_replicas
from backends.audit.storage import (
    Disks,
    describe_fault,
    find_silent_replicas,
    start_with_wrong_data,
)
from backends.audit.survey import Survey, find_late, survey_nodes
from backends.audit.unchecked import address_probes, find_client_warnings, find_unchecked
from backends.backend import Backend
from backends.doctor.checks.storage import fstab
from backends.doctor.checks.storage.kind import Daemons
from backends.doctor.probes import PROCESSES
from backends.doctor.relay import relay_questions
from backends.doctor.replicas import parse_daemons, replica_probes
from backends.model.audit import Loss, Shutdown
from backends.model.cluster import LOST, VM, Cluster, NodeKind
from backends.model.findings import NO_ANSWER, Facts, ProbeResult, Report, State
from backends.model.reboot import Problem
from backends.model.replace import replace
from backends.model.replicas import Shortage
from backends.model.text import with_label, with_reason
from backends.pacemaker.cib.shared import read_shared

_FIRST = (PROCESSES, *boot.BOOT_PROBES)


class _Answers(Struct, frozen=True):
    """What the probes of one node found, which daemons it runs, and which answers were late."""

    outputs: Mapping[str, ProbeResult]
    daemons: Daemons
    late: tuple[str, ...]


async def judge_shutdowns(
    backend: Backend, nodes: Sequence[str], report: Report | None = None
) -> dict[str, Shutdown]:
    """Judge a shutdown for each node, as if it were the only one to go down, once its VMs have
    left.

    `report`: the doctor's, which knows DRBD and the guests' disks. Raises what
    `Backend.configuration` raises.
    """
    cluster, report = backend.cluster, report or Report(())
    survey, answers = await asyncio.gather(
        survey_nodes(backend, cluster), _ask_all(backend, nodes, report)
    )
    mounted = await run_in_thread(_find_managed_directories, await backend.general_configuration())
    return {
        node: _judge_shutdown(cluster, node, survey, answers[node], report, mounted)
        for node in nodes
    }


async def _ask_all(backend: Backend, nodes: Sequence[str], report: Report) -> dict[str, _Answers]:
    """Ask each node, and then any other about the storage that it cannot ask itself."""
    asked = await asyncio.gather(*(_ask_node(backend, node, report) for node in nodes))
    hosts = (each for each in backend.cluster.nodes if each.kind is not NodeKind.GUEST)
    online = [each.name for each in hosts if each.state not in LOST]
    own = {facts.node: facts.outputs for facts in asked}
    relayed = await relay_questions(backend, own, online, is_thorough=True)
    answers = {}
    for facts in asked:
        outputs = {**facts.outputs, **relayed.get(facts.node, {})}
        daemons = parse_daemons(outputs.get(PROCESSES.name, NO_ANSWER))
        late = find_late(replace(facts, outputs=outputs), (*_FIRST, *replica_probes(daemons)))
        answers[facts.node] = _Answers(outputs, daemons, tuple(late))
    return answers


async def _ask_node(backend: Backend, node: str, report: Report) -> Facts:
    """Ask a node how it boots and what it runs, and then about the storage that it serves."""
    facts = await backend.collect(node, _FIRST)
    daemons = parse_daemons(facts.outputs.get(PROCESSES.name, NO_ANSWER))
    probes = [*replica_probes(daemons), *address_probes(node, report)]
    if not probes:
        return facts
    further = await backend.collect(node, probes)
    return replace(facts, outputs={**facts.outputs, **further.outputs})


def _find_managed_directories(cib: bytes) -> set[str]:
    """Return the mount points of all Filesystem resources."""
    primitives = read_shared(cib).resolve().primitives()
    mounts = (each for each in primitives if each.agent.endswith(":Filesystem"))
    return {each.parameters().get("directory", "").rstrip("/") for each in mounts}


def _judge_shutdown(
    cluster: Cluster, node: str, survey: Survey, own: _Answers, report: Report, mounted: set[str]
) -> Shutdown:
    """Judge whether one node may go down, and will come back. `mounted`: the directories that
    Pacemaker mounts."""
    loss = survey.lose(node) if node in survey.ids else Loss((node,))
    last_replicas = list(_find_last_replicas(cluster, node, report))
    served = list(judge_replicas(node, own.daemons, own.outputs))
    unchecked = dict(find_unchecked(cluster, node, own.daemons, own.outputs, report))

    warnings = [each.text for each in served if not each.passes and each.key not in unchecked]
    warnings += boot.find_missing(cluster, node, own.outputs, _list_disk_sources(report), mounted)
    warnings += _find_boot_faults(node, report)
    if unfenced := why_unfenced(cluster, survey.fencing, loss):
        hang = f"if {node} hung while shutting down, the cluster would wait"
        warnings.append(with_reason(hang, unfenced))

    doubts = [*survey.doubts, *boot.find_doubts(node, own.outputs)]
    if not own.daemons:
        doubts.append(f"whether {node} serves storage")

    objections = []
    if node in survey.ids and (others_stop := survey.why_others_stop(loss)):
        objections.append(others_stop)
    objections += _find_storage_objections(cluster, last_replicas, served)
    objections += boot.find_second_copies(cluster, node, own.outputs)
    objections += fstab.find_objections(node, report)

    waits = _list_storage_waits(node, own, report, last_replicas, served)
    return Shutdown(
        objections=tuple(objections),
        waits=(*waits, *survey.late, *own.late),
        against_standby=tuple(each.text for each in last_replicas if each.by_standby),
        warnings=tuple(warnings),
        doubts=tuple(doubts),
        unchecked=tuple(unchecked.values()),
        start=boot.start_commands(node, own.outputs),
        cluster_filesystems=boot.cluster_filesystems(own.outputs),
        waits_for_all=survey.votes.wait_for_all,
    )


def _list_disk_sources(report: Report) -> list[str]:
    """List the sources of all guests' disks."""
    sources = []
    for devices in report.devices.values():
        sources += [disk.source for disk in devices.disks if disk.source]
    return sources


def _find_storage_objections(
    cluster: Cluster, last_replicas: Sequence[Shortage], served: Sequence[Problem]
) -> list[str]:
    """List why the storage cannot spare a node, as far as waiting would not help."""
    objections = [each.text for each in last_replicas if not each.passes]
    down = [n.name for n in cluster.nodes if n.kind is NodeKind.MEMBER and n.state in LOST]
    if down:
        # Replicated storage is built to lose one node. That it bears a second has to be proven.
        unproven = [each.text for each in served if not each.passes]
        objections += [f"{down[0]} is already down, and {text}" for text in unproven]
    return objections


def _list_storage_waits(
    node: str,
    own: _Answers,
    report: Report,
    last_replicas: Sequence[Shortage],
    served: Sequence[Problem],
) -> list[str]:
    """List why the storage cannot spare the node yet, such as a resync."""
    waits = [each.text for each in last_replicas if each.passes]
    waits += [each.text for each in served if each.passes]
    waits += find_client_warnings(node, own.daemons, own.outputs, report)
    waits += [describe_fault(each) for each in find_silent_replicas(report) if each.node != node]
    return waits


def _find_last_replicas(cluster: Cluster, node: str, report: Report) -> Iterator[Shortage]:
    """Yield the guests that have no good disk without this node: none at all, or one with wrong
    data, on which Pacemaker would start them."""
    disks = Disks(report)
    others = [each.name for each in cluster.nodes if each.can_host and each.name != node]
    for vm in cluster.vms if disks else ():
        places = others if vm.node == node else list(filter(None, [vm.node]))
        if reasons := _list_bad_disks(disks, vm, places, node):
            text = f"without {node}, {vm.id} {reasons[0].text}"
            passes = any(each.passes for each in reasons)
            yield Shortage(text, passes, any(each.by_standby for each in reasons))


def _list_bad_disks(disks: Disks, vm: VM, places: Sequence[str], down: str) -> list[Shortage]:
    """List what becomes of the VM on each of these nodes, the worst first. The list is empty if one
    of them has a good disk."""
    wrong, unusable = [], []
    for place in places:
        if shortage := disks.shortage(vm, place, [down], in_order=True):
            unusable.append(replace(shortage, text=f"has no usable disk ({shortage.text})"))
        elif disks.may_be_on(vm, place):
            fault = disks.find_wrong_data(vm, place)
            if fault is None:
                return []
            fate = start_with_wrong_data(vm, place, fault)
            wrong.append(Shortage(f"{fate.conditional} ({fate.reason})", fault.passes))
    return [*wrong, *unusable]


def _find_boot_faults(node: str, report: Report) -> Iterator[str]:
    """Yield the doctor's findings that take effect when this node boots."""
    for each in report.findings:
        if each.at_boot and each.node in (None, node) and each.state is not State.OK:
            yield with_label(f"{each.check} on {node}", f"{each.seen}; {each.why}")
