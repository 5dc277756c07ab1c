"""Where a domain is, where it could run, and where its definition has to be written. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterator, Mapping

from backends.doctor.advice import in_words
from backends.doctor.checks.guest.tpm import ATTRIBUTE
from backends.doctor.checks.storage.paths import PathInfo
from backends.doctor.checks.storage.providers import filesystem
from backends.doctor.context import CheckContext
from backends.doctor.resources import CibResources
from backends.domain.update import keep_tpm, update_definition
from backends.model.cluster import LOST, Cluster, NodeKind
from backends.model.commands import definition_commands
from backends.model.commands.definition_commands import LIBVIRT_FOLDER
from backends.model.errors import Refused, Unknown
from backends.model.findings import Code, Finding, Topic
from backends.model.impact import Start
from backends.model.plan import Command
from backends.model.text import all_of, some_of
from backends.operations.workflows.adoption.resource import Draft
from backends.operations.workflows.adoption.survey import Presence, identify
from backends.operations.workflows.fixes.shortcomings import Fitting
from backends.pacemaker.secrets import redact_xml


def find_home(cluster: Cluster, draft: Draft, found: Mapping[str, Presence]) -> str:
    """Return the node where the domain runs, or for a shut-off domain the node whose definition is
    adopted. Raises `Unknown` and `Refused`."""
    domain, wanted = draft.domain, draft.wishes.node
    running = [node for node, there in found.items() if there.is_running]
    known = {node: there.xml for node, there in found.items() if there.xml}
    if len(running) > 1:
        what = f"{domain} is running twice, on {all_of(running)}"
        raise Refused(
            what, fix="stop one of them, because two instances of a guest destroy its disk"
        )
    if not known:
        raise _explain_unknown_domain(cluster, domain)
    if len({*map(identify, known.values())}) > 1:
        what = f"{all_of(known)} have different domains with the name {domain}"
        raise Refused(what, fix="rename or undefine the ones that you do not want to adopt")
    homes = [node for node in running or known if wanted in (None, node)]
    if not homes:
        raise Refused(f"libvirt has {domain} on {all_of(running or known)}, not on {wanted}")
    if len({known[node] for node in homes}) > 1:
        raise Refused(f"{all_of(homes)} define {domain} differently", fix="choose one with --from")
    _require_known_owners(cluster, domain, running)
    return homes[0]


def _explain_unknown_domain(cluster: Cluster, domain: str) -> Unknown:
    """Return the error for a domain that no node has, naming the domains that could be adopted."""
    names: list[str] = []
    for node in cluster.nodes:
        names += [each.name for each in node.unmanaged_domains]
    others = some_of(names)
    fix = f"these run without a resource: {others}" if others else "see `virsh list --all`"
    return Unknown(f"no node has a domain {domain!r}", fix=fix)


def _require_known_owners(cluster: Cluster, domain: str, running_on: Collection[str]) -> None:
    """Raise `Refused` if the domain may already belong to a resource: a VM on the same node whose
    definition could not be read."""
    for vm in cluster.vms:
        if vm.domain is None and any(node in running_on for node in vm.nodes):
            raise Refused(f"{domain} may belong to {vm.id}, whose definition could not be read")


def list_excluded(
    cluster: Cluster, configuration: CibResources, draft: Draft, found: Collection[str]
) -> Iterator[tuple[str, str]]:
    """Yield the nodes on which the adopted VM must not run, each with the reason. `found`: the
    nodes that are up and have libvirt. Being offline is no reason, since a ban would outlast it."""
    barred = [configuration.barred.get(each.id, ()) for each in draft.peers]
    for node in cluster.nodes:
        if node.kind is NodeKind.GUEST:
            yield node.name, "it is a guest node"
        elif node.name not in found and node.state not in LOST:
            yield node.name, "libvirt is not installed there"
        elif barred and all(node.name in each for each in barred):
            yield node.name, "the other VMs may not run there either"


def list_unfit(
    fitting: Fitting, name: str, home: str, *, needs_services: bool
) -> Iterator[tuple[str, str]]:
    """Yield the nodes on which the VM could not even start, each with the reason. Raises `Refused`
    if that is not known. `needs_services`: whether it is colocated with other resources."""
    _require_answers(fitting, name)
    faults = [each for each in fitting.report.affecting(name) if _calls_for_ban(each)]
    for node in fitting.context.cluster.nodes:
        if node.name not in fitting.context.targets(name):
            continue
        for fault in faults:
            if not fault.affects_start(name, home, node.name):
                continue
            is_started_later = node.standby and needs_services and fault.node == node.name
            if is_started_later and not fault.loses_data:
                continue  # Pacemaker starts what the VM needs there when the standby ends.
            yield node.name, fault.seen
            break


def _require_answers(fitting: Fitting, name: str) -> None:
    """Raise `Refused` if the doctor could not check the VM's storage, or one of the nodes."""
    for finding in fitting.report.unchecked.affecting(name):
        is_node_silent = finding.code is Code.NO_ANSWER and finding.node in fitting.context.nodes
        if finding.doubts_storage or is_node_silent:
            raise Refused(
                f"cannot tell where the VM could run: {in_words(finding)}", fix="try again"
            )


