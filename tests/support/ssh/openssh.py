"""OpenSSH's own server on the loopback interface."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import asyncssh
import psutil

from support.waiting import PATIENCE_S

SSHD = Path("/usr/sbin/sshd")


@dataclass(frozen=True)
class OpenSshServer:
    port: int
    key: asyncssh.SSHKey
    process: psutil.Process


@asynccontextmanager
async def openssh_server(
    directory: Path, port: int, login_key: asyncssh.SSHKey, *lines: str
) -> AsyncIterator[OpenSshServer]:
    """A server of its own for root, with OpenSSH's defaults, and these lines before them."""
    key = asyncssh.generate_private_key("ssh-ed25519")
    key.write_private_key(str(directory / "host"))
    login_key.write_public_key(str(directory / "authorized"))
    for path in (directory / "host", directory / "authorized"):
        path.chmod(0o600)
    config = directory / "sshd_config"
    config.write_text(
        "\n".join(lines) + "\n"
        "ListenAddress 127.0.0.1\n"
        f"Port {port}\n"
        f"HostKey {directory}/host\n"
        f"AuthorizedKeysFile {directory}/authorized\n"
        "PidFile none\nUsePAM no\nStrictModes no\nPermitRootLogin yes\nUseDNS no\n"
        f"LogLevel ERROR\nSetEnv HOME={directory} PATH={directory}/bin:/usr/bin:/bin\n"
    )
    os.makedirs("/run/sshd", exist_ok=True)  # noqa: PTH103
    process = await asyncio.create_subprocess_exec(
        SSHD, "-D", "-e", "-f", str(config), stderr=asyncio.subprocess.DEVNULL
    )
    try:
        await _answers(port)
        yield OpenSshServer(port, key, psutil.Process(process.pid))
    finally:
        process.terminate()
        await process.wait()


async def _answers(port: int) -> None:
    async with asyncio.timeout(PATIENCE_S):
        while True:
            try:
                _, writer = await asyncio.open_connection("127.0.0.1", port)
            except ConnectionRefusedError:
                await asyncio.sleep(0.02)
            else:
                writer.close()
                await writer.wait_closed()
                return
