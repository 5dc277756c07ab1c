"""Which of libvirt's daemons a node has, and which of them are stopped. Pure.

systemd starts a daemon at the first connection to its socket, and an idle one exits. So a daemon
without a process may be fine. It is stopped only if nothing listens on its socket.
"""

from __future__ import annotations

import re

from msgspec import Struct

MONOLITHIC = "libvirtd"
MODULAR = "virtqemud"
MAIN_DAEMONS = (MONOLITHIC, MODULAR)
_BESIDE_MODULAR = ("virtproxyd", "virtstoraged", "virtnetworkd", "virtsecretd", "virtnwfilterd")

SCRIPT = (
    "grep -hsE ' 00010000 .*/run/libvirt/|^ *stdio_handler' /proc/net/unix /etc/libvirt/qemu.conf;"
    " [ -r /etc/libvirt/qemu.conf ] || echo 'stdio_handler = unknown';"
    " echo /usr/sbin/*virt*d /etc/systemd/system/*.wants/*virt*d.*"
)
"""Prints the listening sockets, who writes QEMU's logs, the programs, and the enabled units."""
_LISTENING = re.compile(r" 00010000 .*/run/libvirt/(\w+)-sock$", re.MULTILINE)
_INSTALLED = re.compile(r"/usr/sbin/(\w+)")
_ENABLED = re.compile(r"\.wants/(\w+)\.")
_WITHOUT_VIRTLOGD = re.compile(r"^ *stdio_handler\W+(file|unknown)", re.MULTILINE)
_SOCKET = re.compile(r"/(\w+)-sock\b")
_DENIED = re.compile(r"denied|not permitted|authentication|authoriz|polkit", re.IGNORECASE)


class Daemons(Struct, frozen=True):
    main: str | None = None
    """The daemon that runs the guests, or is meant to: libvirtd or virtqemud."""
    stopped: tuple[str, ...] = ()
    """Other daemons that are installed, and accept no connection. Not every site needs them."""


def parse_daemons(text: str) -> Daemons:
    """Parse the output of `SCRIPT`."""
    listening, installed = list_sockets(text), set(_INSTALLED.findall(text))
    main = _find_main(listening, installed, set(_ENABLED.findall(text)))
    if listening.isdisjoint({MODULAR, "libvirt"}):
        return Daemons(main)  # libvirt is down as a whole, or has its sockets elsewhere.
    if "libvirt" in listening:
        listening.add("virtproxyd")  # It takes over the socket of libvirtd.
    expected = list(_BESIDE_MODULAR) if MODULAR in listening else []
    if not _WITHOUT_VIRTLOGD.search(text):
        expected.append("virtlogd")
    return Daemons(main, tuple(name for name in expected if name in installed - listening))


def list_sockets(text: str) -> set[str]:
    """Return the names of the listening sockets in the output of `SCRIPT`, without `-sock`."""
    return set(_LISTENING.findall(text))


def _find_main(listening: set[str], installed: set[str], enabled: set[str]) -> str | None:
    if MODULAR in listening:
        return MODULAR
    for names in (installed, enabled):
        candidates = names & {MONOLITHIC, MODULAR}
        if len(candidates) == 1:
            return candidates.pop()
    return MODULAR if listening.intersection(_BESIDE_MODULAR) else None


def has_no_connection(said: str) -> bool:
    """Return whether virsh could not connect, for whatever reason."""
    return "failed to connect to the hypervisor" in said


def is_down(said: str, *, is_root: bool) -> bool:
    """Return whether virsh's error shows that the resource agent could not connect either."""
    if not has_no_connection(said) or _DENIED.search(said):
        return False
    # A daemon answers in the node's language, so an unknown error may be a denial of this login.
    return is_root or find_closed_socket(said) is not None or "no connection driver" in said


def find_closed_socket(said: str) -> str | None:
    """Return the socket to which virsh, or virtproxyd for it, could not connect."""
    found = _SOCKET.search(said)
    return found[1] if found and not _DENIED.search(said) else None
