"""Whether libvirt listens for connections from the other nodes.

Sources: libvirtd(8), virtproxyd(8), libvirtd.conf, the unit files of libvirt 9; ss(8) of iproute2.
With socket activation, systemd decides what listens, and `listen_*` in libvirtd.conf is ignored.
With both `--listen` and an active socket, libvirtd refuses to start.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping

from msgspec import Struct

from backends.doctor.check import Check, Recheck
from backends.doctor.checks.network.listener_fixes import (
    Daemon,
    fixes_for_conflict,
    fixes_for_silence,
)
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import CAPABILITIES, PROCESSES, VERSION, unanswered
from backends.doctor.uris import TCP, TLS, remote_uri, routes, transport_of
from backends.model.daemons import MODULAR, MONOLITHIC
from backends.model.distribution import Package, install_fixes
from backends.model.failures import cite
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
    CANNOT_RUN,
    MIGRATION_FAILS,
    MIGRATION_RISKY,
    MIGRATION_UNKNOWN,
    RUN_UNKNOWN,
    UNPROTECTED,
)
from backends.model.replace import replace
from backends.model.text import with_reason

UNITS = (
    "libvirtd.socket",
    "libvirtd-tcp.socket",
    "libvirtd-tls.socket",
    "virtproxyd.socket",
    "virtproxyd-tcp.socket",
    "virtproxyd-tls.socket",
    "virtqemud.socket",
)
CERTIFICATES = "certificates"
"""The name of the probe for libvirt's certificates."""
_SETTINGS = (
    "listen_tls|listen_tcp|listen_addr|tcp_port|tls_port|auth_tcp|auth_tls"
    "|tls_no_verify_certificate|tls_allowed_dn_list"
    "|migration_host|migration_port_min|migration_port_max|shared_filesystems"
)
SETTINGS = Probe(
    "libvirt settings",
    f"grep -HsE '^[[:space:]]*({_SETTINGS})[[:space:]]*=' "
    "/etc/libvirt/libvirtd.conf /etc/libvirt/virtproxyd.conf /etc/libvirt/qemu.conf; true",
    is_quick=True,
)
OPTIONS = Probe(
    "libvirt options",
    "grep -HsE '^[[:space:]]*(LIBVIRTD_ARGS|libvirtd_opts|VIRTPROXYD_ARGS)=' "
    "/etc/default/libvirtd /etc/sysconfig/libvirtd /etc/default/libvirt-bin "
    "/etc/default/virtproxyd /etc/sysconfig/virtproxyd; true",
    is_quick=True,
)
UNIT = Probe.of(
    "libvirt unit",
    *("systemctl", "show", "--property=ExecStart", "--property=EnvironmentFiles"),
    "libvirtd.service",
)
ACTIVE = Probe.of("libvirt units", "systemctl", "is-active", *UNITS)
SOCKETS = Probe.of("listening sockets", "ss", "-Hltn")

_LISTEN_OPTION = re.compile(r"(?:^|[\s\"'=])(?:--listen|-[a-zA-Z]*l[a-zA-Z]*)(?=$|[\s\"'])")


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from (SETTINGS, OPTIONS, UNIT, ACTIVE, SOCKETS)


def judge(context: CheckContext) -> Iterator[Finding]:
    used = used_transports(context)
    for node in context.nodes:
        if context.answered(node):
            yield from _judge_node(context, node, used)


@cached_per_context
def used_transports(context: CheckContext) -> dict[str, tuple[str, ...]]:
    """The VMs that use each transport."""
    used: dict[str, list[str]] = {}
    for route, vms in routes(context):
        used.setdefault(transport_of(remote_uri(route, "node")), []).extend(vms)
    return {transport: tuple(vms) for transport, vms in used.items()}


