"""Asks a host which node it is, and which others are members of its cluster."""

from __future__ import annotations

from collections.abc import Callable

from backends.clusters.ssh import Host, HostPool

_COMMAND = ("sh", "-c", "crm_node --list & crm_node --name; named=$?; wait; exit $named")
"""Prints the node's own name on a line, and a line for each node: id, name, `member` or `lost`."""


async def ask_node_names(host: Host, host_pool: HostPool, met: Callable[[str], None]) -> str | None:
    """Register the host under its node's name, and return that name; `None` if it does not say.

    `met` is then called for each member node, so that connections to them can open while
    Pacemaker's state is read.
    """
    answer = await host.run(_COMMAND)
    lines = [line.split() for line in answer.stdout.decode(errors="replace").splitlines()]
    node = next((words[0] for words in lines if len(words) == 1), None)
    if answer.exit_status != 0 or node is None:
        return None
    host_pool.register(node, host)
    for words in lines:
        match words:
            case [_, name, "member"]:
                met(name)
    return node
