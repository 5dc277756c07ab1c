"""Whether a running guest could be started again from its config file.

Other checks judge what the guest uses now. An edit of the file shows only at the next start, when
the guest has already been stopped.
"""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import partial

from msgspec import Struct

from backends.doctor.check import Check
from backends.doctor.checks.guest import amd_features, stored
from backends.doctor.context import CheckContext
from backends.doctor.inventory import starts_resources
from backends.doctor.probes import domain
from backends.doctor.resources import Resource
from backends.domain.model import Domain
from backends.model.cluster import VM
from backends.model.findings import Finding, MigrationPath, Probe, State, Topic
from backends.model.impact import Impact, Start
from backends.model.text import all_of

_CHECK = "running guest"
_LACKS = "lacks for a start"
_LIST_LACKS = r"""
ask() { virsh -q -c qemu:///system "$@" 2>&1; }
says() { answer=$(cat); case $answer in *"access denied"*) return 1 ;; esac
  printf '%s\n' "$answer" | grep -qE "$1"; }
lacks() {
  case $1 in
    file) ! stat -L -c %F -- "$2" >/dev/null 2>&1 &&
      case $(ls -dL -- "$2" 2>&1) in *"No such file"*) return ;; esac ;;
    link) [ -e "/sys/class/net/$2" ] || ip link show dev "$2" >/dev/null 2>&1 || return 0 ;;
    network) ask net-info --network "$2" |
      says '^Active: +no|failed to get network|Network not found' && return ;;
    volume) ask vol-path --pool "${2%%/*}" --vol "${2#*/}" |
      says 'failed to get (pool|vol)|Storage (pool|volume) not found|is not active' && return ;;
    machine) ask domcapabilities --machine "${2%% *}" --emulatorbin "${2#* }" |
      grep '^error: ' | grep -wF -- "${2%% *}" | grep -qF -- "${2#* }" && return ;;
  esac
  return 1
}
for need; do
  if lacks "${need%% *}" "${need#* }"; then printf '%s\n' "$need"; fi
done
"""
"""Prints only what is seen to be missing, not what this login may not see. virsh's own
lines are in English, but the daemon's are in the node's language. So an unsupported machine type is
recognized by an error that names both the type and the emulator."""


class _Need(Struct, frozen=True):
    """Something that a node has to provide. `word` is for the probe, `label` for the user."""

    word: str
    label: str


def _list_needs(definition: Domain, resource: Resource) -> Iterator[_Need]:
    disks = [each for each in definition.disks if not each.optional]
    if resource.parameters.get("backingfile"):
        disks = []  # The agent creates the image.
    images = [each.path for each in disks]
    for path in (*images, *definition.boot_files, definition.machine.emulator):
        if path and path.startswith("/"):
            yield _Need(f"file {path}", path)
    for link in definition.links:
        yield _Need(f"link {link}", f"the bridge or link {link}")
    if starts_resources(resource):
        return  # The agent starts networks, and starts or refreshes pools.
    for network in definition.networks:
        yield _Need(f"network {network}", f"the active network {network}")
    for disk in disks:
        if disk.volume:
            yield _Need(f"volume {disk.source}", f"the volume {disk.source}")


def _select_needs(context: CheckContext, vm: VM, node: str, *, only_new: bool) -> list[_Need]:
    """Return what the file on a node needs. `only_new`: without what the guest uses already."""
    guest, file = domain(context, vm.id), stored.file_on(context, vm, node)
    if file is None:
        return []
    resource = context.configuration.resources[vm.id]
    needs = list(_list_needs(file, resource))
    if only_new:
        used = set(_list_needs(guest or file, resource))
        return [each for each in needs if each not in used]
    machine = file.machine
    if machine.type and machine.emulator:
        word = f"machine {machine.type} {machine.emulator}"
        needs.append(_Need(word, f"the machine type {machine.type}"))
    return needs


def lack_probes(context: CheckContext, node: str, *, only_new: bool = False) -> Iterator[Probe]:
    words: set[str] = set()
    for vm, _ in context.vms:
        if vm.node == node or not only_new:
            words.update(each.word for each in _select_needs(context, vm, node, only_new=only_new))
    if words:
        yield Probe(_LACKS, f"set -- {shlex.join(sorted(words))}{_LIST_LACKS}")


def list_lacks(context: CheckContext, vm: VM, node: str, *, only_new: bool = False) -> list[str]:
    """Describe what the VM's file names, and the node is seen to lack."""
    if not (lacking := context.output(node, _LACKS).lines):
        return []
    path = context.configuration.resources[vm.id].config
    needs = _select_needs(context, vm, node, only_new=only_new)
    return [
        f"{path} needs {each.label}, which {node} does not have"
        for each in dict.fromkeys(needs)
        if each.word in lacking
    ]


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, _ in context.vms:
        if vm.node is None or vm.id == context.new_vm:
            continue
        faults: dict[str, list[str]] = defaultdict(list)
        for node in context.hosts(vm.id):
            if rejection := stored.why_rejected(context, vm, node):
                faults[rejection].append(node)
            elif refusal := amd_features.why_start_fails(context, vm, node):
                faults[refusal].append(node)
        for seen, nodes in faults.items():
            yield _report(vm, f"on {all_of(nodes)}, {seen}", nodes)
        for lack in list_lacks(context, vm, vm.node, only_new=True):
            yield _report(vm, lack, context.nodes)


def _report(vm: VM, seen: str, targets: Sequence[str]) -> Finding:
    return Finding(
        Topic.RESOURCE,
        _CHECK,
        State.WRONG,
        seen,
        "the guest runs on, but cannot be started from that file: correct it on all nodes",
        vm=vm.id,
        paths=tuple(MigrationPath(target=each) for each in targets),
        impact=Impact(start=Start.FAILS),
    )


CHECK = Check(
    Topic.RESOURCE,
    _CHECK,
    judge,
    further_probes=partial(lack_probes, only_new=True),
    unanswered=Impact(start=Start.UNKNOWN),
)