def _judge_node(
    context: CheckContext, node: str, used: dict[str, tuple[str, ...]]
) -> Iterator[Finding]:
    daemon = daemon_of(context, node)
    yield from judge_daemon(node, context.output(node, CAPABILITIES.name), daemon)
    if daemon.wants_listen and daemon.activated:
        yield Finding(
            Topic.LIBVIRT,
            "socket activation",
            State.WRONG,
            "libvirtd has the option --listen, but systemd manages its sockets",
            "with this combination, libvirtd will not start again once it is stopped",
            node,
            fixes=fixes_for_conflict(daemon, used),
            impact=UNPROTECTED,
        )
    for transport in (TCP, TLS):
        vms = used.get(transport, ())
        yield from _judge_transport(context, node, daemon, transport, vms, used)


def judge_daemon(node: str, answer: ProbeResult, daemon: Daemon) -> Iterator[Finding]:
    """Whether libvirt answers. `answer` is the result of a virsh command that ran on the node
    itself."""
    if answer.ok:
        return
    forbidden = "authentication" in answer.stderr or "ermission denied" in answer.stderr
    if not answer.answered or forbidden:
        yield unanswered(
            Topic.LIBVIRT, "daemon", node, "whether libvirt is responding", answer, RUN_UNKNOWN
        )
        return
    yield Finding(
        Topic.LIBVIRT,
        "daemon",
        State.WRONG,
        "virsh is not installed"
        if answer.missing
        else f"libvirt is not responding: {cite(answer.said)}",
        "no VM can be moved to or from here: the resource agent needs virsh, which needs libvirt",
        node,
        fixes=_fixes_for_no_virsh() if answer.missing else _fixes_for_no_answer(daemon),
        impact=CANNOT_RUN,
        code=Code.DAEMON,
    )


def _fixes_for_no_virsh() -> tuple[Fix, ...]:
    unused = Fix(("# or, if no VM is to run there, ban each with resource-discovery=never",))
    return (*install_fixes(Package.LIBVIRT, None), unused)


def _fixes_for_no_answer(daemon: Daemon) -> tuple[Fix, ...]:
    """Start the node's daemon. Name both kinds if it is not known which it has."""
    modular = Fix(("systemctl start virtqemud.socket",))
    if daemon.modular:
        return (modular,)
    monolithic = Fix(("systemctl start libvirtd",))
    return (monolithic,) if daemon.is_monolithic else (monolithic, modular)


def _judge_transport(
    context: CheckContext,
    node: str,
    daemon: Daemon,
    transport: str,
    vms: tuple[str, ...],
    used: Collection[str],
) -> Iterator[Finding]:
    sockets = context.output(node, SOCKETS.name)
    check = f"{transport} listener"
    port = daemon.port(transport)
    if not sockets.ok:
        if vms:
            yield unanswered(
                Topic.LIBVIRT, check, node, f"what listens on {port}", sockets, MIGRATION_UNKNOWN
            )
        return
    addresses = listening(sockets.lines).get(port, ())
    open_to_others = [address for address in addresses if not _loopback(address)]
    if open_to_others:
        if vms:
            seen = f"listens on {port} ({', '.join(open_to_others)})"
            yield Finding(Topic.LIBVIRT, check, State.OK, seen, node=node, concerns=vms)
        yield from _judge_authentication(node, daemon, transport, port)
    elif vms:
        seen = f"nothing listens on {port}"
        if addresses:
            seen = f"only this node itself can reach port {port}"
        yield Finding(
            Topic.LIBVIRT,
            check,
            State.WRONG,
            with_reason(seen, daemon.why_silent(transport, bound=bool(addresses))),
            f"no VM that uses {transport} can migrate to this node: its migration fails at once",
            node,
            fixes=fixes_for_silence(daemon, transport, used),
            concerns=vms,
            paths=(MigrationPath(target=node),),
            impact=MIGRATION_RISKY if _is_reached(context, node, transport) else MIGRATION_FAILS,
            code=Code.LISTENER,
        )