def _calls_for_ban(finding: Finding) -> bool:
    """Return whether a doctor's finding justifies banning the VM from a node: a start there would
    go wrong, and neither time nor a fix by vmferry changes that."""
    if not finding.hinders or finding.impact.start is Start.WORKS or finding.live_only:
        return False
    if finding.passes or finding.topic is Topic.MEMORY:
        return False  # A ban would outlast it.
    return not any(fix.command for fix in finding.fixes)


def _complete_definition(there: Presence) -> str:
    """Return libvirt's inactive XML, updated to match the running guest, and with
    `persistent_state` set on its TPM."""
    return keep_tpm(update_definition(there.xml, there.live_xml))


def list_definitions(draft: Draft, found: Mapping[str, Presence]) -> Iterator[Command]:
    """Yield a `virsh define` for each node whose libvirt definition lacks a part of the running
    guest, or `persistent_state` on the TPM. Without that attribute, the agent's undefine would
    delete the TPM's state."""
    for node, there in found.items():
        if (xml := _complete_definition(there)) == there.xml:
            continue
        keeps_tpm = keep_tpm(there.xml) != there.xml
        if keeps_tpm or there.is_defined:
            if posixpath.dirname(draft.path) == LIBVIRT_FOLDER:
                what = f"updating libvirt's definition on {node} would change {draft.path}"
                raise Refused(what, fix="name a file in another directory with --definition")
            how = f"with {ATTRIBUTE} for its TPM" if keeps_tpm else "from the running guest"
            yield definition_commands.define_xml(draft.domain, node, xml, how=how)


def _require_complete(draft: Draft, xml: str, there: Presence) -> None:
    """Raise `Refused` if the existing config file lacks a part of the running guest, or would not
    keep its TPM's state."""
    lacks = there.list_lacks(xml, draft.path)
    if keep_tpm(xml) != xml:
        lacks.append(f"the TPM's <backend> lacks {ATTRIBUTE} in {draft.path}")
    if lacks:
        is_own = posixpath.dirname(draft.path) == LIBVIRT_FOLDER
        how = f"with `virsh edit {draft.domain}`" if is_own else "on every node"
        raise Refused(
            f"{draft.domain} would lose state when it restarts: {'; '.join(lacks)}",
            fix=f"correct the file {how}, or name a new file with --definition",
        )


def list_files(
    context: CheckContext, draft: Draft, found: Mapping[str, Presence], home: str
) -> tuple[Command, ...]:
    """Return the commands that write the VM's config file on the nodes that lack it. An existing
    file with other content is used only if it is of this domain, and the operator has named it.
    Raises `Refused`."""
    path, there = draft.path, found[home]
    is_trusted = draft.wishes.definition or posixpath.dirname(path) == LIBVIRT_FOLDER
    is_same = identify(there.file) == identify(there.xml)
    xml = _complete_definition(there)
    if there.file and is_trusted and is_same:
        xml = there.file
        _require_complete(draft, xml, there)
    if others := [node for node, each in found.items() if each.file not in (None, xml)]:
        keep = f"--definition {path} uses it as it is; or " if is_same and not is_trusted else ""
        raise Refused(
            f"{path} exists on {all_of(others)} with different content, and is not overwritten",
            fix=f"{keep}move it away, or name another file with --definition",
        )
    nodes = _list_nodes_to_write(context, path, found, home)
    has_secrets = redact_xml(xml) != xml
    return tuple(
        definition_commands.create_definition(path, xml, n, has_secrets=has_secrets) for n in nodes
    )


def _list_nodes_to_write(
    context: CheckContext, path: str, found: Mapping[str, Presence], home: str
) -> list[str]:
    """Return the nodes that lack the config file, and have its file system mounted. Raises
    `Refused` if the guest's own node has not mounted it."""
    nodes = [node for node, each in found.items() if each.file is None]
    mount = filesystem(context, PathInfo(path))
    if not mount:
        return nodes
    state = context.cluster.resource(mount.id)
    mounted = {node for node, _ in state.roles} if state else set()
    if home not in mounted:
        raise Refused(
            f"{path} is on {mount.id}, which {home} has not mounted", fix="use --definition"
        )
    return [node for node in nodes if node in mounted]
