"""The file with a domain's XML must exist on every node, with the same content.

The agent starts the VM from it. A file that is missing on the target can lose the VM or start it
twice (resource-agents#1231): the agent reads it there in migrate_from, when the guest has already
arrived.
"""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import product
from pathlib import PurePosixPath

from backends.doctor.check import Check, Recheck
from backends.doctor.checks.guest import drift, stored
from backends.doctor.checks.storage import providers
from backends.doctor.checks.storage.disks import managed_mounts
from backends.doctor.checks.storage.filesystem_types import SHARED
from backends.doctor.checks.storage.fixes import probe_again
from backends.doctor.checks.storage.paths import Mount, PathInfo
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import unanswered
from backends.model.cluster import VM
from backends.model.findings import Code, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import RUN_UNKNOWN, Effect, Impact, Start
from backends.model.replace import replace

_CHECK = "config file"
_NAME_LINES = "name lines"
MOUNTS = Probe.of("mounts", "findmnt", "-ln", "-o", "FSTYPE,TARGET", is_quick=True)
_COMMENT = re.compile(r":\s*<!--.*-->\s*$")
_NAME_ALONE = re.compile(r"\s*<name>[^<]*</name>\s*")


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from _probes(context)


@cached_per_context
def _probes(context: CheckContext) -> tuple[Probe, ...]:
    """Built once, because every node gets the same probe."""
    files = stored.list_paths(context)
    names = Probe.of(_NAME_LINES, "grep", "-asH", "-m1", "<name>", "--", *files)
    return (*stored.checksum_probes(context), names) if files else ()


def further_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    """Ask for the mounts only if the nodes disagree about a file."""
    if _have_different_files(context):
        yield MOUNTS


@cached_per_context
def _have_different_files(context: CheckContext) -> bool:
    nodes = [node for node in context.nodes if context.output(node, stored.CHECKSUMS).ok]
    known = [stored.checksums(context, node) for node in nodes]
    return any(each != known[0] for each in known)


def why_nameless(context: CheckContext, vm: VM, node: str) -> str | None:
    """Return why the agent cannot read the domain's name: it uses grep and sed, and no parser."""
    resource = context.configuration.resources[vm.id]
    crowded = context.parse_once(_find_crowded, context.output(node, _NAME_LINES).stdout)
    if resource.agent == "ocf:heartbeat:VirtualDomain" and resource.config in crowded:
        return f"<name> has no line of its own in {resource.config}"
    return None


def _judge_name_lines(context: CheckContext) -> Iterator[Finding]:
    for node, (vm, resource) in product(context.nodes, context.vms):
        if seen := why_nameless(context, vm, node):
            file = resource.config or ""
            yield Finding(
                Topic.RESOURCE,
                _CHECK,
                State.WRONG,
                seen,
                "the agent cannot read the name, and neither starts nor finds the guest",
                node,
                vm.id,
                (Fix((shlex.join(("xmllint", "--format", "--output", file, file)),)),),
                file=file,
                impact=Impact(Effect.ARRIVING_FAILS, Start.FAILS),
            )


def _find_crowded(text: str) -> list[str]:
    matches = (line.partition(":") for line in text.splitlines() if not _COMMENT.search(line))
    return [file for file, _, line in matches if not _NAME_ALONE.fullmatch(line)]


def judge(context: CheckContext) -> Iterator[Finding]:
    yield from _judge_name_lines(context)
    nodes = [node for node in context.nodes if context.answered(node)]
    known: dict[str, Mapping[str, str]] = {}
    for node in nodes if stored.list_paths(context) else ():
        output = context.output(node, stored.CHECKSUMS)
        if output.ok:
            known[node] = stored.checksums(context, node)
        else:
            yield unanswered(
                Topic.RESOURCE, _CHECK, node, "the VMs' config files", output, RUN_UNKNOWN
            )
    for vm, resource in context.vms:
        file = resource.config
        if file is None or not known:
            continue
        hosts = [node for node in context.hosts(vm.id) if node in known]
        here = {node: known[node].get(file) for node in hosts}
        if not here:
            continue
        different = set(here.values())
        if len(different) == 1 and None not in different:
            seen = f"{file} is the same on {', '.join(here)}"
            yield Finding(Topic.RESOURCE, _CHECK, State.OK, seen, vm=vm.id)
            continue
        # A file that lacks a part of the guest is never the one to copy, and is reported as drift.
        outdated = drift.list_outdated(context, vm)
        here = {node: checksum for node, checksum in here.items() if node not in outdated}
        reference = _reference(here, vm.node)
        for node, checksum in here.items():
            if checksum is None or checksum != reference:
                source = _from(here, reference)
                finding = _bad(vm.id, node, file, checksum is None, source)
                if source is not None:
                    finding = _with_lost_share(context, finding, file, node, source)
                if node != vm.node and _is_on_failover(context, file):
                    # Pacemaker mounts it before a start. A copy would land below the mount point.
                    impact = Impact(finding.effect or Effect.RISKY)
                    finding = replace(finding, impact=impact, fixes=())
                yield finding


