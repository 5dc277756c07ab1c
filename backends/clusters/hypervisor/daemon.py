"""Finds out whether a node's libvirt is down, in the way that the resource agent would.

A listening socket proves nothing: virtproxyd accepts connections while virtqemud is stopped.
"""

from __future__ import annotations

import re

from backends.clusters.ssh import Host
from backends.model.errors import NotPermitted, VmferryError
from backends.model.failures import cite

GET_PERMISSION = "use --sudo, log in as root, or add the login to the group libvirt"

_CONNECT = 'LC_ALL=C virsh -q -c qemu:///system uri 2>&1; echo "$?"'
_NOT_INSTALLED = "127"
_DENIED = re.compile(r"denied|not permitted|authentication|authoriz|polkit", re.IGNORECASE)
_NOBODY_LISTENS = re.compile(r"/(\w+)-sock': (?:No such file|Connection refused)")


class LibvirtDown(VmferryError):
    """Seen on the node itself: libvirt does not run or does not answer. Guests may still run."""


async def check_daemon(host: Host) -> None:
    """Raise `LibvirtDown` or `NotPermitted` if virsh on the node cannot connect.

    Raises `Unreachable` or `TimedOut` if that is not known.
    """
    answer = await host.run(("sh", "-c", _CONNECT))
    said, _, status = answer.stdout.decode(errors="replace").strip().rpartition("\n")
    if error := _explain(status, said.strip(), host.name):
        raise error


def _explain(status: str, said: str, node: str) -> VmferryError | None:
    if status == _NOT_INSTALLED:
        return LibvirtDown("virsh is not installed there", where=node, fix="install libvirt")
    if "failed to connect to the hypervisor" not in said:
        return None
    if _DENIED.search(said):
        # The resource agent runs as root, so it may well be able to connect.
        return NotPermitted(
            "this login may not open libvirt's socket", where=node, fix=GET_PERMISSION
        )
    if socket := _NOBODY_LISTENS.search(said):
        # libvirt-sock belongs to the monolithic daemon, or to the proxy of the modular ones.
        daemon = "libvirtd, or virtqemud" if socket[1] == "libvirt" else socket[1]
        return LibvirtDown("libvirt is not running there", where=node, fix=f"start {daemon}")
    cause = cite(said.splitlines()[-1].removeprefix("error: "))
    fix = "check libvirtd, or virtqemud"
    return LibvirtDown(f"virsh cannot connect there ({cause})", where=node, fix=fix)
