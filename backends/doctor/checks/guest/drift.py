"""Whether each running guest matches its config file, and libvirt's definition.

VirtualDomain starts a guest from the file, and discards libvirt's definition. With
`save_config_on_stop`, it overwrites the file with `dumpxml --inactive` at each monitor, migration
and graceful stop, if that passes virt-xml-validate. A live migration uses neither.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from backends.doctor.check import Check
from backends.doctor.checks.guest import stored
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.evidence import history_probe, log_probe, read_evidence
from backends.doctor.probes import domain
from backends.doctor.resources import Resource
from backends.domain.comparison import Difference, compare
from backends.domain.model import Domain
from backends.domain.origins import Evidence, Origin, find_origins
from backends.model.cluster import VM
from backends.model.findings import Code, Doubt, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import HARMLESS, Impact, Start, Stop
from backends.model.replace import replace
from backends.pacemaker.xml import truth

_CHECK = "running guest"
_LIBVIRT = "libvirt's definition"
_UNKNOWN = Impact(stop=Stop.UNKNOWN)
_finding = partial(Finding, Topic.RESOURCE, _CHECK)


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from stored.further_probes(context, node)
    for name, path in list_differing(context).items():
        yield from (log_probe(name), history_probe(path))


@cached_per_context
def list_differing(context: CheckContext) -> Mapping[str, str]:
    """Return the config files that lack a part of their guests, by the name of the domain."""
    found = {}
    for vm, resource in context.vms:
        guest, file = domain(context, vm.id), stored.file_on(context, vm, vm.node or "")
        if guest and file and resource.config and any(each.lost for each in compare(guest, file)):
            found[guest.name] = resource.config
    return found


def _compare_file(context: CheckContext, vm: VM, node: str) -> Sequence[Difference]:
    """Compare the guest with a node's file. What somebody has edited out of that is not lost."""
    guest, file = domain(context, vm.id), stored.file_on(context, vm, node)
    if guest is None or file is None:
        return ()
    if (path := list_differing(context).get(guest.name)) is None:
        return compare(guest, file)
    evidence = read_evidence(context.facts, guest.name, path, vm.node or "").get(node, Evidence())
    differences = []
    for each, origin in find_origins(guest, file, evidence).items():
        # The image of a removed disk stays as it is. A TPM's state may be gone for good.
        is_intended = origin is Origin.FILE and (each.is_of_disk or not each.has_state)
        differences.append(replace(each, lost=None, has_state=False) if is_intended else each)
    return differences


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, resource in context.vms:
        if vm.node and vm.id != context.new_vm and (guest := domain(context, vm.id)) is not None:
            findings = (
                *_judge_file(context, vm, vm.node, resource),
                *_judge_definition(context, vm, vm.node, guest, resource),
                *_judge_other_nodes(context, vm, resource.config or ""),
            )
            yield from (replace(each, vm=vm.id) for each in findings)


def _saves_config(resource: Resource) -> bool:
    names = ("save_config_on_stop", "sync_config_on_stop")
    return any(truth(resource.parameters.get(name)) for name in names)


def is_saved_at_stop(resource: Resource) -> bool:
    """Return whether the agent overwrites the config file when it stops the guest."""
    return _saves_config(resource) and not truth(resource.parameters.get("force_stop"))


def _judge_file(context: CheckContext, vm: VM, node: str, resource: Resource) -> Iterator[Finding]:
    if (path := resource.config) is None:
        return
    if stored.file_on(context, vm, node) is None:
        yield from _judge_unread(context, vm, node, path)
        return
    differences = _compare_file(context, vm, node)
    is_saved = is_saved_at_stop(resource)
    for each in differences:
        if each.lost:
            why = f"its next start uses the file, so it loses {each.lost}"
            loss = _report_loss(vm, each, path, why)
            yield _expect_saving(loss) if is_saved and each.has_state else loss
    if edits := [each for each in differences if not each.lost]:
        why = (
            "the file takes effect at the next start: edit it on all nodes if that is not intended"
        )
        if _saves_config(resource):
            why = "the agent overwrites edits of the file, because of save_config_on_stop"
        drops_disk = any(each.is_of_disk and each.in_definition is None for each in edits)
        is_drift = drops_disk and path in list_differing(context).values()
        code = Code.DRIFT if is_drift else None
        yield _finding(State.WARNING, _describe(edits, path), why, impact=HARMLESS, code=code)
    if not differences:
        yield _finding(State.OK, f"the guest has the disks and devices of {path}")


