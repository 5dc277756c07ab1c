"""Plans the commands that bring a VM's stored definitions up to date with its running guest."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterator, Mapping
from difflib import unified_diff

from msgspec import Struct

from backends.backend import Backend
from backends.doctor.evidence import history_probe, log_probe, read_evidence
from backends.domain.comparison import Difference, compare
from backends.domain.model import Domain
from backends.domain.origins import Evidence, Origin, find_origins
from backends.domain.parser import parse_domain
from backends.domain.update import update_definition
from backends.model.cluster import LOST, VM, Cluster, NodeKind
from backends.model.commands import definition_commands
from backends.model.errors import Refused
from backends.model.findings import Probe
from backends.model.plan import Command
from backends.model.text import all_of
from backends.operations.checks.definitions import (
    INACTIVE,
    LIVE,
    dump_probes,
    file_probe,
    read_file,
    require_output,
)
from backends.pacemaker.secrets import redact_xml


class DefinitionUpdate(Struct, frozen=True):
    """The planned update of a VM's config files and of libvirt's definition."""

    path: str = ""
    commands: tuple[Command, ...] = ()
    diff: tuple[str, ...] = ()
    """The lines of unified diffs, without secrets."""
    warnings: tuple[str, ...] = ()
    obstacle: str | None = None
    """Why an update that is needed cannot be made."""
    kept: tuple[str, ...] = ()
    """What the file lacks, but does not get: it is an edit, or may be one."""
    as_running: bool = False
    """Whether it also copies what may have been edited out of the file."""


async def plan_update(
    backend: Backend, vm: VM, path: str, *, as_running: bool = False
) -> DefinitionUpdate:
    """Plan to update the VM's config files and libvirt's definition to match its running guest.
    Raises `Refused` if that cannot be done safely.

    `as_running`: also copy what may have been edited out of the file.
    """
    cluster, home = backend.cluster, vm.node
    name = vm.domain or vm.id
    nodes = [n.name for n in cluster.nodes if n.state not in LOST and n.kind is not NodeKind.GUEST]
    if home is None or home not in nodes:
        raise Refused(f"{vm.id} is not running")
    of_each_node = (file_probe(path), history_probe(path), log_probe(name))
    probes: dict[str, tuple[Probe, ...]] = dict.fromkeys(nodes, of_each_node)
    probes[home] = (*of_each_node, *dump_probes(name))
    answers = await backend.examine(probes)
    inactive = require_output(answers[home], name, INACTIVE)
    live = require_output(answers[home], name, LIVE)
    guest = _require_steady_guest(live, name, home)

    evidence = read_evidence(answers, name, path, home)
    files = {}
    # The guest's node comes last, so that every stop names the loss until all files are written.
    for node in sorted(nodes, key=lambda each: each == home):
        xml = read_file(answers[node], name)
        if xml is None:
            continue
        kept = {} if as_running else _find_kept(guest, xml, evidence[node])
        new = update_definition(xml, live, kept)
        files[node] = _File(xml, new, kept, evidence[node].is_untouched)
    if home not in files:
        raise Refused(f"{path} is missing on {home}")

    outdated = _find_outdated(files, guest, home, path)
    steps = _list_replacements(outdated, path)
    diff = _diff_files(outdated, path)
    # For a transient domain, both dumps describe the guest. In libvirt's own folder, a define would
    # rewrite the file once more, and only on this node.
    defined = _update_inactive(guest, inactive, files[home].kept)
    if defined != inactive and posixpath.dirname(path) != definition_commands.LIBVIRT_FOLDER:
        steps.insert(0, definition_commands.define_xml(name, home, defined))
        diff += _diff(inactive, defined, f"libvirt's definition on {home}")
    grave, harmless = _describe_kept(files, vm, path)
    return DefinitionUpdate(
        path,
        tuple(steps),
        tuple(diff),
        warnings=tuple(_warn_of_later_drift(cluster, vm, guest, path)) if outdated else (),
        obstacle="; ".join(grave) or None,
        kept=tuple(harmless),
        as_running=as_running,
    )


def _require_steady_guest(live_xml: str, name: str, node: str) -> Domain:
    """Parse the running guest's XML. Raises `Refused` if that fails, or if a block job is about to
    change its disks."""
    guest = parse_domain(live_xml)
    if guest is None:
        raise Refused(f"libvirt on {node} did not describe {name}")
    if any(each.mirror for each in guest.drives):
        raise Refused(f"a block job is about to change the disks of {name}")
    return guest


def _list_replacements(outdated: Mapping[str, tuple[str, str]], path: str) -> list[Command]:
    """Return the commands that replace the old content of the file by the new, node by node."""
    steps = []
    for node, (old, new) in outdated.items():
        gains_secrets = _gains_secrets(old, new)
        steps.append(
            definition_commands.replace_definition(
                path, old, new, node, gains_secrets=gains_secrets
            )
        )
    return steps


def _diff_files(outdated: Mapping[str, tuple[str, str]], path: str) -> list[str]:
    """Return the lines of one diff for each set of nodes whose files change alike."""
    lines: list[str] = []
    for old, new in dict.fromkeys(outdated.values()):
        nodes = sorted(node for node in outdated if outdated[node] == (old, new))
        lines += _diff(old, new, f"{path} on {all_of(nodes)}")
    return lines


class _File(Struct, frozen=True):
    """One node's config file, before and after its update."""

    old: str
    new: str
    kept: Mapping[Difference, Origin]
    is_untouched: bool


