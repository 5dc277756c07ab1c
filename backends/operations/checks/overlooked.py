"""Finds a guest that Pacemaker's probe overlooks, because its node lacks the config file.

The agent reports such a guest as stopped. A start there fails, so Pacemaker goes on to start a
second instance on another node.
"""

from __future__ import annotations

import asyncio

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.model.cluster import LOST, VM, NodeKind
from backends.operations.checks.census import PROCESSES, list_guests, may_include
from backends.operations.checks.definitions import file_probe, lacks_file

_WITHIN_S = 5.0


async def why_overlooked(backend: Backend, vm: VM) -> str | None:
    """Return a message if the guest may run on a node that lacks its config file, where Pacemaker's
    probe would report it as stopped."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.resources import parse_vms

    parsed = await run_in_thread(parse_vms, await backend.configuration(), [vm.id], backend.agents)
    resource = parsed.resources.get(vm.id)
    if resource is None or (path := resource.config) is None:
        return None
    up = (node for node in backend.cluster.nodes if node.state not in LOST)
    nodes = [node.name for node in up if node.kind is not NodeKind.GUEST]
    answers = await asyncio.gather(*(_hides_guest(backend, node, vm, path) for node in nodes))
    for node, hides in zip(nodes, answers, strict=True):
        if hides:
            return f"its guest may still be running on {node}, which lacks {path}"
    return None


async def _hides_guest(backend: Backend, node: str, vm: VM, path: str) -> bool:
    """Return whether the node lacks the VM's config file, and may nevertheless run its guest."""
    try:
        async with asyncio.timeout(backend.limit_s(_WITHIN_S)):
            facts = await backend.collect(node, (file_probe(path), PROCESSES))
    except TimeoutError:
        return False  # Pacemaker's probe stands: a silent node must not keep a dead guest down.
    if not lacks_file(facts):
        return False
    guests = list_guests(facts)
    return guests is None or may_include(guests, vm, backend.cluster)
