"""Asks the nodes about one domain, and about the file for its definition."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from msgspec import Struct

from backends.backend import Backend
from backends.domain.comparison import compare
from backends.domain.parser import parse_domain
from backends.model.cluster import LOST, Cluster, NodeKind, NodeState
from backends.model.commands.guest_commands import VIRSH
from backends.model.errors import Refused
from backends.model.findings import NO_ANSWER, Facts, Probe
from backends.operations.checks.census import DOMAINS, take_census
from backends.operations.checks.definitions import (
    INACTIVE,
    LIVE,
    dump_probes,
    file_probe,
    read_file,
    require_output,
)

_DEFINED = Probe.of("persistent domains", *VIRSH, "list", "--all", "--persistent", "--name")
_AUTOSTART = Probe.of("autostarted domains", *VIRSH, "list", "--all", "--autostart", "--name")


class Presence(Struct, frozen=True):
    """What one node has of the domain."""

    is_running: bool
    is_defined: bool
    autostarts: bool
    xml: str
    """What its next start would use, with its passwords; empty if libvirt has no such domain."""
    file: str | None
    """The content of the file; `None` if there is none."""
    live_xml: str
    """What the running guest uses; empty if it does not run here."""

    def list_lacks(self, xml: str, where: str) -> list[str]:
        """Describe what the running guest has, and the definition `xml` lacks. `where`: what the
        texts call that definition."""
        guest, definition = parse_domain(self.live_xml), parse_domain(xml)
        differences = compare(guest, definition) if guest and definition else ()
        return [each.describe(where) for each in differences if each.lost]


def list_present(cluster: Cluster) -> list[str]:
    """Return the names of the nodes that are up, without guest nodes. Raises `Refused` while a node
    is unclean or pending."""
    for node in cluster.nodes:
        if node.state in (NodeState.UNCLEAN, NodeState.PENDING):
            raise Refused(f"{node.name} is {node.state}", fix="wait until that is over")
    return [n.name for n in cluster.nodes if n.state not in LOST and n.kind is not NodeKind.GUEST]


async def survey(
    backend: Backend, nodes: Iterable[str], domain: str, path: str
) -> dict[str, Presence]:
    """Ask these nodes what they have of a domain and its config file. Nodes without libvirt are
    left out. Raises `Refused` if an answer is missing."""
    probes = (
        *(Probe(DOMAINS.name, DOMAINS.script), _DEFINED, _AUTOSTART),
        *dump_probes(domain),
        file_probe(path),
    )
    answers = await backend.examine(dict.fromkeys(nodes, probes))
    return {
        node: _parse_presence(facts, domain)
        for node, facts in answers.items()
        if not facts.outputs.get(DOMAINS.name, NO_ANSWER).missing
    }


async def has_domain(backend: Backend, domain: str) -> bool:
    """Return whether libvirt runs or defines this domain on any node. Raises `Refused` if an answer
    is missing."""
    probes = (Probe(DOMAINS.name, DOMAINS.script), _DEFINED)
    answers = await backend.examine(dict.fromkeys(list_present(backend.cluster), probes))
    for facts in answers.values():
        if facts.outputs.get(DOMAINS.name, NO_ANSWER).missing:
            continue
        listed = "\n".join(require_output(facts, domain, each.name) for each in probes)
        if domain in map(str.strip, listed.splitlines()):
            return True
    return False


def _parse_presence(facts: Facts, domain: str) -> Presence:
    """Return what one node's answers say about the domain. Raises `Refused` if one is missing."""
    read = partial(require_output, facts, domain)
    runs, is_defined, autostarts = (
        domain in map(str.strip, read(each.name).splitlines())
        for each in (DOMAINS, _DEFINED, _AUTOSTART)
    )
    xml = f"{read(INACTIVE).strip()}\n" if runs or is_defined else ""
    file = read_file(facts, domain)
    return Presence(runs, is_defined, autostarts, xml, file, read(LIVE) if runs else "")


def identify(xml: str | None) -> tuple[str | None, str | None]:
    """Return the name and the UUID in a definition."""
    domain = parse_domain(xml)
    return (None, None) if domain is None else (domain.name or None, domain.uuid)


async def locate_guest(backend: Backend, domain: str) -> tuple[str, ...]:
    """Return the nodes where libvirt runs the domain now. Raises `Refused` if one does not tell."""
    nodes = (
        n for n in backend.cluster.nodes if n.state not in LOST and n.kind is not NodeKind.GUEST
    )
    census = await take_census(backend, (node.name for node in nodes))
    for gap in census.gaps.values():
        raise Refused(f"it is not known {gap}")
    return tuple(node for node, names in census.domains.items() if domain in names)
