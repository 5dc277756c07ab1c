"""The command line of virt-viewer, and what it cannot express.

virt-viewer logs in twice: libvirt's client asks where the screen is, and a plain `ssh` carries it.
The second login takes only user, host and port from the URI. The first one is read-only, so neither
needs sudo unless the screen is on a UNIX socket.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum
from urllib.parse import quote

from backends.model.access import Access
from backends.model.errors import Refused
from backends.pacemaker.xml import parse

PROGRAM = "virt-viewer"


class Listener(Enum):
    """Where QEMU offers a guest's screen."""

    PORT = "port"
    SOCKET = "socket"


def find_listener(vm: str, domain_xml: str) -> Listener:
    """Find where a running domain offers its screen. Raises `Refused` or `BadAnswer`."""
    devices = parse(domain_xml.encode(), f"the XML of {vm}").findall("devices/graphics")
    screen = next((each for each in devices if each.get("type") in ("vnc", "spice")), None)
    if screen is None:
        raise Refused(
            f"{vm} has no VNC or SPICE screen",
            fix="use its serial console, or add <graphics type='vnc'/> to its XML and restart it",
        )
    if screen.find("listen[@type='none']") is not None:
        raise Refused(
            f"the screen of {vm} listens nowhere, so SSH cannot carry it",
            fix="run `virt-viewer --attach` on its node, or let it listen on 127.0.0.1",
        )
    return Listener.PORT if screen.find("listen[@type='socket']") is None else Listener.SOCKET


def build_command(access: Access, domain: str, *options: str) -> tuple[str, ...]:
    return (PROGRAM, *options, "--connect", _build_uri(access), "--domain-name", "--", domain)


def _build_uri(access: Access) -> str:
    if access.is_local:
        return "qemu:///system"
    user = f"{quote(access.user, safe='')}@" if access.user else ""
    key = f"?keyfile={quote(str(access.identity.absolute()))}" if access.identity else ""
    return f"qemu+ssh://{user}{quote(_join_port(access), safe='[]:')}/system{key}"


def _join_port(access: Access) -> str:
    host = f"[{access.host}]" if ":" in access.host else access.host
    return f"{host}:{access.port}" if access.port else host


def name_destination(access: Access) -> str:
    """Write a login as ProxyJump takes it."""
    return f"{access.user}@{_join_port(access)}" if access.user else _join_port(access)


def list_file_settings(access: Access) -> Iterator[str]:
    """Yield the lines of ssh_config(5) that name the files of this login."""
    files = {
        "IdentityFile": access.identity,
        "UserKnownHostsFile": access.known_hosts,
        "Include": access.ssh_config,
    }
    for keyword, path in files.items():
        if path is not None:
            escaped = str(path.absolute()).replace("\\", "\\\\").replace('"', '\\"')
            yield f'{keyword} "{escaped}"'


def list_missing_settings(access: Access) -> list[str]:
    """List what ~/.ssh/config needs for a pasted command, because no URI can say it."""
    jump = [f"ProxyJump {name_destination(access.through)}"] if access.through else []
    return [*jump, *list_file_settings(access)]
