"""Finds out whether a node's libvirt is down, in the way that the resource agent would.

A listening socket proves nothing: virtproxyd accepts connections while virtqemud is stopped.
"""

from __future__ import annotations

from backends.clusters.ssh import Host
from backends.model import daemons
from backends.model.distribution import Package, advise_install
from backends.model.errors import NotPermitted, VmferryError
from backends.model.failures import cite

GET_PERMISSION = "use --sudo, log in as root, or add the login to the group libvirt"

_CONNECT = rf"""{daemons.SCRIPT}
LC_ALL=C id; printf '\0'; LC_ALL=C virsh -q "$@" -c qemu:///system uri 2>&1; echo "$?"
"""
_NOT_INSTALLED = "127"


class LibvirtDown(VmferryError):
    """Seen on the node itself: libvirt does not run or does not answer. Guests may still run."""

    daemon: str | None = None
    """The daemon to start, if that is known."""


class VirshMissing(LibvirtDown):
    """The node has no virsh."""


async def check_daemon(host: Host) -> None:
    """Raise `LibvirtDown` or `NotPermitted` if virsh on the node cannot connect.

    Raises `Unreachable` or `TimedOut` if that is not known.
    """
    setup, said = await _connect(host)
    if daemons.is_down(said, is_root="uid=0(" in setup):
        raise _explain(setup, said, host.name)
    if not daemons.has_no_connection(said):
        return
    if daemons.MODULAR not in daemons.list_sockets(setup):
        # The denial may be that of virtproxyd. Any login can look behind it read-only.
        setup, said = await _connect(host, "--readonly")
        is_modular = daemons.parse_daemons(setup).main == daemons.MODULAR
        if is_modular and daemons.find_closed_socket(said) == daemons.MODULAR:
            raise _explain(setup, said, host.name)
    what = "this login may not open libvirt's socket"
    raise NotPermitted(what, where=host.name, fix=GET_PERMISSION)


async def _connect(host: Host, *options: str) -> tuple[str, str]:
    """Return the output of `daemons.SCRIPT` and id, and that of virsh. Raises `VirshMissing`."""
    answer = await host.run(("sh", "-c", _CONNECT, "sh", *options))
    setup, _, rest = answer.stdout.decode(errors="replace").rpartition("\0")
    said, _, status = rest.strip().rpartition("\n")
    if status == _NOT_INSTALLED:
        raise VirshMissing(
            "virsh is not installed there", where=host.name, fix=advise_install(Package.VIRSH, None)
        )
    return setup, said.strip()


def _explain(setup: str, said: str, node: str) -> LibvirtDown:
    socket, daemon = daemons.find_closed_socket(said), daemons.parse_daemons(setup).main
    if socket == daemons.MODULAR and (daemon is None or "libvirt" in daemons.list_sockets(setup)):
        # Without any socket, virsh only names its built-in default, so the set-up counts for more.
        daemon = daemons.MODULAR
    name = daemon or "libvirtd, or virtqemud"
    if socket is not None:
        error = LibvirtDown("libvirt is not running there", where=node, fix=f"start {name}")
    else:
        cause = cite(said.splitlines()[-1].removeprefix("error: "))
        error = LibvirtDown(
            f"virsh cannot connect there ({cause})", where=node, fix=f"check {name}"
        )
    error.daemon = daemon
    return error
