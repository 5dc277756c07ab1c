"""A new cluster state repaints what has changed, and keeps the selection and the drag."""

from __future__ import annotations

import pytest
from textual.widget import Widget

from backends.model.cluster import Cluster
from backends.model.replace import replace
from support.board_app import Hands, assessment, on_board
from support.sample_clusters import make_cluster, migrating, node, vm, with_node, with_vm
from widgets.board import Board

pytestmark = pytest.mark.painted


def seen(hands: Hands) -> list[str]:
    """The screen as the compositor has it: what a stale repaint would leave behind shows here."""
    return [
        "".join(segment.text for segment in strip)
        for strip in hands.app.screen._compositor.render_strips()
    ]


def moved(cluster: Cluster, name: str, to: str) -> Cluster:
    known = cluster.vm(name)
    assert known is not None
    return with_vm(cluster, replace(known, node=to, nodes=(to,)))


async def test_the_selection_follows_the_vm_to_its_new_node() -> None:
    async with on_board(make_cluster()) as hands:
        hands.board.select("web01")
        hands.app.said.clear()
        await hands.show(moved(make_cluster(), "web01", "node03"))
        assert (hands.board.selected_vm, hands.board.selection.node) == ("web01", "node03")
        assert isinstance(said := hands.said(Board.SelectionChanged)[-1], Board.SelectionChanged)
        assert (said.vm, said.node) == ("web01", "node03")


async def test_a_selected_vm_stays_in_sight_on_its_new_node() -> None:
    cluster = make_cluster(12, 120)
    async with on_board(cluster, size=(80, 24)) as hands:
        hands.board.select("web01")
        assert "web01" in hands.screen_text()
        await hands.show(moved(cluster, "web01", "node12"))
        assert "web01" in hands.screen_text()


@pytest.mark.parametrize("key", ["enter", "escape"])
async def test_a_drag_to_a_far_node_ends_where_it_began(key: str) -> None:
    async with on_board(make_cluster(30, 120), size=(80, 24)) as hands:
        hands.board.select("web01")
        await hands.press("m", *"node30")
        assert hands.board.cursor_at is None, "out of sight"
        await hands.press(key)
        assert not hands.board.dragging
        assert hands.board.cursor_at is not None


async def test_a_state_that_comes_while_the_board_shrinks_leaves_the_cursor_in_sight() -> None:
    async with on_board(make_cluster(vms=15), size=(80, 24)) as hands:
        board = hands.board
        last = board.viewport.scene.columns[0].cards[-1].vm.id
        board.select(last)
        board.hold(True)
        board.styles.height = 9
        board.screen._clear_arrangement_cache()
        board.screen._refresh_layout()
        board.show(board.cluster)
        await hands.pilot.pause()
        viewport = board.viewport
        assert viewport.view.height == 9
        spot = viewport.scene.find(last)
        assert spot is not None
        assert viewport.clipped(viewport.place(*spot)) == viewport.place(*spot)


async def test_a_vanished_selection_leaves_its_neighbour_selected() -> None:
    cluster = make_cluster()
    async with on_board(cluster) as hands:
        hands.board.select("proxy01")
        gone = tuple(known for known in cluster.vms if known.id != "proxy01")
        await hands.show(replace(cluster, vms=gone))
        assert hands.board.selection.node == "node01"
        assert hands.board.selected_vm == "web01"


async def test_a_carried_vm_that_vanishes_is_put_back() -> None:
    cluster = make_cluster()
    async with on_board(cluster) as hands:
        hands.board.select("web01")
        await hands.press("m", "right")
        gone = tuple(known for known in cluster.vms if known.id != "web01")
        await hands.show(replace(cluster, vms=gone))
        assert not hands.board.dragging
        assert hands.said(Board.PutBack)
        await hands.press("enter")
        assert not hands.said(Board.Dropped)


async def test_a_carried_vm_that_begins_to_migrate_is_put_back() -> None:
    async with on_board(make_cluster()) as hands:
        await hands.mouse_down(hands.where("web01"))
        await hands.hover(hands.column("node02"))
        await hands.show(migrating(make_cluster(), "web01", "node03"))
        assert not hands.board.dragging
        assert hands.app.mouse_captured is None
        await hands.mouse_up(hands.column("node02"))
        assert not hands.said(Board.Dropped)


