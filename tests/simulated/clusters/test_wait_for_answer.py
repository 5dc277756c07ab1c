"""A caller that cannot wait for a node's libvirt learns that it has not answered."""

from __future__ import annotations

from backends.clusters.simulated.backend import SimulatedBackend
from backends.model.cluster import HypervisorState, LibvirtStatus
from backends.model.replace import replace


async def test_a_libvirt_that_has_not_answered_yet_is_named_as_that() -> None:
    async with SimulatedBackend(speed=0) as backend:
        first, *others = backend.cluster.nodes
        silent = replace(first, hypervisor=LibvirtStatus())
        backend._states.publish(replace(backend.cluster, nodes=(silent, *others)))
        seen = (await backend.settled(within_s=0.05)).nodes
        assert seen[0].hypervisor.state is HypervisorState.UNKNOWN
        assert seen[0].hypervisor.reason == "it has not answered within 0.05 s"
        assert seen[1:] == tuple(others)
