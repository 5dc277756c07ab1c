"""How libvirt is set up on a node, why it does not listen, and the fix for that setup."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping

from msgspec import Struct, field

from backends.model.distribution import OPTIONS_FOLDER
from backends.model.findings import Fix

_DEFAULT_PORTS = {"tcp": "16509", "tls": "16514"}


class Daemon(Struct, frozen=True):
    """The daemon for remote connections: libvirtd, or virtproxyd if the daemons are modular."""

    modular: bool = False
    is_monolithic: bool = False
    """Whether the node is known to use libvirtd. If neither is set, libvirtd is assumed."""
    systemd: bool = False
    active: frozenset[str] = frozenset()
    """The active systemd units."""
    settings: Mapping[str, str] = field(default_factory=dict)
    running: bool = False
    listens: bool = False
    """Whether it runs with `--listen`."""
    wants_listen: bool = False
    """Whether the file with its options contains `--listen`."""
    option: tuple[str, str] | None = None
    """The file and the variable from which its unit takes its options, if known."""
    resource: str | None = None
    """The cluster resource that runs it, if there is one."""
    lacks_certificates: bool = False

    @property
    def name(self) -> str:
        return "virtproxyd" if self.modular else "libvirtd"

    @property
    def driver(self) -> str:
        """The daemon that runs the guests, and reads the settings for them."""
        return "virtqemud" if self.modular else "libvirtd"

    @property
    def file(self) -> str:
        return f"/etc/libvirt/{self.name}.conf"

    @property
    def activated(self) -> bool:
        """Whether systemd opens its sockets (socket activation)."""
        return any(unit.startswith(self.name) for unit in self.active)

    def restarting(self, *lines: str) -> Fix:
        """A fix with commands that stop a daemon for a while.

        If Pacemaker runs the daemon, its resource is in maintenance meanwhile. Otherwise Pacemaker
        would see a failure, and restart every guest that depends on the daemon.
        """
        lines = (f"{lines[0]}    # not during a migration; guests keep running", *lines[1:])
        if self.resource is None:
            return Fix(lines)
        of_it = f"crm_resource --resource {shlex.quote(self.resource)} --meta"
        before = f"{of_it} --set-parameter maintenance --parameter-value true"
        check = "# continue only if the daemon runs again, or Pacemaker restarts the guests"
        return Fix((before, *lines, check, f"{of_it} --delete-parameter maintenance"))

    def port(self, transport: str) -> int:
        """The port for a transport, whether the daemon listens on it or not."""
        said = self.settings.get(f"{transport}_port", "")
        return int(said if said.isdecimal() else _DEFAULT_PORTS[transport])

    def listens_for(self, transport: str) -> bool:
        """Whether its configuration enables a transport. `listen_tls` is on by default."""
        return self.settings.get(f"listen_{transport}", "1" if transport == "tls" else "0") == "1"

    def why_silent(self, transport: str, *, bound: bool) -> str:
        """Why other nodes cannot connect. `bound`: the port is open, but only on loopback
        addresses."""
        if bound:
            return f"listen_addr = {self.settings.get('listen_addr', 'a loopback address')}"
        if self.modular or self.activated:
            return f"{self.name}-{transport}.socket is not active"
        if not self.running:
            return f"{self.name} is not running"
        if not self.listens:
            return f"{self.name} runs without --listen"
        if not self.listens_for(transport):
            return f"listen_{transport} is off in {self.file}"
        return f"{self.name} is configured to listen; see its log"


def fixes_for_silence(daemon: Daemon, transport: str, used: Collection[str]) -> tuple[Fix, ...]:
    """How to make it listen, for this node's setup. `used` are the transports of all VMs."""
    if transport == "tls" and daemon.lacks_certificates:
        return (Fix((_CERTIFICATES,)),)
    first = (Fix((_CERTIFICATES,)),) if transport == "tls" else without_authentication(daemon)
    if daemon.modular or daemon.activated:
        return (*first, _activation(daemon, (transport,)))
    fixes: list[Fix] = [*first]
    if daemon.settings.get("listen_addr", "").startswith("127."):
        fixes.append(Fix(('listen_addr = "0.0.0.0"',), daemon.file))
    if not daemon.listens_for(transport):
        fixes.append(Fix((f"listen_{transport} = 1",), daemon.file))
    if not daemon.listens:
        if "tls" not in used and daemon.listens_for("tls"):
            # With --listen alone it would expect certificates, and not start without them.
            fixes.append(Fix(("listen_tls = 0",), daemon.file))
        fixes.extend(_option_fixes(daemon, "--listen"))
        if daemon.systemd:
            fixes.append(Fix((_MASK,)))
    fixes.append(daemon.restarting("systemctl restart libvirtd"))
    return tuple(fixes)


def without_authentication(daemon: Daemon) -> tuple[Fix, ...]:
    """The simplest way over tcp. Nothing, if the site has made a choice of its own."""
    if "auth_tcp" in daemon.settings:
        return ()
    lines = (
        "# auth_tcp defaults to sasl, which needs Kerberos. Without it, anybody who reaches",
        f"# port {daemon.port('tcp')} is root here: only for an isolated network. Elsewhere give",
        "# the VMs migration_transport=ssh or tls instead, which restarts them.",
        'auth_tcp = "none"',
    )
    return (Fix(lines, daemon.file),)


_CERTIFICATES = "# first install its certificates, without which it does not start"
_MASK = (
    "systemctl mask libvirtd.socket libvirtd-ro.socket libvirtd-admin.socket "
    "libvirtd-tcp.socket libvirtd-tls.socket"
)


def _activation(daemon: Daemon, transports: Collection[str]) -> Fix:
    """The service and its sockets are stopped first: systemd cannot open a socket for a running
    service, and a client could start the service again through a socket that is left."""
    sockets = " ".join(f"{daemon.name}-{transport}.socket" for transport in transports)
    own = " ".join(f"{daemon.name}{kind}.socket" for kind in ("", "-ro", "-admin"))
    return daemon.restarting(
        f"systemctl stop {daemon.name}.service {own}",
        f"systemctl enable --now {own} {sockets}".rstrip(),
        f"systemctl start {daemon.name}.service",
    )


def fixes_for_conflict(daemon: Daemon, used: Collection[str]) -> tuple[Fix, ...]:
    """Let systemd open the sockets, as the distribution does, for the transports in use."""
    needed = [transport for transport in ("tcp", "tls") if transport in used]
    return (*_option_fixes(daemon, ""), _activation(daemon, needed))


def _option_fixes(daemon: Daemon, option: str) -> tuple[Fix, ...]:
    if daemon.option is not None:
        file, variable = daemon.option
        return (Fix((f'{variable}="{option}"',), file),)
    line = f'LIBVIRTD_ARGS="{option}"'
    folders = OPTIONS_FOLDER.by_family()
    return tuple(Fix((line,), f"{folder}/libvirtd", family) for family, folder in folders.items())
