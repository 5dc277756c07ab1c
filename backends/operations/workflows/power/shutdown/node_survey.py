"""Asks the nodes what would make the next step of a shutdown harm a guest or fence a node."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePosixPath

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.audit.boot import ENABLED, read_cluster_units
from backends.backend import Backend
from backends.model.cluster import LOST, Cluster, NodeKind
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
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor import probes
    from backends.doctor.checks.storage.sanlock import STATUS
    from backends.doctor.replicas import find_services, parse_daemons

    asked = (DOMAINS, PROCESSES, probes.PROCESSES, STATUS, DLM, ENABLED)

    def is_complete(facts: Facts) -> bool:
        results = (facts.outputs.get(each.name, NO_ANSWER) for each in asked[2:])
        return list_guests(facts) is not None and all(each.answered for each in results)

    names = [node.name for node in backend.cluster.nodes if node.kind is not NodeKind.GUEST]
    answers = dict(await backend.examine(dict.fromkeys(names, asked)))
    absent = tuple(name for name in names if _is_absent(backend.cluster, answers[name]))
    late = [name for name in names if name not in absent and not is_complete(answers[name])]
    answers |= await backend.examine(dict.fromkeys(late, asked))
    mounts = await run_in_thread(list_mounts_without_sanlock, await backend.configuration())
    vms = {vm.domain or vm.id: vm.id for vm in backend.cluster.vms}
    nodes, others, leases, lockspaces, unlisted = [], [], [], [], []
    guests: dict[str, str] = {}
    servers: dict[str, dict[str, None]] = {}
    for node, facts in answers.items():
        if node in absent:
            continue
        nodes.append(NodeMark(node, read_cluster_units(facts.outputs)))
        if not is_complete(facts):
            others.append(_describe_silence(facts))
            continue
        for name in sorted(list_guests(facts) or ()):
            if name in vms:
                guests[vms[name]] = node
            else:
                text = f"{name} runs on {node} without a resource"
                others.append(Obstacle(Kind.GUEST_WITHOUT_RESOURCE, text, (name,), (node,)))
        leases += [*_judge_leases(node, facts.outputs[STATUS.name].stdout, mounts)]
        if spaces := facts.outputs[DLM.name].lines:
            text = f"{node} still uses DLM for {some_of(spaces)}"
            lockspaces.append(Obstacle(Kind.DLM, text, nodes=(node,)))
        daemons = parse_daemons(facts.outputs[probes.PROCESSES.name])
        if not daemons:
            text = f"it is not known whether {node} serves storage, since `ps` fails"
            unlisted.append(Obstacle(Kind.STORAGE_SERVER, text, nodes=(node,)))
        if mounts and "sanlock" in daemons and not facts.outputs[STATUS.name].ok:
            text = f"sanlock does not list its lockspaces, so an unmount could reset {node}"
            leases.append(Obstacle(Kind.SANLOCK, text, nodes=(node,)))
        for kind, _, _ in find_services(daemons):
            if kind.name not in _STOPPED_BY_SYSTEMD:
                servers.setdefault(kind.name, {})[node] = None
    return Survey(
        nodes=tuple(nodes),
        absent=absent,
        guests=guests,
        other_guests=tuple(others),
        leases=tuple(leases),
        servers=(*(_describe_server(name, tuple(on)) for name, on in servers.items()), *unlisted),
        lockspaces=tuple(lockspaces),
        updating=tuple(node for node, facts in answers.items() if _is_updating(facts)),
    )


async def list_still_updating(backend: Backend, nodes: Sequence[str]) -> list[str]:
    """Return those of these updating nodes whose update is not known to have ended."""
    answers = await backend.examine(dict.fromkeys(nodes, (PROCESSES,)))
    return [
        node
        for node, facts in answers.items()
        if _is_updating(facts) or not facts.outputs.get(PROCESSES.name, NO_ANSWER).ok
    ]


def _is_updating(facts: Facts) -> bool:
    return any(map(is_update_process, facts.outputs.get(PROCESSES.name, NO_ANSWER).lines))


def _describe_silence(facts: Facts) -> Obstacle:
    if facts.denied:
        kind = Kind.NO_LOGIN
    elif facts.error:
        kind = Kind.SILENT_NODE
    else:
        kind = Kind.UNKNOWN_GUESTS
    text = f"it is not known what runs on {facts.node} ({facts.error or 'no answer'})"
    return Obstacle(kind, text, nodes=(facts.node,))


def _describe_server(storage: str, nodes: tuple[str, ...]) -> Obstacle:
    why = "its shutdown needs steps that vmferry does not know"
    return Obstacle(Kind.STORAGE_SERVER, f"{storage} runs on {all_of(nodes)}, and {why}", (), nodes)


def _is_absent(cluster: Cluster, facts: Facts) -> bool:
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
    paths = [*map(PurePosixPath, _LOCKSPACE.findall(status))]
    for name, directory in mounts.items():
        if any(path.is_relative_to(directory) for path in paths):
            text = f"sanlock has a lockspace in {directory}, so stopping {name} could reset {node}"
            yield Obstacle(Kind.SANLOCK, text, (name,), (node,))
