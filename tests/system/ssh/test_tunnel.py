"""How a node's libvirt is reached, and the message if it cannot be."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from backends.clusters.hypervisor.daemon import LibvirtDown
from backends.clusters.hypervisor.tunnel import choose_relay, libvirt_socket
from backends.clusters.ssh import LocalHost
from backends.command_log import CommandLog
from backends.model.errors import NotPermitted

SOCKET = "/run/libvirt/libvirt-sock"


@pytest.fixture
async def here() -> AsyncIterator[LocalHost]:
    host = LocalHost("here", CommandLog())
    yield host
    await host.close()


async def greeting(path: Path) -> bytes:
    reader, writer = await asyncio.open_unix_connection(path)
    writer.write(b"\n")
    try:
        return await reader.read()
    finally:
        writer.close()


async def test_the_daemon_that_listens_is_reached_whichever_it_is(
    here: LocalHost, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A socket that a daemon has left behind is nobody's."""
    left, modular, absent = (str(tmp_path / name) for name in ("left", "modular", "absent"))
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind(left)

    def greet(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"libvirt")
        writer.close()

    server = await asyncio.start_unix_server(greet, modular)
    for sockets in ((left, modular), (modular, left)):
        async with libvirt_socket(here, sockets) as path:
            assert await greeting(path) == b"libvirt"
    server.close()
    (tmp_path / "virsh").write_text("#!/bin/sh\necho failed to connect to the hypervisor; exit 1")
    (tmp_path / "virsh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    with pytest.raises(LibvirtDown, match="virsh cannot connect there"):
        async with libvirt_socket(here, (left, absent)):
            pass


@pytest.mark.parametrize(
    ("found", "command"),
    [
        (f"open {SOCKET} /usr/bin/virt-ssh-helper", "/usr/bin/virt-ssh-helper qemu:///system"),
        (f"open {SOCKET} /bin/nc", f"/bin/nc -U {SOCKET}"),
        (f"open {SOCKET} /usr/bin/socat", f"/usr/bin/socat - UNIX-CONNECT:{SOCKET}"),
        (f"open {SOCKET}", None),
    ],
)
def test_bytes_are_passed_on_by_what_the_node_has(found: str, command: str | None) -> None:
    chosen = choose_relay([found.split()], "alpha")
    assert (" ".join(chosen) if chosen else None) == command


def test_a_login_that_may_not_open_the_socket_is_told_what_helps() -> None:
    with pytest.raises(NotPermitted, match=f"may not open {SOCKET}.*--sudo"):
        choose_relay([["closed", SOCKET]], "alpha")
