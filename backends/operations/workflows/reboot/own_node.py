"""Find the node on which vmferry itself runs, and explain what happens when it goes down."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import Struct

from backends.backend import Backend
from backends.model.plan import Command
from backends.model.reboot import RollingReboot
from backends.operations.workflows.reboot.boot_id import read_boot_ids
from backends.operations.workflows.reboot.journal import GO_ON


class OwnNode(Struct, frozen=True):
    """The node on which vmferry itself runs, as far as that is known."""

    name: str | None = None
    unanswered: tuple[str, ...] = ()
    """The nodes on which vmferry may run, because their boot ids could not be read."""


async def find_own_node(backend: Backend, nodes: Collection[str]) -> OwnNode:
    """Find out on which of these nodes vmferry runs.

    It compares boot ids. Unlike host names, they also match if the node is reached over SSH under
    another name, or if vmferry runs in a container there.
    """
    if (own := backend.own_boot_id()) is None:
        return OwnNode()
    found = await read_boot_ids(backend, nodes)
    if name := next((node for node in nodes if found[node] == own), None):
        return OwnNode(name)
    return OwnNode(unanswered=tuple(node for node in nodes if found[node] is None))


def warn_of_own_reboot(
    own: OwnNode, reboot: RollingReboot, due: Collection[str]
) -> tuple[str, ...]:
    """Warn if vmferry runs, or may run, on one of the nodes that it still has to reboot."""
    if not reboot.command:
        return ()
    if own.name is not None and own.name in due:
        return (describe_own_reboot(reboot, own.name),)
    return _describe_doubt([node for node in own.unanswered if node in due])


def describe_own_reboot(reboot: RollingReboot, node: str) -> str:
    """Say that vmferry ends with the reboot of this node, and how to continue."""
    return (
        f"vmferry runs on {node} and will exit when {node} reboots. "
        f"{_describe_next_steps(node, reboot.starts_on(node), GO_ON)} as the same user. "
        f"Until then, {node} stays in standby"
    )


def warn_of_own_fencing(own: OwnNode, start: Sequence[Command]) -> tuple[str, ...]:
    """Warn if vmferry runs, or may run, on the node that is to be fenced."""
    if (node := own.name) is None:
        return _describe_doubt(own.unanswered)
    return (
        f"vmferry runs on {node} and will die when the power is cut, so it cannot check the "
        "result. To have the result checked, run the test from another machine. "
        f"{_describe_next_steps(node, start, f'vmferry unstandby {node}')}",
    )


def _describe_doubt(nodes: Sequence[str]) -> tuple[str, ...]:
    """Return a warning for each of these silent nodes that vmferry may be running on it."""
    return tuple(
        f"the boot id of {node} is unknown: if vmferry runs there, it will go down with {node}"
        for node in nodes
    )


def _describe_next_steps(node: str, start: Sequence[Command], last: str) -> str:
    """Say which commands the operator has to run on the node once it is back."""
    steps = ", then ".join(f"`{step}`" for step in (*start, last))
    return f"When {node} is back, run {steps} there"