def _with_lost_share(
    context: CheckContext, finding: Finding, file: str, node: str, source: str
) -> Finding:
    """Name the share if `node` has not mounted it. A copy would land below the mount point."""
    theirs, own = _find_mount(context, source, file), _find_mount(context, node, file)
    if theirs is None or theirs.fstype not in SHARED:
        return finding
    if not context.output(node, MOUNTS.name).ok or (own and own.fstype in SHARED):
        return finding
    if (resource := managed_mounts(context).get(theirs.target)) is not None:
        lines = probe_again(resource, node)
    else:
        hint = f"# this needs an entry in /etc/fstab that mounts it as on {source}"
        lines = (hint, shlex.join(("mount", theirs.target)))
    seen = f"{finding.seen}, because {theirs.target} ({theirs.fstype}) is not mounted"
    return replace(finding, seen=seen, fixes=(Fix(lines),))


def _find_mount(context: CheckContext, node: str, file: str) -> Mount | None:
    """Return the mount that the path is on. A later one hides an earlier one."""
    found = None
    for line in context.output(node, MOUNTS.name).lines:
        fstype, _, target = line.partition(" ")
        mount = Mount("", fstype, target.strip())
        is_above = PurePosixPath(file).is_relative_to(mount.target)
        if is_above and (found is None or len(mount.target) >= len(found.target)):
            found = mount
    return found


def _is_on_failover(context: CheckContext, file: str) -> bool:
    """Whether it is on a file system that Pacemaker mounts on one node at a time."""
    mount = providers.filesystem(context, PathInfo(file))
    return mount is not None and mount.on_one_node


def _reference(here: dict[str, str | None], home: str | None) -> str | None:
    """The checksum on most nodes; in a tie, the one on the VM's own node."""
    counted = Counter(checksum for checksum in here.values() if checksum is not None)
    best = counted.most_common(2)
    if len(best) == 2 and best[0][1] == best[1][1] and home is not None and here.get(home):
        return here[home]
    return best[0][0] if best else None


def _from(here: dict[str, str | None], reference: str | None) -> str | None:
    return next(
        (node for node, checksum in here.items() if reference and checksum == reference), None
    )


def _bad(vm: str, node: str, file: str, missing: bool, source: str | None) -> Finding:
    quoted = shlex.quote(file)
    copy = (Fix((f"scp -p {quoted} {node}:{quoted}",), node=source),) if source else ()
    if missing:
        return Finding(
            Topic.RESOURCE,
            _CHECK,
            State.WRONG,
            f"{file} is missing",
            "the VM can neither be migrated there nor started there, and an attempt to migrate "
            "it may stop its guest",
            node,
            vm,
            copy,
            impact=Impact(Effect.ARRIVING_FAILS, Start.FAILS),
            code=Code.CONFIG_MISSING,
            file=file,
        )
    return Finding(
        Topic.RESOURCE,
        _CHECK,
        State.WRONG,
        f"{file} differs from the other nodes'",
        "after its next start there, the VM is a different machine than before. The copy "
        "overwrites that file, so first see which of the two is right",
        node,
        vm,
        (Fix((f"diff {quoted} <(ssh {source} cat {quoted})",)), *copy) if source else (),
        paths=(MigrationPath(target=node),),
        impact=Impact(start=Start.UNKNOWN_DATA),
        file=file,
    )


CHECK = Check(
    Topic.RESOURCE,
    _CHECK,
    judge,
    probes,
    further_probes,
    before_move=Recheck((_CHECK,), judge, probes, further_probes),
)
