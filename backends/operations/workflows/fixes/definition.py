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


async def plan_update(
    backend: Backend, vm: VM, path: str, *, as_running: bool = False
) -> DefinitionUpdate:
    """Ask the nodes, and plan the update. Raises `Refused` if that cannot be done safely.

    `as_running`: also copy what may have been edited out of the file.
    """
    cluster, home, name = backend.cluster, vm.node, vm.domain or vm.id
    nodes = (n.name for n in cluster.nodes if n.state not in LOST and n.kind is not NodeKind.GUEST)
    of_each_node = (file_probe(path), history_probe(path), log_probe(name))
    probes: dict[str, tuple[Probe, ...]] = dict.fromkeys(nodes, of_each_node)
    if home is None or home not in probes:
        raise Refused(f"{vm.id} is not running")
    answers = await backend.examine({**probes, home: (*probes[home], *dump_probes(name))})
    inactive, live = (require_output(answers[home], name, each) for each in (INACTIVE, LIVE))
    if (guest := parse_domain(live)) is None:
        raise Refused(f"libvirt on {home} did not describe {name}")
    if any(each.mirror for each in guest.drives):
        raise Refused(f"a block job is about to change the disks of {name}")

    evidence = read_evidence(answers, name, path, home)
    files = {}
    # The guest's node comes last, so that every stop names the loss until all files are written.
    for node in sorted(probes, key=lambda each: each == home):
        if (xml := read_file(answers[node], name)) is not None:
            kept = {} if as_running else _find_kept(guest, xml, evidence[node])
            new = update_definition(xml, live, kept)
            files[node] = _File(xml, new, kept, evidence[node].is_untouched)
    if home not in files:
        raise Refused(f"{path} is missing on {home}")

    outdated = _find_outdated(files, guest, home, path)
    steps = [
        definition_commands.replace_definition(
            path, old, new, node, gains_secrets=_gains_secrets(old, new)
        )
        for node, (old, new) in outdated.items()
    ]
    diff: list[str] = []
    for change in dict.fromkeys(outdated.values()):
        same = sorted(node for node, its in outdated.items() if its == change)
        diff += _diff(*change, f"{path} on {all_of(same)}")
    # For a transient domain, both dumps describe the guest. In libvirt's own folder, a define would
    # rewrite the file once more, and only on this node.
    defined = _update_inactive(guest, inactive, files[home].kept)
    if defined != inactive and posixpath.dirname(path) != definition_commands.LIBVIRT_FOLDER:
        steps.insert(0, definition_commands.define_xml(name, home, defined))
        diff += _diff(inactive, defined, f"libvirt's definition on {home}")
    remarks = dict(_describe_kept(files, vm, path))
    return DefinitionUpdate(
        path,
        tuple(steps),
        tuple(diff),
        warnings=tuple(_warn(cluster, vm, guest, path)) if outdated else (),
        obstacle="; ".join(text for text, is_grave in remarks.items() if is_grave) or None,
        kept=tuple(text for text, is_grave in remarks.items() if not is_grave),
        as_running=as_running,
    )


class _File(Struct, frozen=True):
    """One node's config file, before and after its update."""

    old: str
    new: str
    kept: Mapping[Difference, Origin]
    is_untouched: bool


def _find_kept(guest: Domain, xml: str, evidence: Evidence) -> dict[Difference, Origin]:
    """Return what the file lacks of the guest, and may lack on purpose."""
    file = parse_domain(xml)
    origins = find_origins(guest, file, evidence) if file else {}
    return {each: side for each, side in origins.items() if each.lost and side is not Origin.GUEST}


def _describe_kept(files: Mapping[str, _File], vm: VM, path: str) -> Iterator[tuple[str, bool]]:
    """Yield a remark on each difference that stays, and whether it may still cost data."""
    advice = f"If it is not, run `vmferry fix {vm.id} --as-running`"
    for file in files.values():
        for each, origin in file.kept.items():
            seen = each.describe(path)
            if origin is Origin.FILE:
                yield f"{seen}. That is an edit of the file, and stays", False
            else:
                yield (
                    f"{seen}. That may be an edit of the file, and stays. {advice}",
                    each.has_state,
                )


def _update_inactive(guest: Domain, xml: str, kept: Collection[Difference]) -> str:
    """Update libvirt's definition, without what the file does not get either."""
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
