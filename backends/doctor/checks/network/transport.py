"""Whether each source can reach each target over the connections that its VMs' migrations use.

virsh runs as the agent would run it: by root, on the source. Messages are those of libvirt 9 and
OpenSSH 9.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from itertools import chain

from msgspec import Struct

from backends.analysis.hosts import why_no_libvirt
from backends.doctor.check import Check, Recheck
from backends.doctor.checks.network import ssh_keys, sshd
from backends.doctor.checks.network.hosts import default_ram_hosts
from backends.doctor.checks.network.listener import (
    SETTINGS,
    daemon_of,
    settings_of,
    used_transports,
)
from backends.doctor.checks.network.listener_fixes import without_authentication
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import unanswered
from backends.doctor.uris import (
    SSH,
    TCP,
    TRANSPORTS,
    host_of,
    memory_host,
    names_port,
    picks_port,
    remote_uri,
    routes,
    target_decides,
    transport_of,
    user_of,
)
from backends.model.distribution import Package, install_fixes
from backends.model.failures import cite
from backends.model.findings import (
    Code,
    Doubt,
    Family,
    Finding,
    Fix,
    MigrationPath,
    Probe,
    ProbeResult,
    State,
    Topic,
)
from backends.model.impact import MIGRATION_FAILS, MIGRATION_UNKNOWN
from backends.model.replace import replace
from backends.model.virsh_errors import find_ssh_error, find_virsh_error
from backends.pacemaker.xml import number

FIRST_PORT, LAST_PORT = 49152, 49215
"""QEMU waits for the RAM on the lowest free port of this range, unless qemu.conf sets another
(`migration_port_*`). Only the last port is tried: on the first a migration might be waiting, and
would mistake the probe for its source."""
_SSH_FAILED = 255
_DENIED = "Permission denied ("
"""The parenthesis has the methods of ssh. Without it, a socket or a file is meant."""
_WITHOUT_CAUSE = (
    "Cannot recv data: Value too large for defined data type",  # after a long banner
    "Cannot recv data: Connection reset by peer",
    "End of file while reading data: Input/output error",
)


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from connection_probes(context, node)
    if SSH in used_transports(context):
        yield ssh_keys.PUBLIC_KEYS


def connection_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Check whether the libvirt of each target answers this node."""
    return map(connection_probe, _uris(context, node))


def connection_probe(uri: str) -> Probe:
    return Probe.of(_name(uri), "virsh", "-q", "-c", uri, "version")


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Try the ports for the RAM, once the targets have told their host names and their ranges."""
    yield from _login_probes(context, node)
    if not context.cluster.migrations:
        for host, memory in _memory_hosts(context, node).items():
            _, last = _range(context, memory)
            yield _try_port(host, last)


def _login_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    """Ask why logins over SSH from this node, or to it, have failed."""
    for source, target, uri in _failed_logins(context):
        if node == target:
            yield sshd.settings_probe(source, target, uri)
        elif node == source and _lacks_cause(context.output(source, _name(uri))):
            yield sshd.login_probe(uri)


@cached_per_context
def _failed_logins(context: CheckContext) -> list[tuple[str, str, str]]:
    """Return source, target and URI of each connection that sshd may have refused."""
    failed = []
    for source in context.nodes if SSH in used_transports(context) else ():
        for uri, (target, _) in _uris(context, source).items():
            output = context.output(source, _name(uri))
            if transport_of(uri) == SSH and (_DENIED in output.stderr or _lacks_cause(output)):
                failed.append((source, target, uri))
    return failed


def _lacks_cause(output: ProbeResult) -> bool:
    return find_virsh_error(output.stderr) in _WITHOUT_CAUSE


def _try_port(host: str, port: int) -> Probe:
    return Probe(
        _port_name(host, port),
        _CONNECT.format(port=port, host=shlex.quote(host), firewall=_FIREWALL),
    )


_FIREWALL = "a firewall rejects it"
_CONNECT = r"""
count_rejected() {{
  rejected=''
  while read -r name _ _ _ count _; do
    [ "$name" != Icmp: ] || rejected=$count
  done </proc/net/snmp
  [ ! -e /proc/net/snmp6 ] || while read -r name count; do
    [ "$name" != Icmp6InDestUnreachs ] || rejected="$rejected $count"
  done </proc/net/snmp6
}}
connect() {{
  count_rejected; before=$rejected
  said=$(bash -c 'exec 3<>"/dev/tcp/$0/{port}"' {host} 2>&1) && exit
  count_rejected; [ "$rejected" != "$before" ]
}}
if connect; then
  exec 9</etc/os-release && flock -w 3 9; sleep 0.3
  connect && connect && connect && said="$said: {firewall}"
