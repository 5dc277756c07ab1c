"""The board uses the room that there is, and neither a filter nor a stop rearranges it."""

from __future__ import annotations

import re

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import Assessment, HealthInputs
from backends.model.cluster import Cluster, VMState
from backends.model.replace import replace
from support.board_app import Hands, on_board
from support.core.clusters import NODES, make_cluster, vm
from widgets.board import Board

SMALL, LARGE = (80, 20), (200, 46)
"""What terminals of 80x24 and 200x50 leave for the board."""
SITES = [(4, 24, SMALL), (4, 24, LARGE), (8, 48, LARGE), (8, 300, LARGE)]


def make_site(nodes: int, vms: int) -> Cluster:
    return make_cluster(
        *(vm(f"guest-{number:03}", f"node{number % nodes}") for number in range(vms)),
        nodes=tuple(replace(NODES[1], name=f"node{number}") for number in range(nodes)),
    )


def read_names(hands: Hands) -> set[str]:
    return set(re.findall(r"guest-\d{3}", hands.screen_text()))


def locate_nodes(hands: Hands) -> object:
    viewport = hands.board.viewport
    heads = {name: viewport.place(at, None) for at, name in enumerate(viewport.scene.nodes)}
    return heads, viewport.layout.pitch, viewport.layout.lanes


async def test_a_large_screen_shows_300_vms_that_keys_and_mouse_reach() -> None:
    async with on_board(make_site(8, 300), LARGE) as hands:
        assert len(read_names(hands)) == 300
        await hands.press("end", "right", "x", "right", "x")
        assert hands.board.marked == {"guest-297", "guest-298"}
        await hands.mouse_down(hands.where("guest-298"))
        await hands.hover(hands.column("node7"))
        await hands.mouse_up(hands.column("node7"))
        [drop] = hands.said(Board.Dropped)
        assert (set(drop.vms), drop.node) == ({"guest-297", "guest-298"}, "node7")


async def test_as_many_rows_are_open_as_fit() -> None:
    async with on_board(make_site(8, 300), (160, 46)) as hands:
        assert len(read_names(hands)) >= 150
        assert len(hands.board.viewport.heads()) == 8


async def test_a_header_names_a_failed_vm_that_is_out_of_sight() -> None:
    site = make_site(8, 500)
    site = replace(site, vms=(*site.vms, vm("wiki", "node3", VMState.BLOCKED)))
    async with on_board(site, LARGE) as hands:
        hands.board.show(site, Assessment(judge_health(site, HealthInputs())))
        assert "✖ wiki" in hands.head("node3")


@pytest.mark.parametrize(("nodes", "vms", "size"), SITES)
async def test_a_filter_moves_no_node(nodes, vms, size) -> None:
    async with on_board(make_site(nodes, vms), size) as hands:
        before = locate_nodes(hands)
        hands.board.filter_text = "guest-003"
        assert read_names(hands) == {"guest-003"}
        assert locate_nodes(hands) == before


@pytest.mark.parametrize(("nodes", "vms", "size"), SITES)
async def test_stopping_vms_moves_no_node(nodes, vms, size) -> None:
    site = make_site(nodes, vms)
    async with on_board(site, size) as hands:
        before = locate_nodes(hands)
        for count in (1, vms // 2, vms):
            stopped = [vm(each.id, None, VMState.STOPPED) for each in site.vms[:count]]
            await hands.show(replace(site, vms=(*stopped, *site.vms[count:])))
            assert locate_nodes(hands) == before