def _find_kept(guest: Domain, xml: str, evidence: Evidence) -> dict[Difference, Origin]:
    """Return the parts of the running guest that its config file lacks, and that somebody may have
    removed from the file on purpose."""
    file = parse_domain(xml)
    origins = find_origins(guest, file, evidence) if file else {}
    return {each: side for each, side in origins.items() if each.lost and side is not Origin.GUEST}


def _describe_kept(files: Mapping[str, _File], vm: VM, path: str) -> tuple[list[str], list[str]]:
    """Describe the differences between guest and config file that the update leaves alone. Return
    those that may cost data, and the others."""
    advice = f"If nobody has, run `vmferry fix {vm.id} --as-running`"
    may_cost_data = {}
    for file in files.values():
        for difference, origin in file.kept.items():
            seen = difference.describe(path)
            if origin is Origin.FILE:
                may_cost_data[f"{seen}. Someone has edited the file, so vmferry keeps this"] = False
            else:
                text = f"{seen}. Someone may have edited the file, so vmferry keeps this. {advice}"
                may_cost_data[text] = difference.has_state
    grave = [text for text in may_cost_data if may_cost_data[text]]
    harmless = [text for text in may_cost_data if not may_cost_data[text]]
    return grave, harmless


def _update_inactive(guest: Domain, xml: str, kept: Collection[Difference]) -> str:
    """Return libvirt's inactive XML, updated to match the running guest except for the `kept`
    differences."""
    definition, left_out = parse_domain(xml), {each.lost for each in kept}
    differences = compare(guest, definition) if definition else ()
    return update_definition(xml, guest.xml, [d for d in differences if d.lost in left_out])


def _find_outdated(
    files: Mapping[str, _File], guest: Domain, home: str, path: str
) -> dict[str, tuple[str, str]]:
    """Return the old and the new content of the files to replace, by node."""
    if all(file.new == file.old for file in files.values()):
        return {}
    outdated = {}
    for node, file in files.items():
        if (stored := parse_domain(file.old)) is None or stored.name != guest.name:
            raise Refused(f"{path} on {node} is not a definition of {guest.name}")
        if "\N{REPLACEMENT CHARACTER}" in file.old:
            raise Refused(f"{path} on {node} is not in UTF-8")
        may_have_own_edits = not file.is_untouched and file.old != files[home].old
        new = file.new if may_have_own_edits else files[home].new
        if new != file.old:
            outdated[node] = file.old, new
    return outdated


def _gains_secrets(old: str, new: str) -> bool:
    """Return whether the update puts the first password into a definition."""
    return redact_xml(old) == old and redact_xml(new) != new


def _diff(old: str, new: str, title: str) -> Iterator[str]:
    """Return the lines of a unified diff of two definitions, without their secrets."""
    before, after = (redact_xml(each).strip().splitlines() for each in (old, new))
    return unified_diff(before, after, title, "updated", n=1, lineterm="")


def _warn_of_later_drift(cluster: Cluster, vm: VM, guest: Domain, path: str) -> Iterator[str]:
    """Yield warnings that the config file may need another update: a node is offline, or a snapshot
    may be merged."""
    for node in cluster.nodes:
        if node.state in LOST and node.kind is not NodeKind.GUEST:
            yield f"{node.name} is offline: unless it shares {path}, fix {vm.id} again later"
    if any(each.backing for each in guest.drives):
        yield f"fix {vm.id} again after a snapshot is merged, as at the end of a backup"
