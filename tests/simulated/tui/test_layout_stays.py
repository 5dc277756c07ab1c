"""No view and no panel makes the board jump."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import Operator, at_the_app
from tui.session.tasks import TaskList
from widgets.bars.tasks import Task
from widgets.base.marks import Tone
from widgets.board.layout import Layout


def cards_seen(operator: Operator) -> set[str]:
    """The VMs whose cards are wholly in sight."""
    viewport = operator.board.viewport
    found = set()
    for number in viewport.columns():
        cards = viewport.scene.columns[number].cards
        for index in viewport.cards(number):
            place = viewport.place(number, index)
            if viewport.clipped(place) == place:
                found.add(cards[index].vm.id)
    return found


def side_by_side(layout: Layout) -> int:
    return layout.bands[0].last


@pytest.mark.parametrize("size", [(110, 40), (120, 40), (160, 50), (180, 60)])
async def test_opening_details_moves_no_card_out_of_sight(
    journal: Journal, size: tuple[int, int]
) -> None:
    backend = SimulatedBackend(nodes=4, vms=20, seed=1, speed=0, scenario="calm")
    async with at_the_app(backend, journal, size=size) as operator:
        before, seen = operator.board.viewport.layout, cards_seen(operator)
        assert seen == {vm.id for vm in operator.backend.cluster.vms if vm.node}
        await operator.press("i")
        await operator.until_sees("vCPU")
        opened = operator.board.viewport
        assert opened.view.width < size[0]
        assert cards_seen(operator) == seen
        assert opened.layout.pitch == before.pitch
        assert side_by_side(opened.layout) == side_by_side(before)
        assert not operator.sees("m…"), "a number without its name rather than half a name"
        await operator.press("i")
        await operator.pilot.pause()
        assert operator.board.viewport.layout == before


async def test_details_leave_as_many_columns_as_could_be_read(journal: Journal) -> None:
    backend = SimulatedBackend(nodes=4, vms=24, seed=1, speed=0, scenario="calm")
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        before = operator.board.viewport
        await operator.press("i")
        await operator.until_sees("vCPUs")
        after = operator.board.viewport
        assert after.heads() == before.heads()
        assert after.layout.columns[-1].width == before.layout.columns[-1].width


async def test_where_details_take_half_the_lines_the_cursor_stays_in_sight(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        last = operator.board.viewport.scene.columns[0].cards[-1].vm.id
        operator.board.select(last)
        await operator.pilot.pause()
        before = operator.board.viewport.layout
        await operator.press("i")
        await operator.pilot.pause()
        assert operator.board.size.height < 12
        assert operator.board.viewport.layout.pitch == before.pitch
        assert last in cards_seen(operator)


@pytest.mark.parametrize("view", "2345t")
async def test_the_board_comes_back_as_it_was(
    backend: SimulatedBackend, journal: Journal, view: str
) -> None:
    """Also in the first frame: it is laid out before it has its size again."""
    async with at_the_app(backend, journal, size=(120, 40)) as operator:
        before = operator.board.viewport.layout
        await operator.press(view)
        await operator.pilot.pause()
        await operator.main.action_view("board")
        assert operator.board.viewport.layout == before
        await operator.pilot.pause()
        assert operator.board.viewport.layout == before


@pytest.mark.parametrize("size", [(80, 24), (80, 40), (120, 30)])
async def test_no_card_moves_when_tasks_take_lines(journal, size, monkeypatch) -> None:
    async with at_the_app(SimulatedBackend(4, 24, 1, 0, "calm"), journal, size) as operator:
        board = operator.board

        def places():
            counts = enumerate(board.viewport.layout.counts)
            return [board.viewport.place(c, card) for c, count in counts for card in range(count)]

        before, height = places(), board.size.height
        tasks = [Task(("working", Tone.BUSY))] * 3
        monkeypatch.setattr(TaskList, "current", lambda *_: tasks)
        await operator.until(lambda: board.size.height == height - 3, "covered")
        await operator.until_sees("working")
        assert places() == before


async def test_tasks_scroll_nothing_under_the_mouse(journal, monkeypatch) -> None:
    async with at_the_app(SimulatedBackend(4, 48, 1, 0, "calm"), journal, (80, 24)) as operator:
        board, height = operator.board, operator.board.size.height

        async def show_tasks(count: int) -> None:
            tasks = [Task(("working", Tone.BUSY))] * count
            monkeypatch.setattr(TaskList, "current", lambda *_: tasks)
            await operator.until(lambda: board.size.height == height - count, "resized")
            await operator.pilot.pause()

        await operator.press("end")
        await operator.pilot.hover(board, (25, 6))
        await show_tasks(7)
        assert board.scroll_y == 0
        board.scroll_to(y=4, animate=False, immediate=True)
        await show_tasks(0)
        assert board.scroll_y == 4
        assert board.allow_vertical_scroll
        await operator.pilot.hover(offset=(40, 0))
        await operator.until(lambda: board.scroll_y == 0, "scrolled back")


async def test_columns_of_unequal_width_show_the_same_facts(journal) -> None:
    async with at_the_app(SimulatedBackend(4, 8, 1, 0, "calm"), journal) as operator:
        for width in range(104, 132, 4):
            await operator.pilot.resize_terminal(width, 40)
            await operator.pilot.pause()
            y = operator.board.region.y + operator.board.viewport.place(0, 0).y
            assert operator.lines()[y + 1].count("vCPU") in (0, 4)


@pytest.mark.parametrize(
    ("nodes", "vms", "size", "pointed_at"),
    [
        (4, 24, (80, 24), 0),
        (4, 24, (80, 24), 1),
        (5, 15, (80, 24), 2),
        (8, 24, (80, 24), 1),
        (4, 24, (120, 32), 3),
    ],
)
async def test_no_card_leaves_the_pointer_during_an_evacuation(
    journal, nodes, vms, size, pointed_at
) -> None:
    async with at_the_app(SimulatedBackend(nodes, vms, 1, 0, "calm"), journal, size) as operator:
        board, runner = operator.board, operator.controller.runner

        def locate_cards():
            cards = enumerate(board.viewport.scene.columns[pointed_at].cards)
            return {card.vm.id: board.viewport.place(pointed_at, at) for at, card in cards}

        def check_and_see_end() -> bool:
            now = locate_cards()
            assert all(now[vm] == place for vm, place in before.items() if vm in now)
            return not runner.under_way

        before = locate_cards()
        await operator.pilot.hover(board, board.viewport.place(pointed_at, 0).offset)
        await operator.press("e")
        await operator.until_sees("Cancel")
        await operator.press("enter")
        await operator.until(lambda: bool(board.cluster.migrations), "migrating", step_s=1)
        await operator.until(check_and_see_end, "evacuated", step_s=2)
