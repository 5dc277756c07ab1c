"""Shuts the cluster down and starts it again on the board."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.scenarios import add_newcomer
from backends.journal.store import Journal
from backends.model.errors import WorkflowFailed
from backends.operations.resume import find_interrupted
from support.app_operator import Operator, at_the_app
from support.app_scene import confirm
from tui.dialogs.notice import error_content, fold_notice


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


async def power_off(operator: Operator) -> None:
    await choose(operator, "shutdown_cluster")
    await operator.press("ctrl+n")
    await operator.until_sees("[x] Ctrl-N also power off")
    await operator.type("SHUTDOWN")
    await confirm(operator)


async def click(operator: Operator, text: str) -> None:
    await operator.until_sees(text)
    await operator.pilot.click(offset=operator.at(text))


async def test_failed_shutdown_says_to_keep_the_storage_on_and_can_be_repeated(journal):
    backend = SimulatedBackend(3, 16, 1, speed=0, scenario="calm")
    add_newcomer(backend.world)
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await power_off(operator)
        await operator.until_sees("Stopping the cluster", step_s=0.25)
        await operator.until_sees("Shut down the cluster: not done", step_s=1)
        await operator.until_sees("SHUTDOWN INCOMPLETE  keep the storage on")
        assert operator.sees("What to do")
        assert operator.sees("wiki is still running on")
        assert operator.sees("Start again")
        assert not operator.sees("was shut down")

        backend.world.state.unmanaged.clear()
        await click(operator, "Retry")
        await operator.until_sees("vmferry powers off", step_s=1)


async def test_waiting_start_can_be_stopped_and_goes_on_without_a_node_once_confirmed(journal):
    backend = SimulatedBackend(3, 5, 1, speed=0, scenario="calm")
    world = backend.world
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await power_off(operator)
        await operator.until_sees("Cluster off", step_s=1)
        for alarm in ("✖", "online?", "unreachable", "Evacuate"):
            assert not operator.sees(alarm)
        assert {tab.title: tab.badge for tab in operator.main.switcher.tabs()}["Health"] is None
        world.boot("alpha")
        world.boot("bravo")
        await operator.until_sees("no response from charlie", step_s=1)

        async def start() -> None:
            await click(operator, "Start the cluster")
            await operator.until_sees("5 VMs start")
            await confirm(operator)
            await operator.until_sees("timeout in", step_s=0.25)

        await start()
        assert not operator.sees("Start the cluster")
        await operator.press("z")
        await operator.until_sees("Cluster off")
        assert not operator.controller.runner.under_way

        await start()
        await click(operator, "Skip nodes")
        await operator.until_sees("will fence charlie")
        assert not any(host.online for host in world.state.hosts.values())
        await confirm(operator)
        await operator.until_sees("running again with 5 VMs", step_s=1)
    assert [each.node for each in world.state.fencing] == ["charlie"]
    assert not find_interrupted(backend, journal).left_alone


def test_long_error_keeps_its_cause_and_its_advice():
    error = WorkflowFailed("wiki still runs; " * 80, fix="stop it")
    lines = fold_notice(error_content(error).plain + "\nweb1 is stopped" * 20, 56, 11)
    assert len(lines) == 11
    assert lines[0].startswith("wiki still runs")
    assert "What to do  stop it" in lines


async def test_nodes_of_the_demo_come_back_on():
    backend = SimulatedBackend(3, 0, 1, speed=0, scenario="calm")
    backend.restores_power = True
    async with backend:
        hosts = backend.world.state.hosts
        for name in hosts:
            backend.world.execute(("systemctl", "disable", "pacemaker"), name)  # as a shutdown does
            backend.world.execute(("systemctl", "poweroff"), name)
        await backend.refresh()
        assert not any(host.alive for host in hosts.values())
        await backend.advance(60)
        assert all(host.alive for host in hosts.values())