def _is_reached(context: CheckContext, node: str, transport: str) -> bool:
    """Whether another node connects all the same, as over a port that the URI names."""
    uris = [remote_uri(route, node) for route, _ in routes(context)]
    names = [f"transport {uri}" for uri in uris if transport_of(uri) == transport]
    return any(context.output(other, name).ok for other in context.others(node) for name in names)


def _judge_authentication(
    node: str, daemon: Daemon, transport: str, port: int
) -> Iterator[Finding]:
    unverified = daemon.settings.get("tls_no_verify_certificate", "0") != "0"
    if transport == TLS and unverified and daemon.settings.get("auth_tls", "none") == "none":
        yield Finding(
            Topic.LIBVIRT,
            "authentication",
            State.WARNING,
            f"tls_no_verify_certificate is set and port {port} is open",
            f"anybody who reaches port {port} is root on this node: certificates are not checked",
            node,
            fixes=(
                Fix(("# first give every node a client certificate, or its migrations fail",)),
                Fix(("tls_no_verify_certificate = 0",), daemon.file),
                daemon.restarting(f"systemctl restart {daemon.name}"),
            ),
            impact=UNPROTECTED,
        )
    if transport == TCP and daemon.settings.get("auth_tcp", "sasl") == "none":
        yield Finding(
            Topic.LIBVIRT,
            "authentication",
            State.WARNING,
            f'auth_tcp = "none" and port {port} is open',
            f"anybody who reaches port {port} is root there: use TLS, or an isolated network",
            node,
            fixes=(
                Fix((f"# in the firewall, let only the other nodes reach port {port}",)),
                Fix((_TO_TLS,)),
            ),
            impact=UNPROTECTED,
        )


# Not auth_tcp = "sasl": over plain TCP, libvirt accepts only mechanisms that encrypt
# (remoteSASLFinish). That leaves Kerberos, and without a ticket every migration fails.
_TO_TLS = (
    "# or give every node certificates (https://libvirt.org/kbase/tlscerts.html), "
    "and each VM migration_transport=tls, which restarts it; then close the port"
)


def _loopback(address: str) -> bool:
    return address.startswith("127.") or address in ("[::1]", "::1")


def listening(lines: list[str]) -> dict[int, tuple[str, ...]]:
    """Parse `ss -Hltn`: the addresses on which something listens, by port."""
    found: dict[int, list[str]] = {}
    for line in lines:
        words = line.split()
        if len(words) >= 4 and words[0] == "LISTEN":
            address, _, port = words[3].rpartition(":")
            if port.isdecimal():
                found.setdefault(int(port), []).append(address.partition("%")[0])
    return {port: tuple(addresses) for port, addresses in found.items()}


class _Processes(Struct, frozen=True):
    commands: dict[str, str]

    @classmethod
    def of(cls, lines: list[str]) -> _Processes:
        """Parse `ps -eo pid=,comm=,args=`."""
        commands: dict[str, str] = {}
        for line in lines:
            words = line.split(None, 2)
            if len(words) > 1:
                commands.setdefault(words[1], words[2] if len(words) > 2 else "")
        return cls(commands)


