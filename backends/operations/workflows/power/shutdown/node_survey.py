"""Asks the nodes what would make the next step of a shutdown harm a guest or fence a node."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePosixPath

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.power.state import list_hosts
from backends.audit.boot import ENABLED, read_cluster_units
from backends.backend import Backend
from backends.model.cluster import LOST, Cluster
from backends.model.findings import NO_ANSWER, Facts, Probe
from backends.model.shutdown import NodeMark
from backends.model.text import all_of, some_of
from backends.model.update import is_update_process
from backends.operations.checks.census import DOMAINS, PROCESSES, list_guests
from backends.operations.workflows.power.shutdown.obstacles import Kind, Obstacle
from backends.pacemaker.cib.shared import read_shared

DLM = Probe("dlm lockspaces", "[ ! -d /sys/kernel/dlm ] || ls /sys/kernel/dlm")
_STOPPED_BY_SYSTEMD = ("NFS", "iSCSI")
_LOCKSPACE = re.compile(r"^s [^:]*:\d+:(/.*):\d+", re.MULTILINE)


class Survey(Struct, frozen=True):
    """What the nodes have answered."""

    nodes: tuple[NodeMark, ...]
    """The nodes that are up, with their cluster services."""
    absent: tuple[str, ...]
    """The nodes that are outside the cluster, and do not answer."""
    guests: Mapping[str, str]
    """The node of each running guest that has a resource."""
    other_guests: tuple[Obstacle, ...]
    """Guests without a resource, and nodes that may have some."""
    leases: tuple[Obstacle, ...]
    """sanlock's lockspaces that an unmount would break."""
    servers: tuple[Obstacle, ...]
    """Storage that the nodes serve, and that needs a shutdown of its own."""
    lockspaces: tuple[Obstacle, ...]
    """DLM's lockspaces. They count once all resources have stopped."""
    updating: tuple[str, ...] = ()
    """The nodes on which the update of a rolling reboot still runs."""


async def survey_nodes(backend: Backend) -> Survey:
    """Ask all nodes about their guests, lockspaces, storage daemons and cluster services."""
    answers, absent = await _ask_nodes(backend)
    mounts = await run_in_thread(list_mounts_without_sanlock, await backend.configuration())
    present = {node: facts for node, facts in answers.items() if node not in absent}
    complete = {node: facts for node, facts in present.items() if _is_complete(facts)}
    guests, other_guests = _sort_guests(backend.cluster, present)
    marks = [NodeMark(node, read_cluster_units(facts.outputs)) for node, facts in present.items()]
    return Survey(
        nodes=tuple(marks),
        absent=absent,
        guests=guests,
        other_guests=tuple(other_guests),
        leases=tuple(_find_sanlock_obstacles(complete, mounts)),
        servers=tuple(_find_storage_servers(complete)),
        lockspaces=tuple(_find_dlm_obstacles(complete)),
        updating=tuple(node for node, facts in answers.items() if _is_updating(facts)),
    )


async def _ask_nodes(backend: Backend) -> tuple[dict[str, Facts], tuple[str, ...]]:
    """Ask all nodes about their guests and services, twice if an answer is incomplete. Return the
    answers by node, and the unreachable nodes that are outside the cluster."""
    asked = (DOMAINS, PROCESSES, *_list_service_probes())
    names = [node.name for node in list_hosts(backend.cluster)]
    answers = dict(await backend.examine(dict.fromkeys(names, asked)))
    absent = tuple(name for name in names if _is_absent(backend.cluster, answers[name]))
    late = [name for name in names if name not in absent and not _is_complete(answers[name])]
    answers |= await backend.examine(dict.fromkeys(late, asked))
    return answers, absent


def _list_service_probes() -> tuple[Probe, ...]:
    """Return the probes for storage daemons, lockspaces and the cluster's systemd units."""
    # This module imports the doctor only in functions, so that the board appears before it loads.
    from backends.doctor import probes
    from backends.doctor.checks.storage.sanlock import STATUS

    return probes.PROCESSES, STATUS, DLM, ENABLED


def _is_complete(facts: Facts) -> bool:
    """Return whether a node has told which guests and cluster services it runs, and has answered
    all other probes."""
    if list_guests(facts) is None or not facts.outputs.get(ENABLED.name, NO_ANSWER).ok:
        return False
    return all(facts.outputs.get(each.name, NO_ANSWER).answered for each in _list_service_probes())


def _sort_guests(
    cluster: Cluster, answers: Mapping[str, Facts]
) -> tuple[dict[str, str], list[Obstacle]]:
    """Return the node of each guest with a resource, and an obstacle for each guest without one
    and for each incomplete answer."""
    vm_by_domain = {vm.domain or vm.id: vm.id for vm in cluster.vms}
    guests, obstacles = {}, []
    for node, facts in answers.items():
        if not _is_complete(facts):
            obstacles.append(_describe_silence(facts))
            continue
        unnamed = [vm.id for vm in cluster.vms if vm.domain is None and node in vm.nodes]
        for domain in sorted(list_guests(facts) or ()):
            if domain in vm_by_domain:
                guests[vm_by_domain[domain]] = node
            elif unnamed:
                # It may belong to one of them, and would then be started twice afterwards.
                guests |= dict.fromkeys(unnamed, node)
            else:
                text = f"{domain} is running on {node} without a Pacemaker resource"
                obstacles.append(Obstacle(Kind.GUEST_WITHOUT_RESOURCE, text, (domain,), (node,)))
    return guests, obstacles


