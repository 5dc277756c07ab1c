"""What libvirt itself stores about the VMs: conflicting definitions, and autostart.

VirtualDomain needs no definition in libvirt. A VM cannot migrate to a node where libvirt has
defined its name with another UUID, or its UUID with another name ("domain … is already defined with
uuid …", virdomainobjlist.c).
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from msgspec import Struct

from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.doctor.probes import QUIET_VIRSH, domain, unanswered
from backends.model.cluster import VM
from backends.model.findings import Finding, Fix, MigrationPath, Probe, State, Topic
from backends.model.impact import RUN_UNKNOWN, UNPROTECTED, Effect, Impact, Start
from backends.model.replace import replace

DEFINED = Probe.of_each(
    "defined domains",
    (
        (*QUIET_VIRSH, "list", "--all", "--persistent", "--uuid", "--name"),
        ("echo", "#autostart"),
        (*QUIET_VIRSH, "list", "--all", "--autostart", "--name"),
    ),
)
_CHECK = "definition"
_LINE = re.compile(r"([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}) +(.*?) *")


class PersistentDomains(Struct, frozen=True):
    """What libvirt has defined on a node. `uuids` are by name, `names` by UUID."""

    uuids: dict[str, str]
    names: dict[str, str]
    autostart: frozenset[str]

    def concerns(self, name: str, uuid: str | None) -> bool:
        """Whether libvirt has defined this name or this UUID, or starts the name at boot."""
        return name in self.uuids or uuid in self.names or name in self.autostart


def probes(_case: CheckContext, _node: str) -> Iterator[Probe]:
    yield DEFINED


def parse_defined(text: str) -> PersistentDomains:
    listed, _, started = text.partition("#autostart\n")
    found = filter(None, map(_LINE.fullmatch, listed.splitlines()))
    uuids = {line[2]: line[1] for line in found}
    begun = frozenset(filter(None, (line.rstrip() for line in started.splitlines())))
    return PersistentDomains(uuids, {uuid: name for name, uuid in uuids.items()}, begun)


def judge(context: CheckContext) -> Iterator[Finding]:
    if not context.vms:
        return
    known = [(vm, *_known_as(context, vm)) for vm, _ in context.vms]
    for node in filter(context.answered, context.nodes):
        output = context.output(node, DEFINED.name)
        if not output.ok:
            yield unanswered(
                Topic.RESOURCE, _CHECK, node, "what libvirt itself has defined", output, RUN_UNKNOWN
            )
            continue
        defined = parse_defined(output.stdout)
        if context.new_vm is not None:  # adoption turns its autostart off
            defined = replace(defined, autostart=frozenset())
        good = True
        for vm, name, uuid in known:
            if not defined.concerns(name, uuid):
                continue
            for finding in _judge_vm(vm, name, uuid, node, defined):
                good = False
                yield finding
        if good:
            seen = "libvirt itself defines no domain that conflicts with a VM"
            yield Finding(Topic.RESOURCE, _CHECK, State.OK, seen, node=node)


def _known_as(context: CheckContext, vm: VM) -> tuple[str, str | None]:
    """The name of the VM's domain, and its UUID if the VM is running."""
    guest = domain(context, vm.id)
    return (vm.domain or "", None) if guest is None else (guest.name, guest.uuid)


def _judge_vm(
    vm: VM, name: str, uuid: str | None, node: str, defined: PersistentDomains
) -> Iterator[Finding]:
    if name in defined.autostart:
        words = ("virsh", "-c", "qemu:///system", "autostart", "--disable", name)
        yield Finding(
            Topic.RESOURCE,
            _CHECK,
            State.WRONG,
            f"libvirt itself starts {name} when the node boots",
            f"{vm.id} may then run twice, on one disk: only Pacemaker may start it",
            node,
            vm.id,
            (Fix((shlex.join(words),)),),
            impact=UNPROTECTED,
        )
    if uuid is None or node == vm.node:
        return
    for other in dict.fromkeys((name, defined.names.get(uuid, name))):
        its_uuid = defined.uuids.get(other)
        if its_uuid is not None and (other == name) != (its_uuid == uuid):
            # Without the option, libvirt refuses to undefine a domain that has UEFI variables.
            undefine = ("virsh", "-c", "qemu:///system", "undefine", other, "--keep-nvram")
            yield Finding(
                Topic.RESOURCE,
                _CHECK,
                State.WRONG,
                f"libvirt has a domain {other} of its own there, with UUID {its_uuid}",
                f"it is not the same as {vm.id}, and libvirt refuses the migration. To undefine it "
                "deletes its XML and its TPM: first make sure that nobody needs it",
                node,
                vm.id,
                (Fix((shlex.join(undefine),)),),
                impact=Impact(Effect.SENDING_FAILS, Start.UNKNOWN),
                paths=(MigrationPath(target=node),),
            )


CHECK = Check(Topic.RESOURCE, _CHECK, judge, probes)
