"""Access to the nodes of a live cluster, for its history."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.backend import CommandResult
from backends.clusters.live.config_files import search_configs
from backends.clusters.live.fetch import fetch_state
from backends.clusters.live.members import ask_node_names
from backends.clusters.ssh import Host, HostPool
from backends.history.remote import HistorySource, NodeHistory
from backends.model.cluster import NodeKind
from backends.pacemaker.agents import Agents


class SshHistorySource(HistorySource):
    """`shared`: the host pool belongs to the caller, who closes it and may replace it later."""

    def __init__(self, host_pool: Callable[[], HostPool], *, shared: bool = False) -> None:
        self._host_pool = host_pool
        self._shared = shared
        self._nodes: tuple[str, ...] = ()

    @property
    def nodes(self) -> tuple[str, ...]:
        return self._nodes

    async def open(self) -> None:
        await self._host_pool().start_with(self._list_nodes)

    async def _list_nodes(self, host: Host) -> None:
        host_pool = self._host_pool()
        await ask_node_names(host, host_pool, lambda node: host_pool.host(node).start_connecting())
        status = (await fetch_state(host)).status
        self._nodes = tuple(n.name for n in status.nodes if n.kind is NodeKind.MEMBER)

    async def close(self) -> None:
        if not self._shared:
            await self._host_pool().close()

    async def ask(
        self, node: str | None, argv: Sequence[str], stdin: bytes = b"", *, timeout_s: float = 10.0
    ) -> CommandResult:
        host_pool = self._host_pool()
        host = await host_pool.first_reachable() if node is None else host_pool.host(node)
        return await host.run(argv, stdin=stdin, timeout_s=timeout_s)

    async def search_configs(self, files: Sequence[str]) -> bytes:
        return await search_configs(await self._host_pool().first_reachable(), files)


def node_history(host_pool: Callable[[], HostPool], agents: Agents) -> NodeHistory:
    """Return the history that the nodes have recorded, read through a host pool of the caller."""
    return NodeHistory(SshHistorySource(host_pool, shared=True), agents)
