"""What ties a domain's XML to its host: addresses, fixed ports, paths, CPUs and NUMA nodes.

The target starts a QEMU from the same XML, and fails if it cannot have all of these.
"""

from __future__ import annotations

import ipaddress
import re
import shlex
from collections.abc import Iterable, Iterator
from functools import partial

from backends.doctor import proof
from backends.doctor.check import Check, Recheck
from backends.doctor.checks.network.listener import SOCKETS, listening
from backends.doctor.checks.resource.fixes import edit_definition
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import (
    MIGRATABLE,
    capabilities,
    domain,
    domains,
    migratable_domain,
    migratable_probe,
    unanswered,
)
from backends.doctor.resources import Resource
from backends.domain.model import Bindings, Socket
from backends.model.cluster import VM
from backends.model.findings import (
    Code,
    Doubt,
    Finding,
    Fix,
    MigrationPath,
    Probe,
    State,
    Topic,
)
from backends.model.impact import CANNOT_RUN, RUN_UNKNOWN
from backends.model.replace import replace
from backends.pacemaker.xml import number

_CHECK, _PORTS = "bound to its host", "fixed port"
ADDRESSES = Probe(
    "host addresses",
    "ip -o addr || exit\ngrep -qsx 1 /proc/sys/net/ipv4/ip_nonlocal_bind && echo nonlocal; true",
)
PATHS = "host paths"
_ANY = frozenset({"", "0.0.0.0", "::", "*"})


@cached_per_context
def _bound(context: CheckContext) -> list[tuple[VM, Resource, Bindings]]:
    return [
        (vm, resource, bindings)
        for vm, resource in context.vms
        if (guest := domain(context, vm.id)) is not None
        if (bindings := guest.bindings) != Bindings()
    ]


def _own_address(socket: Socket) -> str | None:
    """Its address in the usual form, unless every host has it."""
    try:
        address = ipaddress.ip_address(socket.address)
    except ValueError:
        return None
    return None if address.is_loopback or address.is_unspecified else str(address)


def port_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    if any(socket.port for _, _, each in _bound(context) for socket in each.sockets):
        yield SOCKETS


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from _probes(context)
    guests = [
        domains(context)[vm.id]
        for vm, _, bindings in _bound(context)
        if vm.node == node and any(map(_own_address, bindings.sockets))
    ]
    if guests:
        yield migratable_probe(guests)


@cached_per_context
def _probes(context: CheckContext) -> list[Probe]:
    bindings = [each for _, _, each in _bound(context)]
    probes = [ADDRESSES] if any(_own_address(s) for each in bindings for s in each.sockets) else []
    if paths := sorted({path for each in bindings for path, _ in each.paths}):
        test = 'stat -L -c %F -- "$f" >/dev/null 2>&1 && printf \'%s\\n\' "$f"'
        probes.append(Probe(PATHS, f"for f in {shlex.join(paths)}; do {test}; done; true"))
    return probes


def judge(context: CheckContext) -> Iterator[Finding]:
    yield from judge_ports(context)
    for vm, resource, bindings in _bound(context):
        home, addresses = vm.node or "", _list_addresses(context, vm, bindings)
        for address in _list_foreign(context, addresses, home):
            seen = _describe_foreign(addresses[address], address)
            yield proof.report_removal(Topic.DEVICES, _CHECK, seen, vm.id, home)
        for target in filter(context.answered, context.targets(vm.id)):
            for finding in (
                *_of_addresses(context, vm, target, bindings),
                *_of_paths(context, home, target, bindings),
                *_of_pins(context, home, target, bindings),
            ):
                yield _of_move(finding, vm, resource, target)


def judge_ports(context: CheckContext) -> Iterator[Finding]:
    """While a VM migrates, it holds its ports on both nodes."""
    cluster = context.sampled or context.cluster
    for vm, resource, bindings in _bound(context):
        fixed = [each for each in bindings.sockets if each.port and not cluster.migration(vm.id)]
        for target in filter(context.answered, context.targets(vm.id)) if fixed else ():
            if target not in vm.nodes:
                for finding in _of_ports(context, target, fixed):
                    yield _of_move(finding, vm, resource, target)


def _of_move(finding: Finding, vm: VM, resource: Resource, target: str) -> Finding:
    fixes = tuple(edit_definition(resource, fix.lines[0]) for fix in finding.fixes)
    paths = (MigrationPath(target=target),)
    finding = replace(finding, node=target, vm=vm.id, fixes=fixes, paths=paths)
    options = resource.parameters.get("migrate_options", "").split()
    if finding.hinders and any(option.partition("=")[0] == "--xml" for option in options):
        why = "migrate_options give the target another XML, which may change that"
        return replace(
            finding, state=State.UNKNOWN, impact=RUN_UNKNOWN, why=why, doubt=Doubt.CANNOT_JUDGE
        )
    return finding


def _wrong(check: str, code: Code, seen: str, fix: str) -> Finding:
    why = "QEMU cannot start there: a live migration fails at once"
    finding = Finding(Topic.DEVICES, check, State.WRONG, seen, why, impact=CANNOT_RUN)
    return replace(finding, code=code, fixes=(Fix((fix,)),))


