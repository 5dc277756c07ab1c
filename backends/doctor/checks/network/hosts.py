"""Whether all nodes resolve each other's names and their own, and differ in their host UUIDs.

The target reports its own host name to the source, which sends the RAM there, unless a suffix or a
`migrateuri` says otherwise (`qemuMigrationDstPrepareDirect` of libvirt 9). libvirt refuses to
migrate to a host with the UUID of the source. The clocks are compared as well.
"""

from __future__ import annotations

import ipaddress
import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache

from backends.analysis.clocks import CLOCK, ClockOffset, clock_offset
from backends.doctor.check import Check
from backends.doctor.checks.network.listener import daemon_of, migration_hosts, restart_of
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import CAPABILITIES, HOSTNAME, capabilities, host_names, unanswered
from backends.doctor.uris import (
    host_of,
    memory_host,
    remote_uri,
    routes,
    target_decides,
    target_name,
)
from backends.model.distribution import CHRONY_UNIT, unit_fixes
from backends.model.findings import (
    Code,
    Finding,
    Fix,
    MigrationPath,
    Probe,
    ProbeResult,
    State,
    Topic,
)
from backends.model.impact import (
    AT_RISK,
    HARMLESS,
    MIGRATION_FAILS,
    MIGRATION_RISKY,
    MIGRATION_UNKNOWN,
)
from backends.model.record import RENEWED_WITHIN_S

TOLERATED_S = 2.0
"""With a larger difference, the histories and logs of the nodes cannot be merged."""


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield HOSTNAME
    yield CLOCK
    yield _lookup("names", (name for other in context.nodes for name in _names(context)[other]))


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Resolve the host names of the other nodes, where they differ from the nodes' names."""
    known = {name for names in _names(context).values() for name in names}
    hostnames = {default_ram_hosts(context)[other] for other in context.others(node)} - known - {""}
    if hostnames:
        yield _lookup("host names", sorted(hostnames))


def _lookup(name: str, names: Iterable[str]) -> Probe:
    words = shlex.join(dict.fromkeys(names))
    return Probe(
        name, f'for n in {words}; do printf \'#%s\\n\' "$n"; getent ahosts "$n"; done; true'
    )


@cached_per_context
def _names(context: CheckContext) -> Mapping[str, tuple[str, ...]]:
    """The names that migrations to each node use."""
    found: dict[str, tuple[str, ...]] = {}
    for node in context.nodes:
        names = {node}
        for route, _ in routes(context):
            names |= {target_name(route, node), host_of(remote_uri(route, node))}
            names.add(memory_host(route, node) or "")
        found[node] = tuple(sorted(names - {""}))
    return found


@cached_per_context
def default_ram_hosts(context: CheckContext) -> Mapping[str, str]:
    """Where each node's libvirt has the RAM sent by default: to `migration_host`, or to the node's
    own host name. Empty if that is not known."""
    return {**host_names(context), **migration_hosts(context)}


def judge(context: CheckContext) -> Iterator[Finding]:
    for node in context.nodes:
        if context.answered(node):
            yield from _judge_node(context, node)
    yield from _judge_uuids(context)
    yield from _judge_clocks(context)


