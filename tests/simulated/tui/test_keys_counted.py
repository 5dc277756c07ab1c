"""How many keys an operator in a hurry needs."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.cluster import NodeState
from support.app_operator import at_the_app, keys_of_view
from support.app_scene import arrived, boots, colleague_moves, until_copying
from support.sizes import sized
from tui.views.registry import VIEWS
from widgets.board import Board


@pytest.mark.parametrize("scenario", ["failed", "unfit", "stubborn", "node-loss"])
async def test_the_sickest_thing_and_its_reason_take_two_keys(
    scenario: str, journal: Journal
) -> None:
    backend = SimulatedBackend(4, 16, 1, 0, scenario)
    async with at_the_app(backend, journal) as operator:
        health_monitor = operator.controller.health_monitor
        await operator.until(
            lambda: bool(health_monitor.assessment.health.urgent), "something wrong"
        )
        await operator.press("n")
        worst = health_monitor.assessment.health.urgent[0]
        await operator.until_sees(worst.text[:24])
        if worst.vm is not None:
            assert operator.main.selection.vm == worst.vm
        elif worst.node is not None:
            assert operator.main.selection.node == worst.node


async def test_any_vm_of_a_large_cluster_takes_its_name_and_one_key(journal: Journal) -> None:
    backend = SimulatedBackend(32, sized(2000, quick=200), 1, 0, "calm")
    async with at_the_app(backend, journal) as operator:
        names = sorted(vm.id for vm in operator.main.cluster.vms)
        for name in (names[0], names[len(names) // 2], names[-1], min(names, key=len)):
            await operator.press("slash")
            await operator.type(name)
            assert operator.main.selection.vm == name
            assert operator.sees(name)
            await operator.press("escape")


@pytest.mark.parametrize("view", VIEWS, ids=lambda tab: str(tab.NAME))
async def test_a_mistaken_move_is_stopped_with_three_keys_from_anywhere(
    view: object, journal: Journal
) -> None:
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    tab = next(tab for tab in VIEWS if tab is view)
    async with at_the_app(backend, journal) as operator:
        before = boots(operator)
        home = next(vm.node for vm in operator.main.cluster.vms if vm.id == "web1")
        colleague_moves(operator, "web1", "bravo")
        await until_copying(operator, "web1")
        operator.app.query_one(Board).select("web2")
        await operator.press(*keys_of_view(tab.NAME))
        await operator.press("a")
        await operator.until_sees("The guest keeps running on")
        await operator.press("enter")
        await operator.until(lambda: arrived(operator, "web1", str(home)), "back at rest")
        assert boots(operator) == before


async def test_a_node_is_emptied_with_a_reboot_by_the_word_and_three_keys(journal: Journal) -> None:
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    async with at_the_app(backend, journal) as operator:
        node = next(vm.node for vm in operator.main.cluster.vms if vm.id == "mail")
        operator.board.select(None, node)
        await operator.press("e")
        await operator.until_sees("Type REBOOT to")
        await operator.type("REBOOT")
        await operator.press("enter")
        await operator.until(
            lambda: not [vm for vm in operator.main.cluster.vms if vm.node == node], "empty"
        )
        assert node is not None
        there = operator.main.cluster.node(node)
        assert there is not None
        assert there.state is not NodeState.OFFLINE