async def test_a_target_that_disappears_is_none() -> None:
    cluster = make_cluster(4, 9)
    async with on_board(cluster) as hands:
        hands.board.select("web01")
        await hands.press("m", "e", "0", "4")
        assert hands.board.target == "node04"
        left = tuple(known for known in cluster.nodes if known.name != "node04")
        await hands.show(replace(cluster, nodes=left))
        assert hands.board.dragging == ("web01",)
        assert hands.board.target is None


async def test_a_filter_hides_nothing_from_the_hand() -> None:
    async with on_board(make_cluster()) as hands:
        hands.board.select("web01")
        await hands.press("m", "right")
        hands.board.filter_text = "db"
        await hands.show(make_cluster(seed=2))
        assert hands.board.dragging == ("web01",)


async def test_the_screen_is_always_what_a_full_repaint_would_draw() -> None:
    states = [
        make_cluster(3, 30, seed=1),
        make_cluster(3, 30, seed=2),
        with_vm(make_cluster(3, 30, seed=2), vm("web01", "node01", cpu_percent=99.0)),
        migrating(make_cluster(3, 30, seed=2), "web01", "node02"),
        migrating(make_cluster(3, 30, seed=3), "web01", "node02", 80.0),
        moved(make_cluster(3, 30, seed=3), "web01", "node02"),
        with_node(make_cluster(3, 30, seed=3), node("node02", cpu_percent=None)),
        make_cluster(4, 30, seed=4),
        make_cluster(3, 31, seed=4),
    ]
    async with on_board(states[0], size=(100, 30)) as hands:
        for number, cluster in enumerate(states):
            await hands.show(replace(cluster, taken_at=float(number)))
            await hands.press("down")
            shown = seen(hands)
            Widget.refresh(hands.board)
            hands.board._looks_anew()
            await hands.pilot.pause()
            assert seen(hands) == shown


async def test_an_equal_state_repaints_nothing() -> None:
    async with on_board(make_cluster(3, 30)) as hands:
        await hands.show(make_cluster(3, 30))
        hands.board._dirty_regions.clear()
        hands.board.show(make_cluster(3, 30), assessment(make_cluster(3, 30)))
        assert not hands.board._dirty_regions


async def test_a_hint_of_the_past_is_kept_for_each_node() -> None:
    async with on_board(make_cluster(), size=(120, 40)) as hands:
        for second, percent in enumerate((0.0, 50.0, 99.0)):
            busy = with_node(make_cluster(at=10.0 + second), node("node02", cpu_percent=percent))
            await hands.show(busy)
        assert "▁▅█" in hands.head("node02")


async def test_the_selection_goes_to_a_match_when_the_filter_hides_it() -> None:
    async with on_board(make_cluster()) as hands:
        hands.board.select("web01")
        hands.board.filter_text = "db"
        await hands.pilot.pause()
        selected = hands.board.selected_vm
        assert selected is not None and "db" in selected


async def test_a_corrected_filter_selects_what_it_finds() -> None:
    async with on_board(make_cluster()) as hands:
        hands.board.select("web01")
        hands.board.filter_text = "web01x"
        await hands.pilot.pause()
        assert hands.board.selected_vm is None
        hands.board.filter_text = "web01"
        await hands.pilot.pause()
        assert hands.board.selected_vm == "web01"


@pytest.mark.parametrize("size", [(60, 20), (80, 24)])
async def test_what_a_filter_finds_is_visible_wherever_the_board_was_scrolled(
    size: tuple[int, int],
) -> None:
    async with on_board(make_cluster(12, 120), size=size) as hands:
        hands.board.select(None, "node12")
        await hands.pilot.pause()
        first = hands.board.cluster.vms[0].id
        hands.board.filter_text = first
        await hands.pilot.pause()
        assert first in hands.screen_text()
        hands.board.filter_text = ""
        await hands.pilot.pause()
        assert first in hands.screen_text()