def _judge_node(context: CheckContext, node: str) -> Iterator[Finding]:
    output = context.output(node, "names")
    if not output.ok:
        yield unanswered(
            Topic.NAMES, "node names", node, "how names resolve", output, MIGRATION_UNKNOWN
        )
        return
    addresses = {**resolved(output), **resolved(context.output(node, "host names"))}
    good = True
    for other in context.nodes:
        for name in _names(context)[other]:
            finding = _judge_name(context, node, other, name, addresses.get(name, ()))
            if finding is not None:
                good = False
                yield finding
    for other in context.others(node):
        name = default_ram_hosts(context)[other]
        if name in addresses and name not in _names(context)[other]:
            finding = _judge_name(context, node, other, name, addresses[name])
            if finding is not None:
                good = False
                yield finding
    if default_ram_hosts(context)[node].startswith("localhost"):
        good = False
        yield Finding(
            Topic.NAMES,
            "host name",
            State.WRONG,
            (
                "it tells other nodes to send the RAM of migrations to "
                f"{default_ram_hosts(context)[node]}"
            ),
            "libvirt refuses every migration to a host whose name is localhost",
            node,
            # A new host name could rename the node for Pacemaker and DRBD.
            fixes=(
                Fix((f'migration_host = "{node}"',), "/etc/libvirt/qemu.conf"),
                restart_of(context, node),
            ),
            impact=MIGRATION_FAILS,
            paths=(MigrationPath(target=node),),
        )
    if good:
        seen = f"{', '.join(context.nodes)} resolve, none to loopback"
        yield Finding(Topic.NAMES, "node names", State.OK, seen, node=node)


_NAME_NOT_USED = (
    "no VM uses this name for migrations now, but anything else that uses it does not find the node"
)


def _judge_name(
    context: CheckContext, node: str, other: str, name: str, found: tuple[str, ...]
) -> Finding | None:
    loops = [address for address in found if _is_loopback(address)]
    if found and not loops:
        return None
    users = _users(context, name, other)
    is_used = bool(users or not context.vms) and node != other
    impact = MIGRATION_FAILS if users and node != other else MIGRATION_RISKY
    concerns = users if len(users) < len(context.vms) else ()
    paths = (MigrationPath(node, other),)
    if not found:
        return Finding(
            Topic.NAMES,
            "node names",
            State.WRONG if is_used else State.WARNING,
            f"{name} does not resolve",
            "no VM can be migrated to the node of that name" if is_used else _NAME_NOT_USED,
            node,
            fixes=(Fix((f"{_address(context, name)} {name}",), "/etc/hosts"),),
            concerns=concerns,
            impact=impact,
            paths=paths,
            code=Code.NAME,
        )
    if node == other:
        why = "the other nodes cannot reach a service that binds to this name"
    elif is_used:
        why = "a migration to that node connects back to the source node, and fails"
    else:
        why = _NAME_NOT_USED
    return Finding(
        Topic.NAMES,
        "node names",
        State.WRONG if is_used else State.WARNING,
        f"{name} resolves to {', '.join(loops)}",
        why,
        node,
        fixes=(
            Fix((f"{_address(context, name)} {name}",), "/etc/hosts"),
            Fix((f"# remove {name} from the {loops[0]} line in /etc/hosts",)),
        ),
        concerns=concerns,
        impact=impact,
        paths=paths,
        code=Code.NAME,
    )


def _address(context: CheckContext, name: str) -> str:
    """The address that the other nodes have for this name; `ADDRESS` if they do not agree."""
    found = {
        address
        for node in context.nodes
        for address in resolved(context.output(node, "names")).get(name, ())
        if not _is_loopback(address)
    }
    return found.pop() if len(found) == 1 else "ADDRESS"


def _users(context: CheckContext, name: str, node: str) -> tuple[str, ...]:
    """The VMs whose migrations to that node use this name, for libvirt or for the RAM."""
    users: set[str] = set()
    for route, vms in routes(context):
        memory = memory_host(route, node)
        if target_decides(route):
            memory = default_ram_hosts(context)[node] or node
        if name in (host_of(remote_uri(route, node)), memory):
            users.update(vms)
    return tuple(vm.id for vm, _ in context.vms if vm.id in users)


def resolved(output: ProbeResult) -> dict[str, tuple[str, ...]]:
    """Parse the output of `getent ahosts`: the addresses of each name."""
    found: dict[str, list[str]] = {}
    name = ""
    for line in output.lines:
        if line.startswith("#"):
            name = line[1:]
            found[name] = []
        elif name:
            address = line.split()[0].partition("%")[0]
            if _is_loopback(address) is not None and address not in found[name]:
                found[name].append(address)
    return {name: tuple(addresses) for name, addresses in found.items()}


