"""Plans the commands that bring a VM's stored definitions up to date with its running guest."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping
from difflib import unified_diff

from msgspec import Struct

from backends.backend import Backend
from backends.domain.model import Domain
from backends.domain.parser import parse_domain
from backends.domain.update import update_definition
from backends.model import commands
from backends.model.cluster import LOST, VM, Cluster, NodeKind
from backends.model.errors import Refused
from backends.model.findings import Probe
from backends.model.plan import Command
from backends.model.text import all_of
from backends.operations.core.definitions import (
    INACTIVE,
    LIVE,
    dump_probes,
    file_probe,
    read_file,
    require_output,
)
from backends.pacemaker.secrets import redact_xml


class DefinitionUpdate(Struct, frozen=True):
    path: str = ""
    commands: tuple[Command, ...] = ()
    diff: tuple[str, ...] = ()
    """The lines of unified diffs, without secrets."""
    warnings: tuple[str, ...] = ()
    obstacle: str | None = None
    """Why an update that is needed cannot be made."""


async def plan_update(backend: Backend, vm: VM, path: str) -> DefinitionUpdate:
    """Ask the nodes, and plan the update. Raises `Refused` if that cannot be done safely."""
    cluster, home, name = backend.cluster, vm.node, vm.domain or vm.id
    nodes = (n.name for n in cluster.nodes if n.state not in LOST and n.kind is not NodeKind.GUEST)
    probes: dict[str, tuple[Probe, ...]] = dict.fromkeys(nodes, (file_probe(path),))
    if home is None or home not in probes:
        raise Refused(f"{vm.id} is not running")
    answers = await backend.examine({**probes, home: (*probes[home], *dump_probes(name))})
    inactive, live = (require_output(answers[home], name, each) for each in (INACTIVE, LIVE))
    if (guest := parse_domain(live)) is None:
        raise Refused(f"libvirt on {home} did not describe {name}")
    if any(each.mirror for each in guest.drives):
        raise Refused(f"a block job is about to change the disks of {name}")

    # The guest's node comes last, so that every stop names the loss until all files are written.
    files = {n: read_file(answers[n], name) for n in sorted(probes, key=lambda n: n == home)}
    new = update_definition(files[home] or "", live)
    outdated = _find_outdated(files, guest, home, path, new)
    steps = [
        commands.replace_definition(path, old, new, node, gains_secrets=_gains_secrets(old, new))
        for node, old in outdated.items()
    ]
    diff: list[str] = []
    for old in dict.fromkeys(outdated.values()):
        same = sorted(node for node, content in outdated.items() if content == old)
        diff += _diff(old, new, f"{path} on {all_of(same)}")
    # For a transient domain, both dumps describe the guest. In libvirt's own folder, a define would
    # rewrite the file once more, and only on this node.
    defined = update_definition(inactive, live)
    if defined != inactive and posixpath.dirname(path) != commands.LIBVIRT_FOLDER:
        steps.insert(0, commands.define_xml(name, home, defined))
        diff += _diff(inactive, defined, f"libvirt's definition on {home}")
    warnings = _warn(cluster, vm, guest, path) if outdated else ()
    return DefinitionUpdate(path, tuple(steps), tuple(diff), tuple(warnings))


def _find_outdated(
    files: Mapping[str, str | None], guest: Domain, home: str, path: str, new: str
) -> dict[str, str]:
    """Return the contents to replace, by node. Files that differ only by pending edits stay."""
    others = {node: file for node, file in files.items() if file is not None and file != new}
    if all(update_definition(file, guest.xml) == file for file in others.values()):
        return {}
    for node, file in {**others, home: new}.items():
        if (stored := parse_domain(file)) is None or stored.name != guest.name:
            raise Refused(f"{path} on {node} is not a definition of {guest.name}")
        if "\N{REPLACEMENT CHARACTER}" in file:
            raise Refused(f"{path} on {node} is not in UTF-8")
    return others


def _gains_secrets(old: str, new: str) -> bool:
    return redact_xml(old) == old and redact_xml(new) != new


def _diff(old: str, new: str, title: str) -> Iterator[str]:
    before, after = (redact_xml(each).strip().splitlines() for each in (old, new))
    return unified_diff(before, after, title, "updated", n=1, lineterm="")


def _warn(cluster: Cluster, vm: VM, guest: Domain, path: str) -> Iterator[str]:
    for node in cluster.nodes:
        if node.state in LOST and node.kind is not NodeKind.GUEST:
            yield f"{node.name} is offline: unless it shares {path}, fix {vm.id} again later"
    if any(each.backing for each in guest.drives):
        yield f"fix {vm.id} again after a snapshot is merged, as at the end of a backup"