def daemon_of(context: CheckContext, node: str) -> Daemon:
    """How libvirt is set up on a node, according to all its probes."""
    processes = _Processes.of(context.output(node, PROCESSES.name).lines).commands
    states = dict(zip(UNITS, context.output(node, ACTIVE.name).lines, strict=False))
    active = frozenset(unit for unit, state in states.items() if state.strip() == "active")
    known = context.cluster.node(node)
    main = known.hypervisor.daemons.main if known else None  # An idle daemon has no process.
    modular = "libvirtd" not in processes and (
        main == MODULAR
        or "virtproxyd" in processes
        or "virtqemud" in processes
        or any(unit.startswith(("virtproxyd", "virtqemud")) for unit in active)
    )
    settings, options = settings_of(context.output(node, SETTINGS.name).lines, modular=modular), ""
    for line in context.output(node, OPTIONS.name).lines:
        path, _, text = line.partition(":")
        if ("virtproxyd" in path) is modular:
            options += f" {text.partition('=')[2]}"
    arguments = processes.get("virtproxyd" if modular else "libvirtd")
    certificates = context.output(node, CERTIFICATES)
    return Daemon(
        lacks_certificates=certificates.ok and "CERTIFICATE" not in certificates.stdout,
        modular=modular,
        is_monolithic=main == MONOLITHIC,
        systemd=bool(states),
        active=active,
        settings=settings,
        running=arguments is not None,
        listens=bool(_LISTEN_OPTION.search(arguments or "")),
        wants_listen=bool(_LISTEN_OPTION.search(f" {options}")),
        option=option_of(context.output(node, UNIT.name).stdout),
        resource=_run_by(context, "virtproxyd" if modular else "libvirtd"),
    )


_ARGUMENTS = re.compile(r"^ExecStart=.*argv\[\]=\S+(?: [^;]*?)?\$\{?(\w+)", re.MULTILINE)
_FILE = re.compile(r"^EnvironmentFiles?=(\S+)", re.MULTILINE)


def option_of(text: str) -> tuple[str, str] | None:
    """The file and the variable from which a unit takes its options. `text` is from `systemctl
    show`.

    libvirtd of Ubuntu 20.04 reads `libvirtd_opts`, others `LIBVIRTD_ARGS`.
    """
    variable, file = _ARGUMENTS.search(text), _FILE.search(text)
    return (file[1], variable[1]) if variable is not None and file is not None else None


def _run_by(context: CheckContext, *daemons: str) -> str | None:
    """The cluster resource that runs one of these daemons, or the clone or group that
    contains it."""
    for resource in context.configuration.resources.values():
        kind, _, name = resource.agent.rpartition(":")
        if kind in ("systemd", "service", "lsb") and name.removesuffix(".service") in daemons:
            return resource.clone or resource.group or resource.id
    return None


def restart_of(context: CheckContext, node: str | None) -> Fix:
    """Restart the daemon that runs the guests, so that it reads its files again.

    Without a node, the fix is for the daemon of the first node that may run a VM.
    """
    daemon = daemon_of(context, node or next(iter(context.hosting), ""))
    own = replace(daemon, resource=_run_by(context, daemon.driver))
    return own.restarting(f"systemctl restart {daemon.driver}")


@cached_per_context
def migration_hosts(context: CheckContext) -> Mapping[str, str]:
    """`migration_host` by node: libvirt has the RAM sent there, not to the name of the host.

    Source: `qemuMigrationDstPrepareDirect`. A migration with a URI of its own ignores the setting.
    """
    settings = {
        node: settings_of(context.output(node, SETTINGS.name).lines) for node in context.nodes
    }
    return {node: host for node, own in settings.items() if (host := own.get("migration_host"))}


def settings_of(lines: list[str], *, modular: bool = False) -> dict[str, str]:
    """Parse the output of `grep -H` for this daemon's file and qemu.conf. If a name occurs more
    than once, the last line counts."""
    settings: dict[str, str] = {}
    for line in lines:
        path, _, text = line.partition(":")
        if path.endswith("qemu.conf") or ("virtproxyd" in path) is modular:
            name, _, value = text.partition("=")
            settings[name.strip()] = value.partition("#")[0].strip().strip("\"'")
    return settings


def _judge_daemons(context: CheckContext) -> Iterator[Finding]:
    for node in filter(context.answered, context.nodes):
        yield from judge_daemon(node, context.output(node, VERSION.name), daemon_of(context, node))


CHECK = Check(
    Topic.LIBVIRT,
    "listener",
    judge,
    probes,
    before_move=Recheck(("daemon",), _judge_daemons, lambda *_: (VERSION, SETTINGS)),
)