@lru_cache(maxsize=1024)  # every node lists the addresses of all nodes
def _is_loopback(address: str) -> bool | None:
    """`None` if it is no IP address."""
    try:
        return ipaddress.ip_address(address).is_loopback
    except ValueError:
        return None


def host_uuid(context: CheckContext, node: str) -> str | None:
    """The UUID that libvirt reports; `None` if it does not answer."""
    root = capabilities(context).get(node)
    told = root is not None and context.output(node, CAPABILITIES.name).ok
    return root.findtext("host/uuid") if root is not None and told else None


def _settings_file(context: CheckContext, node: str) -> str:
    return f"/etc/libvirt/{daemon_of(context, node).driver}.conf"


def _judge_uuids(context: CheckContext) -> Iterator[Finding]:
    nodes_of = defaultdict[str, list[str]](list)
    for node in context.nodes:
        uuid = host_uuid(context, node)
        if uuid is not None:
            nodes_of[uuid].append(node)
        elif context.answered(node):
            output = context.output(node, CAPABILITIES.name)
            yield unanswered(
                Topic.NAMES, "host UUID", node, "its host UUID", output, MIGRATION_UNKNOWN
            )
    for uuid, nodes in nodes_of.items():
        for node in nodes if len(nodes) > 1 else ():
            others = [other for other in nodes if other != node]
            yield Finding(
                Topic.NAMES,
                "host UUID",
                State.WRONG,
                f"its host UUID {uuid} is also used by {', '.join(others)}",
                "libvirt considers them the same host and refuses to migrate between them",
                node,
                fixes=(
                    Fix(('host_uuid = "what uuidgen prints"',), _settings_file(context, node)),
                    restart_of(context, node),
                ),
                impact=MIGRATION_FAILS,
                paths=tuple(MigrationPath(node, other) for other in others),
            )
    if nodes_of and all(len(nodes) == 1 for nodes in nodes_of.values()):
        yield Finding(Topic.NAMES, "host UUID", State.OK, f"{len(nodes_of)} nodes, all different")


def _judge_clocks(context: CheckContext) -> Iterator[Finding]:
    """A difference counts only as far as the duration of the probe cannot explain it."""
    ahead: dict[str, ClockOffset] = {}
    for node in context.nodes:
        if not context.answered(node):
            continue
        offset = clock_offset(context.facts[node])
        if offset is None:
            output = context.output(node, CLOCK.name)
            yield unanswered(Topic.NAMES, "clock", node, "its clock", output, HARMLESS)
            continue
        ahead[node] = offset
    good = True
    for node, (least, _) in ahead.items():
        behind = {other: least - most for other, (_, most) in ahead.items() if other != node}
        late = [other for other, by_s in behind.items() if by_s > TOLERATED_S]
        if late:
            good = False
            why = (
                "times in logs and failures cannot be compared, and constraints expire too early "
                "or too late"
            )
            if is_large := max(behind.values()) > RENEWED_WITHIN_S:
                why += ". If vmferry is killed, a VM can stay without failover that much longer"
            yield Finding(
                Topic.NAMES,
                "clock",
                State.WARNING,
                f"{', '.join(late)} {'are' if len(late) > 1 else 'is'} behind {node} by "
                f"{max(behind.values()):.0f} s or more",
                why,
                node,
                fixes=(
                    Fix(("timedatectl    # on each node; continue only where NTP is inactive",)),
                    Fix(("# the clock may jump, which ends timed constraints early or late",)),
                    *unit_fixes("enable --now", CHRONY_UNIT),
                ),
                impact=AT_RISK if is_large else HARMLESS,
            )
    if good and len(ahead) > 1:
        yield Finding(Topic.NAMES, "clock", State.OK, f"{len(ahead)} clocks agree")


CHECK = Check(
    Topic.NAMES,
    "node names",
    judge,
    probes,
    further_probes,
    on_every_node=("clock",),
    unanswered=MIGRATION_UNKNOWN,
)
