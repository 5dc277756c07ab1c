"""How libvirt brings a defined guest back without Pacemaker: libvirt-guests, and a managed save.

With `ON_BOOT=start`, libvirt-guests starts the guests that ran when the node shut down, whatever
their autostart says. That is upstream's default, but not Debian's. VirtualDomain ignores a managed
save, and leaves its image for the next `virsh start`.

Source: libvirt-guests.sh of libvirt 9.0 and 11.3.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from backends.doctor.check import Check
from backends.doctor.checks.guest import tpm
from backends.doctor.checks.guest.definitions import DEFINED, parse_defined
from backends.doctor.context import CheckContext
from backends.doctor.probes import domain, name_of_domain, unanswered
from backends.model.cluster import VM
from backends.model.commands.guest_commands import VIRSH
from backends.model.findings import Code, Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import AT_RISK, HARMLESS, Impact, Start, Stop
from backends.model.loss import Loss, LossKind
from backends.model.replace import replace

SERVICE = Probe(
    "libvirt-guests",
    "systemctl is-enabled libvirt-guests.service\n"
    "grep -hs ON_BOOT= /usr/libexec/libvirt-guests.sh /usr/lib*/libvirt/libvirt-guests.sh"
    " /etc/sysconfig/libvirt-guests /etc/default/libvirt-guests\n"
    "true",
)
"""Prints the state of the unit, the script's default, and then the site's setting."""
SAVED = Probe(
    "managed save",
    "virsh -q -c qemu:///system list --all --with-managed-save --name && exit\n"
    '[ "$(id -u)" = 0 ] || exit\n'
    "for image in /var/lib/libvirt/qemu/save/*.save; do\n"
    '  [ ! -e "$image" ] || basename "$image" .save\n'
    "done",
)
"""Prints the names of the domains. If libvirt does not answer, root can see their images."""
_ON_BOOT = re.compile(r"""^\s*(?:export\s+)?ON_BOOT=["']?(\w*)""", re.MULTILINE)


def probes(_context: CheckContext, _node: str) -> Iterator[Probe]:
    yield DEFINED


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    if _find_defined(context, node):
        yield from (SERVICE, SAVED)


def _find_defined(context: CheckContext, node: str) -> dict[str, VM]:
    """Return the VMs that the node has defined, or that `adopt` will define there, by domain."""
    names = context.parse_once(parse_defined, context.output(node, DEFINED.name).stdout).uuids
    return {
        name: vm
        for vm, _ in (context.vms if names or context.new_vm else ())
        if (name := name_of_domain(context, vm)) in names
        or ((vm.id, vm.node) == (context.new_vm, node) and tpm.is_volatile(domain(context, vm.id)))
    }


def starts_guests(text: str) -> bool:
    """Return whether libvirt-guests may start guests at boot, given the output of `SERVICE`."""
    is_off = text.startswith(("disabled", "masked", "not-found"))
    return not is_off and _ON_BOOT.findall(text)[-1:] == ["start"]


def judge(context: CheckContext) -> Iterator[Finding]:
    for node in context.nodes:
        vms = {
            name: vm
            for name, vm in _find_defined(context, node).items()
            if node in context.hosts(vm.id)
        }
        if not vms:
            continue
        ids = tuple(vm.id for vm in vms.values())
        for probe in (SERVICE, SAVED):
            if not (output := context.output(node, probe.name)).ok:
                doubt = unanswered(Topic.RESOURCE, probe.name, node, probe.name, output, HARMLESS)
                yield replace(doubt, concerns=ids, code=Code.RESUMPTION)
        if starts_guests(context.output(node, SERVICE.name).stdout):
            yield _report_service(node, ids)
        for name in map(str.strip, context.output(node, SAVED.name).lines):
            if name in vms:
                yield _report_save(context, node, name, vms[name])


def _report_service(node: str, vms: tuple[str, ...]) -> Finding:
    return Finding(
        Topic.RESOURCE,
        SERVICE.name,
        State.WARNING,
        "libvirt-guests starts guests again when the node boots (ON_BOOT=start)",
        "Pacemaker may have started them elsewhere by then, so they would run twice on one disk. "
        "Without the service, nothing shuts down guests that run outside Pacemaker",
        node,
        # Without --now: stopping the unit would save or shut down all guests.
        fixes=(Fix(("systemctl disable libvirt-guests.service",)),),
        concerns=vms,
        impact=AT_RISK,
        code=Code.RESUMPTION,
    )


def _report_save(context: CheckContext, node: str, name: str, vm: VM) -> Finding:
    finding = Finding(
        Topic.RESOURCE,
        SAVED.name,
        State.WARNING,
        f"libvirt has a managed save of {name}",
        "Pacemaker boots the guest without it, and a later `virsh start` would resume that old "
        "memory on changed disks. Removing it loses the work that was unsaved in the guest",
        node,
        vm.id,
        (Fix((shlex.join((*VIRSH, "managedsave-remove", name)),)),),
        impact=AT_RISK,
        code=Code.RESUMPTION,
    )
    if (guest := domain(context, vm.id)) and guest.is_running:
        return finding
    impact = replace(AT_RISK, start=Start.LOSES_STATE, lost=Loss(LossKind.SAVED_MEMORY))
    anywhere = tuple(MigrationPath(target=each) for each in context.hosts(vm.id))
    return replace(finding, impact=impact, paths=anywhere)


CHECK = Check(
    Topic.RESOURCE,
    SAVED.name,
    judge,
    probes,
    further_probes,
    on_every_node=(SERVICE.name,),
    code=Code.RESUMPTION,
    unanswered=Impact(stop=Stop.UNKNOWN),
)
