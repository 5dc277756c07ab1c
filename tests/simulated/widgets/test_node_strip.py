"""Nodes outside the visible part of the board are in the strip below, with their problems."""

from __future__ import annotations

import pytest
from textual.geometry import Offset

from backends.model.cluster import Cluster, NodeState
from backends.model.plan import Verdict, VerdictKind
from backends.model.replace import replace
from support.board_app import Hands, on_board
from support.sample_clusters import make_cluster, with_node
from widgets.base.marks import NODE_MARKS
from widgets.board import Board

NARROW = (80, 24)


def overview(hands: Hands) -> str:
    """The line below the columns."""
    assert hands.board.viewport.partial
    return hands.board.render_line(hands.board.viewport.view.height).text


def losing(cluster: Cluster, name: str) -> Cluster:
    node = cluster.node(name)
    assert node is not None
    return with_node(cluster, replace(node, state=NodeState.UNCLEAN))


async def test_there_is_no_line_where_all_nodes_are_seen() -> None:
    async with on_board(make_cluster(3, 9)) as hands:
        assert not hands.board.viewport.partial
        assert hands.board.viewport.view == hands.board.size


@pytest.mark.parametrize("size", [NARROW, (100, 30), (160, 32)])
async def test_the_nodes_that_are_not_seen_are_named(size: tuple[int, int]) -> None:
    async with on_board(make_cluster(32, 320), size=size) as hands:
        seen = hands.board.viewport.heads()
        following = f"node{len(seen) + 1:02}"
        assert 0 < len(seen) < 32
        assert f"{following} " in overview(hands)
        hands.board.select(None, "node32")
        await hands.pilot.pause()
        assert "node01" not in hands.board.viewport.heads()
        assert "↑ " in overview(hands)


async def test_a_click_leads_to_a_node() -> None:
    async with on_board(make_cluster(32, 64), size=NARROW) as hands:
        y = hands.board.viewport.view.height
        hidden = hands.board.viewport.beyond()[1][0].name
        await hands.mouse_down((overview(hands).index(hidden), y))
        assert hands.board.selection.node == hidden
        assert hidden in hands.board.viewport.heads()
        cells = overview(hands).index("↑")
        assert cells >= 0
        first = (hands.board.viewport.view.width - 32) // 2
        await hands.mouse_down((first + 31, y))
        assert hands.board.selection.node == "node32"


async def test_trouble_beyond_is_named_first() -> None:
    cluster = losing(make_cluster(30, 60), "node29")
    async with on_board(cluster, size=NARROW) as hands:
        assert NODE_MARKS[NodeState.UNCLEAN].glyph in overview(hands)


async def test_each_node_says_its_verdict_and_takes_a_drop() -> None:
    async with on_board(make_cluster(30, 60), size=NARROW) as hands:
        at = hands.where("web01")
        await hands.mouse_down(at)
        await hands.hover((at[0] + 3, at[1]))
        hands.board.show_verdicts(
            {f"node{n:02}": Verdict(("web01",), f"node{n:02}", VerdictKind.REBOOT)
             for n in range(2, 31)}
        )  # fmt: skip
        await hands.pilot.pause()
        assert overview(hands).count("⊘") == 29
        last = Offset(overview(hands).rindex("⊘"), hands.board.viewport.view.height)
        await hands.hover(last)
        assert hands.board.target == "node30"
        await hands.mouse_up(last)
        assert [d.node for d in hands.said(Board.Dropped) if isinstance(d, Board.Dropped)] == [
            "node30"
        ]


async def test_a_lost_node_is_loud_and_the_board_stays_with_the_cursor() -> None:
    """What a key acts on is in sight, whatever happens elsewhere."""
    cluster = make_cluster(30, 60)
    async with on_board(cluster, size=NARROW) as hands:
        seen, selected = hands.board.viewport.heads(), hands.board.selected_vm
        await hands.show(losing(cluster, "node29"))
        assert hands.board.viewport.heads() == seen
        assert hands.board.selected_vm == selected
        assert NODE_MARKS[NodeState.UNCLEAN].glyph in overview(hands)
        hands.board.select(None, "node29")
        await hands.pilot.pause()
        assert hands.head("node29").startswith("┏")
        assert hands.head("node28").startswith(" ›")


async def test_the_selected_node_is_expanded_and_stays_in_sight_at_any_size() -> None:
    cluster = make_cluster(30, 120)
    async with on_board(cluster, size=NARROW) as hands:
        for name, size in (("node17", (91, 24)), ("node30", (60, 16)), ("node02", (100, 30))):
            hands.board.select(None, name)
            await hands.pilot.resize_terminal(*size)
            await hands.pilot.pause()
            visible = {vm.id for vm in cluster.vms if f" {vm.id} " in hands.screen_text()}
            assert visible == {vm.id for vm in cluster.vms if vm.node == name}
