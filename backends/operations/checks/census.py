"""Asks the nodes themselves which guests they run."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Collection, Iterable, Mapping

from msgspec import Struct

from backends.backend import Backend
from backends.model.cluster import VM, Cluster
from backends.model.findings import NO_ANSWER, Facts, Probe
from backends.model.plan import Unchecked

DOMAINS = Probe("running domains", "virsh -q -c qemu:///system list --name", limit_s=4)
PROCESSES = Probe("running guests", "ps -e -ww -o pid= -o args=", limit_s=4)

_XEN = re.compile(r"^(\S*/)?o?xenstored(\s|$)")
_RUNS_GUEST = re.compile(r"^\S*(qemu|kvm|libvirt_lxc)|guest=")
"""Other programs have an option `-name` or `--name` too, such as find and virsh."""
_GUEST = re.compile(r"(?:guest=|-name (?!guest=))((?:,,|[^,])+?)(?=,(?!,)| -|\s*$)")


class Census(Struct, frozen=True):
    """The domains of each node that told them, and what is missing of the other nodes."""

    domains: Mapping[str, frozenset[str]]
    gaps: Mapping[str, Unchecked]

    def nodes_of(self, vm: VM) -> tuple[str, ...]:
        """Return the nodes that have listed this VM's guest as running."""
        return tuple(node for node, names in self.domains.items() if (vm.domain or vm.id) in names)


async def take_census(backend: Backend, nodes: Iterable[str]) -> Census:
    """Ask these nodes which guests they run. A node that is late is asked a second time."""
    answers = dict(await backend.examine(dict.fromkeys(nodes, (DOMAINS, PROCESSES))))
    late = [node for node, facts in answers.items() if _is_late(facts)]
    answers |= await backend.examine(dict.fromkeys(late, (DOMAINS, PROCESSES)))
    domains: dict[str, frozenset[str]] = {}
    gaps: dict[str, Unchecked] = {}
    for node, facts in answers.items():
        if (names := list_guests(facts)) is not None:
            domains[node] = names
        else:
            why = facts.error or facts.outputs.get(DOMAINS.name, NO_ANSWER).said
            what = f"which guests run on {node}"
            gaps[node] = Unchecked(what, why or "no response in time", _is_late(facts))
    return Census(domains, gaps)


async def take_quick_census(backend: Backend, nodes: Iterable[str]) -> Census:
    """List the running guests over the open connections to libvirt. Probe only the nodes that do
    not answer there."""
    names = [*nodes]
    answers = dict(zip(names, await asyncio.gather(*map(backend.list_domains, names)), strict=True))
    told = {node: domains for node, domains in answers.items() if domains is not None}
    if len(told) == len(answers):
        return Census(told, {})
    rest = await take_census(backend, (node for node in names if node not in told))
    return Census({**told, **rest.domains}, rest.gaps)


def may_include(guests: Collection[str], vm: VM, cluster: Cluster) -> bool:
    """Return whether this VM's guest may be one of these. Without the name of its domain, it may be
    any guest of no other VM."""
    if vm.domain is not None:
        return vm.domain in guests
    of_others = {each.domain for each in cluster.vms if each.id != vm.id}
    return any(name not in of_others for name in guests)


def _is_late(facts: Facts) -> bool:
    """Return whether a node's guests are unknown for lack of an answer, so a retry may help."""
    results = (facts.outputs.get(probe.name, NO_ANSWER) for probe in (DOMAINS, PROCESSES))
    is_final = facts.denied or all(result.answered for result in results)
    return not is_final and list_guests(facts) is None


def list_guests(facts: Facts) -> frozenset[str] | None:
    """The node's domains by libvirt, or else by its processes; `None` if neither tells.

    If a login sees only its own processes, process 1 is missing or has no arguments. Such a list
    proves nothing. Nor does that of a Xen host, whose guests need no process.
    """
    if (listing := facts.outputs.get(DOMAINS.name, NO_ANSWER)).ok:
        return frozenset(line.strip() for line in listing.lines)
    output = facts.outputs.get(PROCESSES.name, NO_ANSWER)
    processes = dict(line.split(maxsplit=1) for line in output.lines if len(line.split()) > 1)
    is_complete = output.ok and not processes.get("1", "[").startswith("[")
    if not is_complete or any(map(_XEN.search, processes.values())):
        return None
    emulators = filter(_RUNS_GUEST.search, processes.values())
    names = (name for line in emulators for name in _GUEST.findall(line))
    return frozenset(name.replace(",,", ",") for name in names)
