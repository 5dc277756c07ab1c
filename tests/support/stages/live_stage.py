"""The real cluster of the lab, for the suite."""

from __future__ import annotations

import asyncio
from contextlib import AbstractContextManager
from typing import Self

from backends.clusters.live.backend import LiveBackend
from backends.clusters.ssh import Login
from lab import Lab
from lab.pace import slowed
from support.stages.stage import Stage


class LiveStage(Stage):
    migratable = "web1"
    rebooting = "db1"

    def __init__(self, lab: Lab, *, read_only: bool = False) -> None:
        self._lab = lab
        login = Login(
            user=lab.user,
            sudo=lab.is_enterprise,
            ssh_config=lab.ssh_config,
            known_hosts=lab.known_hosts,
            identity=lab.identity,
        )
        self.backend = LiveBackend([lab.nodes[0]], login, read_only=read_only)

    async def __aenter__(self) -> Self:
        await self.backend.open()
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.backend.close()

    async def outside(self, node: str, *argv: str) -> None:
        await asyncio.to_thread(self._lab.run, node, *argv)

    async def stop_libvirt(self, node: str) -> None:
        await asyncio.to_thread(self._lab.stop_libvirtd, node)

    async def start_libvirt(self, node: str) -> None:
        await asyncio.to_thread(self._lab.start_libvirtd, node)

    async def kill(self, node: str) -> None:
        await asyncio.to_thread(self._lab.kill, node)

    async def boots(self, vm: str) -> int:
        guest = await asyncio.to_thread(self._lab.wait_guest, vm)
        return guest.boots

    def log_readers(self, node: str) -> int:
        """With the processes that its script starts: `tail` waits for lines that may never come."""
        words = ("pgrep", "-c", "-f", "vmferry-logs|^tail |^sed -u|^journalctl")
        return int(self._lab.run(node, *words, check=False))

    def unhurried(self, vm: str) -> AbstractContextManager[None]:
        return slowed(self._lab, vm)