fi
printf '%s\n' "$said" >&2
exit 1
"""
"""Tell a closed port from a firewall.

A host itself refuses a connection by TCP, a firewall rejects one by ICMP, but `connect` reports
both as "refused". The kernel counts ICMP messages of all senders, so the script tries again while
no other probe does. In the line of ICMP, InDestUnreachs is the fourth number.
"""


def judge(context: CheckContext) -> Iterator[Finding]:
    for node in context.nodes:
        if context.answered(node):
            yield from judge_connections(context, node)
            yield from _judge_ports(context, node)


def _uris(context: CheckContext, source: str) -> dict[str, tuple[str, tuple[str, ...]]]:
    """Each URI to which virsh on this node would connect, with its target and the VMs that use it.

    Transports that libvirt does not support are left out: the check of the resource reports them.
    """
    found: dict[str, tuple[str, tuple[str, ...]]] = {}
    for target in context.others(source):
        for route, vms in routes(context):
            uri = remote_uri(route, target)
            if transport_of(uri) in TRANSPORTS:
                found[uri] = (target, (*found.get(uri, (target, ()))[1], *vms))
    return found


class _Memory(Struct, frozen=True):
    """Where the RAM of some VMs goes. `by_libvirt`: libvirt picks the port for at least one of
    them."""

    target: str
    vms: tuple[str, ...]
    by_libvirt: bool


def _memory_hosts(context: CheckContext, source: str) -> dict[str, _Memory]:
    found: dict[str, _Memory] = {}
    for target in context.others(source):
        for host, memory in _memory_by_target(context)[target]:
            if (known := found.get(host)) is not None:
                by_libvirt = memory.by_libvirt or known.by_libvirt
                memory = _Memory(target, (*known.vms, *memory.vms), by_libvirt)
            found[host] = memory
    return found


@cached_per_context
def _memory_by_target(context: CheckContext) -> dict[str, list[tuple[str, _Memory]]]:
    """The hosts to which the RAM goes for each target. They are the same for every source."""
    found: dict[str, list[tuple[str, _Memory]]] = {target: [] for target in context.nodes}
    for target, hosts in found.items():
        for route, vms in routes(context):
            host = memory_host(route, target)
            if target_decides(route):
                host = default_ram_hosts(context)[target] or host
            if host is not None and not names_port(route):
                hosts.append((host, _Memory(target, vms, not picks_port(route))))
    return found


def _name(uri: str) -> str:
    return f"transport {uri}"


def _port_name(host: str, port: int) -> str:
    return f"migration port {host}" + (f":{port}" if port != LAST_PORT else "")


def _range(context: CheckContext, memory: _Memory) -> tuple[int, int]:
    """The first and last of the ports on which the target may wait for the RAM."""
    if not memory.by_libvirt:
        return FIRST_PORT, LAST_PORT
    settings = settings_of(context.output(memory.target, SETTINGS.name).lines)
    low, high = (number(settings.get(f"migration_port_{end}")) for end in ("min", "max"))
    return low or FIRST_PORT, high or LAST_PORT


def judge_connections(context: CheckContext, source: str) -> Iterator[Finding]:
    """Judge the results of `connection_probes`."""
    well: dict[str, tuple[list[str], dict[tuple[str, ...], None]]] = {}
    for uri, (target, vms) in _uris(context, source).items():
        output, transport = context.output(source, _name(uri)), transport_of(uri)
        if output.ok:
            targets, concerned = well.setdefault(transport, ([], {}))
            targets.append(target)
            concerned[vms] = None
        elif why_no_libvirt(context.cluster, target) is not None:
            continue  # that is a finding of its own, and no transport could help
        elif not output.answered or output.missing:
            unknown = unanswered(Topic.TRANSPORT, transport, source, uri, output, MIGRATION_UNKNOWN)
            yield replace(unknown, concerns=vms, paths=(MigrationPath(source, target),))
        else:
            cause, fixes = _diagnose(context, source, target, uri)
            yield Finding(
                Topic.TRANSPORT,
                transport,
                State.WRONG,
                f"{uri} cannot be reached: {cause}",
                f"a live migration that way over {transport} fails at once",
                source,
                fixes=fixes,
                concerns=vms,
                impact=MIGRATION_FAILS,
                code=Code.UNREACHABLE,
                paths=(MigrationPath(source, target),),
            )
    for transport, (targets, concerned) in well.items():
        seen = f"reaches {', '.join(targets)} over {transport}"
        vms = tuple(dict.fromkeys(chain.from_iterable(concerned)))
        yield Finding(Topic.TRANSPORT, transport, State.OK, seen, node=source, concerns=vms)


def _diagnose(
    context: CheckContext, source: str, target: str, uri: str
) -> tuple[str, tuple[Fix, ...]]:
    """Return why a connection has failed, and the advice."""
    output = context.output(source, _name(uri))
    said = find_virsh_error(output.stderr) or f"virsh exited with {output.exit_status}"
    if transport_of(uri) != SSH:
        return cite(said), _fixes(context, target, uri, said)
    login = context.output(source, sshd.login_probe(uri).name)
    if login.exit_status == _SSH_FAILED:
        said = find_ssh_error(login.stderr) or said
    if _DENIED not in said:
        return cite(said), _ssh_fixes(context, source, target, uri, said)
    answer = context.output(target, sshd.settings_probe(source, target, uri).name)
    settings, user = sshd.parse_settings(answer), user_of(uri)
    if obstacle := sshd.find_obstacle(settings, user):
        cause = f"sshd on {target} has `{obstacle.setting}` ({cite(said)})"
        return cause, sshd.advise(obstacle, settings, user, target)
    return cite(said), tuple(ssh_keys.authorize(context, source, target, uri, settings))


def _ssh_fixes(
    context: CheckContext, source: str, target: str, uri: str, said: str
) -> tuple[Fix, ...]:
    if "Host key verification failed" in said:
        return tuple(ssh_keys.trust_host(context, source, target, uri))
    if re.search(r"\b(nc|netcat)\b.*(not found|invalid option)", said):
        return install_fixes(Package.NETCAT, context.distribution(target), target)
    if port := re.search(r"connect to host \S+ port (\d+)", said):
        if "refused" in said:
            return (Fix((f"# let sshd listen on port {port[1]} of {host_of(uri)}",), node=target),)
        return _firewall(target, f"{port[1]}/tcp")
    # The login has worked, but libvirt does not admit that user.
    if user_of(uri) != "root" and re.search("Permission denied|polkit", said):
        join = shlex.join(("usermod", "-aG", "libvirt", user_of(uri)))
        return (Fix((f"{join}    # that makes the user as powerful as root",), node=target),)
    return _fixes(context, target, uri, said)


def _fixes(context: CheckContext, target: str, uri: str, said: str) -> tuple[Fix, ...]:
    if "refused" in said:
        return (Fix((f"# let libvirt listen on {target}, and let its firewall admit this node",)),)
    if "No route to host" in said or "timed out" in said:
        return _firewall(target, "16509/tcp" if "+tcp" in uri else "16514/tcp")
    # libvirt also calls it a failed authentication if TLS rejects a certificate.
    if re.search("uthentication failed(?!.*([Cc]ertificate|TLS))|SASL", said):
        daemon = daemon_of(context, target)
        if transport_of(uri) == TCP and (setting := without_authentication(daemon)):
            restart = daemon.restarting(f"systemctl restart {daemon.name}")
            return tuple(replace(fix, node=target) for fix in (*setting, restart))
        return _sasl(uri, target)
    return ()


def _sasl(uri: str, target: str) -> tuple[Fix, ...]:
    """Over plain TCP, the mechanism must encrypt. Source: "Connection authentication" of
    libvirt."""
    server = "/etc/sasl2/libvirt.conf"
    if transport_of(uri) == TCP:
        return (
            Fix(("mech_list: gssapi",), server, node=target),
            Fix(("kinit -k    # each node's keytab also needs a key for libvirt/HOST",)),
            Fix(("# renew that ticket by a timer: migrations fail once it has expired",)),
            Fix(("# over plain TCP libvirt accepts only GSSAPI; for a password, switch to TLS",)),
        )
    return (
        Fix(
            ("mech_list: scram-sha-256", "sasldb_path: /etc/libvirt/passwd.db"), server, node=target
        ),
        Fix(("saslpasswd2 -a libvirt root",), node=target),
        Fix(
            (
                "[credentials-cluster]",
                "authname=root",
                "password=…",
                f"[auth-libvirt-{host_of(uri)}]",
                "credentials=cluster",
            ),
            "/etc/libvirt/auth.conf",
        ),
        Fix(("chmod 600 /etc/libvirt/auth.conf",)),
    )


def _firewall(node: str, ports: str) -> tuple[Fix, ...]:
    number, _, protocol = ports.partition("/")
    firewalld = (
        f"firewall-cmd --permanent --add-port={ports}",
        f"firewall-cmd --add-port={ports}",  # a reload would drop all rules that are not permanent
    )
    ufw = f"ufw allow {number.replace('-', ':')}/{protocol}"
    return (
        Fix(("# this admits every host; on an open network, admit only the nodes",), node=node),
        Fix((ufw,), family=Family.DEBIAN, node=node),
        Fix(firewalld, family=Family.RHEL, node=node),
        Fix(firewalld, family=Family.SUSE, node=node),
    )


def _judge_ports(context: CheckContext, source: str) -> Iterator[Finding]:
    hosts = _memory_hosts(context, source)
    if context.cluster.migrations and hosts:
        yield Finding(
            Topic.TRANSPORT,
            "migration ports",
            State.UNKNOWN,
            "not tried while a migration runs",
            doubt=Doubt.CANNOT_JUDGE,
            node=source,
            impact=MIGRATION_UNKNOWN,
            code=Code.PORTS_NOT_TRIED,
        )
        return
    reached: list[str] = []
    for host, memory in hosts.items():
        target, vms = memory.target, memory.vms
        first, last = _range(context, memory)
        name = _port_name(host, last)
        output, asked = context.output(source, name), name in context.facts[source].outputs
        if _FIREWALL in output.stderr:
            yield _blocked(context, source, host, memory, _FIREWALL)
        elif output.ok or "refused" in output.stderr:
            # The host itself refused: nothing is waiting on the port now, and no firewall blocks
            # it.
            reached.append(f"{first}–{last} of {host}")
        elif asked and not output.answered and not _is_overloaded(context, source):
            yield _blocked(context, source, host, memory, "no answer")
        elif "No route to host" in output.stderr or "timed out" in output.stderr:
            yield _blocked(context, source, host, memory, _last_error(output))
        else:
            what = f"port {last} of {host}"
            unknown = unanswered(
                Topic.TRANSPORT, "migration ports", source, what, output, MIGRATION_UNKNOWN
            )
            yield replace(unknown, concerns=vms, paths=(MigrationPath(source, target),))
    if reached:
        seen = f"ports {', '.join(reached)} are open"
        yield Finding(Topic.TRANSPORT, "migration ports", State.OK, seen, node=source)


def _last_error(output: ProbeResult) -> str:
    return output.stderr.strip().rpartition(": ")[2]


def _blocked(context: CheckContext, source: str, host: str, memory: _Memory, said: str) -> Finding:
    target = memory.target
    first, last = _range(context, memory)
    fixes = _firewall(target, f"{first}-{last}/tcp")
    if host != target and host == default_ram_hosts(context)[target]:
        setting = f'migration_host = "{target}" in /etc/libvirt/qemu.conf, and restart libvirt'
        fixes += (
            Fix((f"# or have the RAM sent to the node's name: {setting}",), node=target),
            Fix(
                ("# if corosync uses that network, a migration can then get a node fenced",),
                node=target,
            ),
        )
    return Finding(
        Topic.TRANSPORT,
        "migration ports",
        State.WRONG,
        f"port {last} of {host}: {cite(said)}",
        f"the RAM of a VM is sent to a port in {first}–{last} there, and does not reach {target}",
        source,
        fixes=fixes,
        concerns=memory.vms,
        impact=MIGRATION_FAILS,
        paths=(MigrationPath(source, target),),
    )


def _judge_all_connections(context: CheckContext) -> Iterator[Finding]:
    for node in filter(context.answered, context.nodes):
        yield from judge_connections(context, node)


def _is_overloaded(context: CheckContext, node: str) -> bool:
    """Whether probes were late that need no network. Then silence is no sign of a firewall."""
    outputs = context.facts[node].outputs if node in context.facts else {}
    remote = ("migration port ", "transport ")
    return any(not each.answered and not name.startswith(remote) for name, each in outputs.items())


CHECK = Check(
    Topic.TRANSPORT,
    "transport",
    judge,
    probes,
    further_probes,
    before_move=Recheck(
        tuple(TRANSPORTS), _judge_all_connections, connection_probes, _login_probes
    ),
    unanswered=MIGRATION_UNKNOWN,
)
