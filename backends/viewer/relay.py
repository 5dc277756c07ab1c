"""Checks for the program with which a node passes a screen on to ssh."""

from __future__ import annotations

from backends.backend import Backend
from backends.model.distribution import Package, advise_install
from backends.model.errors import Refused
from backends.model.findings import NO_ANSWER, Probe

_NAME = "screen relay"
_PROBE = Probe.of(_NAME, "sh", "-c", "command -v socat || command -v nc || echo none")


async def require_relay(backend: Backend, node: str) -> None:
    """Raise `Refused` if the node is known to have none: virt-viewer would not name the cause."""
    facts = await backend.collect(node, [_PROBE])
    if facts.outputs.get(_NAME, NO_ANSWER).stdout.strip() == "none":
        raise Refused(
            "virt-viewer needs nc or socat on the node",
            where=node,
            fix=advise_install(Package.NETCAT, None),
        )