def _judge_unread(context: CheckContext, vm: VM, node: str, path: str) -> Iterator[Finding]:
    """Say why a file cannot be compared. Other checks report a missing or rejected one."""
    resource = context.configuration.resources[vm.id]
    content, unknown = stored.read_file(context, path, node), f"whether the guest matches {path}"
    if content is None:
        yield _finding(State.UNKNOWN, f"{unknown}: no answer", node=node, impact=_UNKNOWN)
    elif error := stored.read_error(content):
        if error != stored.ABSENT:
            seen = f"{unknown}: {error}"
            yield _finding(State.UNKNOWN, seen, node=node, impact=_UNKNOWN, doubt=Doubt.CANNOT_ASK)
    elif stored.starts_from_file(resource) and not stored.why_rejected(context, vm, node):
        seen = f"{unknown}: only libvirt can parse it"
        yield _finding(State.UNKNOWN, seen, node=node, impact=_UNKNOWN, doubt=Doubt.CANNOT_JUDGE)


def _report_loss(vm: VM, difference: Difference, where: str, why: str) -> Finding:
    if difference.is_overlay:
        why += ". A backup may be running, whose blockcommit would fail after a move"
    loss = Impact(stop=Stop.LOSES_STATE, lost=difference.lost)
    return _finding(
        State.WRONG if difference.is_of_disk and difference.has_state else State.WARNING,
        difference.describe(where),
        why,
        fixes=(Fix((shlex.join(("vmferry", "fix", vm.id)),)),),
        impact=loss if difference.has_state else HARMLESS,
        code=Code.DRIFT,
    )


def _expect_saving(loss: Finding) -> Finding:
    why = (
        "the agent has not saved the definition yet (save_config_on_stop). If that fails, or "
        f"if its node fails first, it loses {loss.impact.lost}"
    )
    impact = Impact(start=Start.LOSES_STATE, stop=Stop.UNKNOWN, lost=loss.impact.lost)
    return replace(loss, why=why, impact=impact, doubt=Doubt.CANNOT_JUDGE)


def _judge_definition(
    context: CheckContext, vm: VM, node: str, guest: Domain, resource: Resource
) -> Iterator[Finding]:
    is_used = resource.config is None or _saves_config(resource)
    if (definition := stored.definition_on(context, vm, node)) is None:
        if is_used and stored.is_defined(context, guest.name, node):
            seen = f"whether the guest matches {_LIBVIRT}: no answer"
            yield _finding(State.UNKNOWN, seen, node=node, impact=_UNKNOWN)
        return
    file, where = stored.file_on(context, vm, node), f"{_LIBVIRT} on {node}"
    reported = {each.describe("") for each in compare(guest, file)} if file and not is_used else ()
    differences = [each for each in compare(guest, definition) if each.describe("") not in reported]
    for each in (each for each in differences if each.lost):
        if is_used:
            how = "the agent copies that to the file" if resource.config else "it starts from that"
            yield _report_loss(vm, each, where, f"{how}, so it loses {each.lost}")
        else:
            why = f"Pacemaker uses the file, but `virsh start` would lose {each.lost}"
            yield replace(_report_loss(vm, each, where, why), state=State.WARNING, impact=HARMLESS)
    if edits := [each for each in differences if not each.lost]:
        why = f"Pacemaker starts it from {resource.config}, so `virsh edit` has no effect"
        why = "that takes effect at its next start" if is_used else why
        yield _finding(State.WARNING, _describe(edits, where), why, impact=HARMLESS)


def list_outdated(context: CheckContext, vm: VM) -> set[str]:
    """Return the nodes whose file lacks a part of the running guest."""
    nodes = context.hosts(vm.id)
    return {node for node in nodes if any(each.lost for each in _compare_file(context, vm, node))}


def _list_further_losses(context: CheckContext, vm: VM) -> Iterator[tuple[str, Difference]]:
    """Yield what the files of other nodes would lose, beyond what the file on the guest's does."""
    guest, own = domain(context, vm.id), stored.file_on(context, vm, vm.node or "")
    for node in context.targets(vm.id):
        if guest and (file := stored.file_on(context, vm, node)) and file is not own:
            known = {None, *(each.lost for each in (compare(guest, own) if own else ()))}
            yield from ((node, each) for each in compare(guest, file) if each.lost not in known)


def _judge_other_nodes(context: CheckContext, vm: VM, path: str) -> Iterator[Finding]:
    for node, each in _list_further_losses(context, vm):
        finding = _report_loss(vm, each, path, f"a start on that node loses {each.lost}")
        if each.has_state:
            is_replaced = each.is_of_disk and each.in_definition is not None
            start = Start.WRONG_DATA if is_replaced else Start.LOSES_STATE
            finding = replace(
                finding, state=State.WRONG, impact=Impact(start=start, lost=each.lost)
            )
        yield replace(finding, node=node, paths=(MigrationPath(target=node),), file=path)


def _describe(differences: Sequence[Difference], where: str) -> str:
    return "; ".join(each.describe(where) for each in differences)


CHECK = Check(Topic.RESOURCE, _CHECK, judge, stored.probes, further_probes, unanswered=_UNKNOWN)
