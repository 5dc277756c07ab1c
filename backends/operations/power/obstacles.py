"""Asks the nodes what would make the next step of a shutdown harm a guest or fence a node."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.audit.boot import ENABLED, read_cluster_units
from backends.backend import Backend
from backends.model.cluster import LOST, Cluster, NodeKind
from backends.model.findings import NO_ANSWER, Facts, Probe
from backends.model.shutdown import NodeMark
from backends.model.text import all_of, some_of
from backends.operations.core.guests import DOMAINS, PROCESSES, list_guests
from backends.pacemaker.cib.dependencies import read_dependencies
from backends.pacemaker.cib.locations import members_of
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.xml import parse

DLM = Probe("dlm lockspaces", "[ ! -d /sys/kernel/dlm ] || ls /sys/kernel/dlm")
_STOPPED_BY_SYSTEMD = ("NFS", "iSCSI")
_LOCKSPACE = re.compile(r"^s [^:]*:\d+:(/.*):\d+", re.MULTILINE)


class Survey(Struct, frozen=True):
    """What the nodes have answered. Obstacles are sentences."""

    nodes: tuple[NodeMark, ...]
    """The nodes that are up, with their cluster services."""
    absent: tuple[str, ...]
    """The nodes that are outside the cluster, and do not answer."""
    guests: Mapping[str, str]
    """The node of each running guest that has a resource."""
    other_guests: tuple[str, ...]
    """Obstacles: guests without a resource, and nodes that may have some."""
    leases: tuple[str, ...]
    """Obstacles: sanlock's lockspaces that an unmount would break."""
    servers: tuple[str, ...]
    """Obstacles: storage that the nodes serve, and that needs a shutdown of its own."""
    lockspaces: tuple[str, ...]
    """Obstacles, once all resources have stopped: DLM's lockspaces."""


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
    mounts = await run_in_thread(_list_mounts_without_sanlock, await backend.configuration())
    vms = {vm.domain or vm.id: vm.id for vm in backend.cluster.vms}
    nodes, others, leases, lockspaces, unlisted = [], [], [], [], []
    guests: dict[str, str] = {}
    servers: dict[str, dict[str, None]] = {}
    for node, facts in answers.items():
        if node in absent:
            continue
        nodes.append(NodeMark(node, read_cluster_units(facts.outputs)))
        if not is_complete(facts):
            others.append(f"it is not known what runs on {node} ({facts.error or 'no answer'})")
            continue
        domains = sorted(list_guests(facts) or ())
        guests |= {vms[name]: node for name in domains if name in vms}
        others += [
            f"{name} runs on {node} without a resource" for name in domains if name not in vms
        ]
        leases += [*_judge_leases(node, facts.outputs[STATUS.name].stdout, mounts)]
        if spaces := facts.outputs[DLM.name].lines:
            lockspaces.append(f"{node} still uses DLM for {some_of(spaces)}")
        daemons = parse_daemons(facts.outputs[probes.PROCESSES.name])
        if not daemons:
            unlisted.append(f"it is not known whether {node} serves storage, since `ps` fails")
        if mounts and "sanlock" in daemons and not facts.outputs[STATUS.name].ok:
            leases.append(f"sanlock does not list its lockspaces, so an unmount could reset {node}")
        for kind, _, _ in find_services(daemons):
            servers.setdefault(kind.name, {})[node] = None
    served = tuple(
        f"{kind} runs on {all_of(on)}, and its shutdown needs steps that vmferry does not know"
        for kind, on in servers.items()
        if kind not in _STOPPED_BY_SYSTEMD
    )
    served += tuple(unlisted)
    return Survey((*nodes,), absent, guests, (*others,), (*leases,), served, (*lockspaces,))


def _is_absent(cluster: Cluster, facts: Facts) -> bool:
    node = cluster.node(facts.node)
    has_left = node is None or (node.state in LOST and not node.unclean)
    is_unreachable = facts.error is not None and not facts.denied
    return is_unreachable and (has_left or cluster.stale_pacemaker() is not None)


def _list_mounts_without_sanlock(cib: bytes) -> dict[str, str]:
    """Return the directory of each Filesystem resource whose stop does not wait for sanlock."""
    config = ResolvedConfig(parse(cib, "cibadmin"))
    dependencies = read_dependencies(config.root, members_of(config.root))
    members = (each.id for each in config.primitives() if "sanlock" in each.agent)
    ordered = {name for each in members for name in dependencies.ordered_after(each)}
    return {
        each.id: each.parameters().get("directory", "/")
        for each in config.primitives()
        if each.agent.endswith(":Filesystem") and each.id not in ordered
    }


def _judge_leases(node: str, status: str, mounts: Mapping[str, str]) -> Iterator[str]:
    paths = [*map(PurePosixPath, _LOCKSPACE.findall(status))]
    for name, directory in mounts.items():
        if any(path.is_relative_to(directory) for path in paths):
            yield f"sanlock has a lockspace in {directory}, so stopping {name} could reset {node}"
