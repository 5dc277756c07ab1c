"""Shuts the cluster down and starts it again on the board."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import Operator, at_the_app
from support.app_scene import confirm


async def choose(operator: Operator, action: str) -> None:
    await operator.main.run_action(f"start('{action}')")
    await operator.until_sees("Cancel")


async def test_a_new_board_starts_the_cluster_that_another_has_powered_off(
    journal: Journal,
) -> None:
    backend = SimulatedBackend(3, 5, 1, speed=0, scenario="calm")
    world, hosts = backend.world, backend.world.state.hosts
    before = {vm.id: vm.node for vm in world.cluster().vms}
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await choose(operator, "shutdown_cluster")
        await operator.press("ctrl+n")
        await operator.until_sees("vmferry powers off")
        await operator.type("SHUTDOWN")
        await confirm(operator)
        await operator.until(lambda: not any(e.alive for e in hosts.values()), "off", step_s=1)
    for node in hosts:
        world.boot(node)
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await operator.until_sees("the cluster was shut down")
        await choose(operator, "start_cluster")
        await operator.until_sees("5 VMs start")
        await confirm(operator)
        await operator.until(lambda: not backend.cluster.shutdown, "started", step_s=1)
    assert {vm.id: vm.node for vm in world.cluster().vms} == before
    assert not world.state.fencing