def _find_sanlock_obstacles(
    answers: Mapping[str, Facts], mounts: Mapping[str, str]
) -> Iterator[Obstacle]:
    """Yield an obstacle wherever sanlock has, or may have, a lockspace on one of these mounts."""
    from backends.doctor.checks.storage.sanlock import STATUS

    for node, facts in answers.items():
        status = facts.outputs[STATUS.name]
        yield from _judge_leases(node, status.stdout, mounts)
        if mounts and _runs_sanlock(facts) and not status.ok:
            text = f"sanlock does not list its lockspaces, so an unmount could reset {node}"
            yield Obstacle(Kind.SANLOCK, text, nodes=(node,))


def _runs_sanlock(facts: Facts) -> bool:
    """Return whether sanlock's daemon runs. Its clients have the same name, and the survey's own
    `sanlock client status` may run while `ps` does."""
    from backends.doctor import probes
    from backends.doctor.replicas import parse_daemons

    commands = parse_daemons(facts.outputs[probes.PROCESSES.name]).get("sanlock", ())
    return any("daemon" in command.split() for command in commands)


def _find_dlm_obstacles(answers: Mapping[str, Facts]) -> Iterator[Obstacle]:
    """Yield an obstacle for each node that has a DLM lockspace."""
    for node, facts in answers.items():
        if spaces := facts.outputs[DLM.name].lines:
            yield Obstacle(Kind.DLM, f"{node} still uses DLM for {some_of(spaces)}", nodes=(node,))


def _find_storage_servers(answers: Mapping[str, Facts]) -> Iterator[Obstacle]:
    """Yield an obstacle for each storage on the nodes that needs a shutdown of its own, and for
    each node whose daemons are not known."""
    from backends.doctor import probes
    from backends.doctor.replicas import find_services, parse_daemons

    nodes_by_storage: dict[str, list[str]] = {}
    unknown = []
    for node, facts in answers.items():
        daemons = parse_daemons(facts.outputs[probes.PROCESSES.name])
        if not daemons:
            unknown.append(node)
        for kind, _, _ in find_services(daemons):
            if kind.name not in _STOPPED_BY_SYSTEMD:
                nodes_by_storage.setdefault(kind.name, []).append(node)
    for storage, nodes in nodes_by_storage.items():
        yield _describe_server(storage, tuple(dict.fromkeys(nodes)))
    for node in unknown:
        text = f"cannot tell whether {node} serves storage, because `ps` failed"
        yield Obstacle(Kind.STORAGE_SERVER, text, nodes=(node,))


async def list_still_updating(backend: Backend, nodes: Sequence[str]) -> list[str]:
    """Return those of these updating nodes whose update is not known to have ended."""
    answers = await backend.examine(dict.fromkeys(nodes, (PROCESSES,)))
    return [
        node
        for node, facts in answers.items()
        if _is_updating(facts) or not facts.outputs.get(PROCESSES.name, NO_ANSWER).ok
    ]


def _is_updating(facts: Facts) -> bool:
    """Return whether the update of a rolling reboot is among the node's processes."""
    return any(map(is_update_process, facts.outputs.get(PROCESSES.name, NO_ANSWER).lines))


def _describe_silence(facts: Facts) -> Obstacle:
    """Return the obstacle for a node that has not told what runs on it."""
    if facts.denied:
        kind = Kind.NO_LOGIN
    elif facts.error:
        kind = Kind.SILENT_NODE
    else:
        kind = Kind.UNKNOWN_GUESTS
    text = f"cannot tell what is running on {facts.node} ({facts.error or 'no response'})"
    return Obstacle(kind, text, nodes=(facts.node,))


def _describe_server(storage: str, nodes: tuple[str, ...]) -> Obstacle:
    """Return the obstacle for storage, such as Ceph, that these nodes serve."""
    why = "vmferry does not know how to shut it down"
    return Obstacle(Kind.STORAGE_SERVER, f"{storage} runs on {all_of(nodes)}, and {why}", (), nodes)


def _is_absent(cluster: Cluster, facts: Facts) -> bool:
    """Return whether an unreachable node can be left out: it has left the cluster cleanly, or
    Pacemaker answers nowhere."""
    node = cluster.node(facts.node)
    has_left = node is None or (node.state in LOST and not node.unclean)
    is_unreachable = facts.error is not None and not facts.denied
    return is_unreachable and (has_left or cluster.stale_pacemaker() is not None)


def list_mounts_without_sanlock(cib: bytes) -> dict[str, str]:
    """Return the directory of each Filesystem resource whose stop does not wait for sanlock."""
    shared = read_shared(cib)
    config, dependencies = shared.resolve(), shared.dependencies
    members = (each.id for each in config.primitives() if "sanlock" in each.agent)
    ordered = {name for each in members for name in dependencies.ordered_after(each)}
    return {
        each.id: each.parameters().get("directory", "/")
        for each in config.primitives()
        if each.agent.endswith(":Filesystem") and each.id not in ordered
    }


def _judge_leases(node: str, status: str, mounts: Mapping[str, str]) -> Iterator[Obstacle]:
    """Yield an obstacle for each mount on which sanlock's `status` shows a lockspace."""
    paths = [*map(PurePosixPath, _LOCKSPACE.findall(status))]
    for name, directory in mounts.items():
        if any(path.is_relative_to(directory) for path in paths):
            text = f"sanlock has a lockspace in {directory}, so stopping {name} could reset {node}"
            yield Obstacle(Kind.SANLOCK, text, (name,), (node,))
