"""Finds out how much memory stopped VMs will take. libvirt has forgotten their domains."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from backends.aio.threads import run_in_thread
from backends.analysis.moves.capacity import free_memory_bytes
from backends.backend import Backend
from backends.model.cluster import VM
from backends.model.errors import VmferryError
from backends.model.replace import replace

_WITHIN_S = 10.0


async def read_sizes(backend: Backend, targets: Mapping[str, str | None]) -> tuple[VM, ...]:
    """Return those of these VMs whose config file their target could read, with its size. A node
    whose free memory is not known is not asked, because it may be off."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.checks.guest.stored import file_probes, parse_files
    from backends.doctor.resources import parse_vms

    known = {node.name for node in backend.cluster.nodes if free_memory_bytes(node) is not None}
    asked = {vm: to for vm, to in targets.items() if to and to in known and backend.cluster.vm(vm)}
    if not asked:
        return ()
    try:
        async with asyncio.timeout(backend.limit_s(_WITHIN_S)):
            cib = await backend.configuration()
            resources = (await run_in_thread(parse_vms, cib, asked, backend.agents)).resources
            paths = {vm: own.config for vm, own in resources.items() if vm in asked and own.config}
            probes = {
                node: file_probes([path for vm, path in paths.items() if asked[vm] == node])
                for node in {asked[vm] for vm in paths}
            }
            answers = await backend.examine(probes)
    except (TimeoutError, VmferryError):
        return ()
    files = await run_in_thread(lambda: {node: parse_files(answers[node]) for node in answers})
    return tuple(
        replace(vm, memory_bytes=domain.memory_bytes, on_huge_pages=bool(domain.huge_pages))
        for vm in backend.cluster.vms
        if vm.id in paths
        and (domain := files[asked[vm.id]].get(paths[vm.id]))
        and domain.memory_bytes
    )