def _of_ports(context: CheckContext, target: str, sockets: list[Socket]) -> Iterator[Finding]:
    output = context.output(target, SOCKETS.name)
    if not output.ok:
        yield unanswered(Topic.DEVICES, _PORTS, target, "which ports are free", output, RUN_UNKNOWN)
        return
    taken = listening(output.lines)
    for each in sockets:
        others = {address.strip("[]") for address in taken.get(each.port or 0, ())}
        own = "127.0.0.1" if each.address == "localhost" else each.address
        if others and (own in _ANY or own in others or others & _ANY):
            seen = f"its {each.device} has the fixed port {each.port}, which is in use there"
            fix = "a port that no other VM has, or autoport='yes' for a console"
            yield _wrong(_PORTS, Code.PORT_TAKEN, seen, fix)


def _list_addresses(context: CheckContext, vm: VM, bindings: Bindings) -> dict[str, str]:
    """Return the device for each address in the migratable XML. The live XML also has those from
    qemu.conf, for which the target takes its own."""
    sent = migratable_domain(context, vm)
    sockets = (sent.bindings if sent else bindings).sockets
    return {address: each.device for each in sockets if (address := _own_address(each))}


def _list_foreign(context: CheckContext, addresses: Iterable[str], node: str) -> list[str]:
    """Return the addresses on which the node is seen to be unable to listen."""
    output = context.output(node, ADDRESSES.name)
    own = re.findall(r"\binet6? ([0-9a-f.:]+)", output.stdout)
    foreign = [address for address in addresses if output.ok and address not in own]
    return [each for each in foreign if "nonlocal" not in output.lines or "." not in each]


def _of_addresses(
    context: CheckContext, vm: VM, target: str, bindings: Bindings
) -> Iterator[Finding]:
    wanted, there = _list_addresses(context, vm, bindings), context.output(target, ADDRESSES.name)
    if wanted and not there.ok:
        yield unanswered(Topic.DEVICES, _CHECK, target, "its addresses", there, RUN_UNKNOWN)
        return
    for address in proof.find_lacks(vm.node or "", target, partial(_list_foreign, context, wanted)):
        device = wanted[address]
        if migratable_domain(context, vm) is None:
            what = f"whether its {device} keeps the address {address}"
            output = context.output(vm.node or "", MIGRATABLE)
            yield unanswered(Topic.DEVICES, _CHECK, target, what, output, RUN_UNKNOWN)
        else:
            seen = _describe_foreign(device, address)
            fix = "listen on 127.0.0.1 (no remote access), or on a <listen type='network'/>"
            yield _wrong(_CHECK, Code.ADDRESS_MISSING, seen, fix)


def _describe_foreign(device: str, address: str) -> str:
    return f"its {device} listens on {address}, which is no address of that node"


def _of_paths(
    context: CheckContext, home: str, target: str, bindings: Bindings
) -> Iterator[Finding]:
    here, there = (context.output(node, PATHS) for node in (home, target))
    if bindings.paths and (silent := [each for each in (here, there) if not each.ok]):
        yield unanswered(
            Topic.DEVICES, _CHECK, target, "the paths of its devices", silent[0], RUN_UNKNOWN
        )
        return

    def list_missing(node: str) -> list[tuple[str, str]]:
        found = context.output(node, PATHS).lines
        return [(path, device) for path, device in bindings.paths if path not in found]

    for path, device in proof.find_lacks(home, target, list_missing):
        seen = f"its {device} needs {path}, which is not there"
        missing = _wrong(_CHECK, Code.DEVICE_MISSING, seen, "a path that every node has")
        yield replace(missing, file=path)


def _of_pins(
    context: CheckContext, home: str, target: str, bindings: Bindings
) -> Iterator[Finding]:
    for pinned, where, what, tag in (
        (bindings.cpus, "cell/cpus/cpu", "CPU", "cputune"),
        (bindings.cells, "cell", "NUMA node", "numatune"),
    ):
        if lacking := proof.find_lacks(home, target, partial(_list_absent, context, pinned, where)):
            seen = f"it is pinned to {what} {min(lacking)}, which that node does not have"
            yield _wrong(_CHECK, Code.DEVICE_MISSING, seen, f"a <{tag}> that fits every node")


def _list_absent(
    context: CheckContext, pinned: frozenset[int], where: str, node: str
) -> frozenset[int]:
    """Return the CPUs or NUMA nodes that the node's topology does not list."""
    host = capabilities(context).get(node)
    listed = host.iterfind(f"host/topology/cells/{where}") if pinned and host is not None else ()
    there = {number(each.get("id")) for each in listed}
    return pinned - there if there else frozenset()


CHECK = Check(
    Topic.DEVICES,
    _CHECK,
    judge,
    port_probes,
    further_probes,
    before_move=Recheck((_PORTS,), judge_ports, further_probes=port_probes),
)
