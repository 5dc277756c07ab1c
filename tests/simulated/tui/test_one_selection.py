"""A key acts on what is highlighted, in every view and for every action."""

from __future__ import annotations

from functools import partial

import pytest
from textual.widgets import Input

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import BARS, Operator, at_the_app, keys_of_view
from tui.action import ActionSpec, Scope
from tui.actions.menu import ActionMenu
from tui.actions.registry import ACTIONS
from tui.dialogs.modal import Modal
from tui.views.registry import VIEWS
from widgets.details.pane import Details
from widgets.doctor.view import DoctorView

KEYED = sorted(
    (offer for offer, _ in ACTIONS if offer.key and offer.about not in (Scope.CLUSTER, Scope.ANY)),
    key=lambda offer: offer.about is Scope.NODE,  # so that the cursor moves but once
)
VM, NODE = "legacy-erp", "charlie"
EMPTY = ("timeline", "commands", "queue", "logs")
"""Views in which nothing is highlighted where nothing has happened."""


async def highlight(operator: Operator, view: str, about: Scope) -> bool:
    """Go into the view and highlight something that is not what the board's cursor is on."""

    def highlighted() -> bool:
        selection = operator.main.selection
        if about is Scope.NODE:
            return (selection.node, selection.vm) == (NODE, None)
        return about.of(selection) == VM

    if view == "list" and about is Scope.NODE:
        view = "nodes"
    if operator.main.switcher.current_name != view:
        await operator.open(view)
    if about is Scope.DOMAIN:
        return False  # here each domain has a resource; test_adoption.py has one without
    if view not in ("board", "nodes" if about is Scope.NODE else "list") or highlighted():
        return highlighted()
    for step in range(120):
        if view == "board":
            operator.board.select(None if about is Scope.NODE else VM, NODE)
        else:  # rows may have changed places meanwhile
            await operator.press("down" if step % 40 else "home")
        await operator.pilot.pause()
        if highlighted():
            return True
    return False


def found_by_palette(operator: Operator, text: str) -> bool:
    """It stands there more than once: not only where it was typed."""
    return sum(text in line for line in operator.lines()) > 1


def answers(operator: Operator) -> list[str]:
    """What is told of an act: the titles of its dialogs, what a message says, a checklist."""
    dialogs = [screen for screen in operator.app.screen_stack[1:] if isinstance(screen, Modal)]
    titles = [str(screen.query_one("#dialog").border_title) for screen in dialogs]
    said = [f"{note.title} {note.message}" for note in operator.app._notifications]
    if answer := operator.main.query_one("MessageLine").answer:
        said.append(answer.plain)
    checklist = operator.main.switcher.current_name == "doctor" and not dialogs
    of = operator.main.query_one(DoctorView).selected_vm if checklist else None
    return [*titles, *said, *([of] if of else [])]


def keys_of(view: str) -> list[ActionSpec]:
    """Every key in the list; in the other views, where they work alike, one of each scope."""
    return KEYED if view == "list" else list({offer.about: offer for offer in KEYED}.values())


async def back_to_rest(operator: Operator) -> None:
    """No dialog is open, and nothing is said, as before the key."""
    while len(operator.app.screen_stack) > 1:
        await operator.press("escape")
        await operator.pilot.pause()
    operator.app.clear_notifications()
    operator.main.query_one("MessageLine").answer = None


@pytest.mark.parametrize("view", [tab.NAME for tab in VIEWS if tab.NAME not in EMPTY])
async def test_a_key_acts_on_what_is_highlighted_and_on_nothing_else(
    backend: SimulatedBackend, journal: Journal, view: str
) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        for offer in keys_of(view):
            await highlight(operator, view, offer.about)
            name = offer.about.of(operator.main.selection)
            await operator.press(offer.key)
            await operator.pilot.pause()
            if name is None:
                assert not operator.app.screen_stack[1:], (
                    f"nothing is highlighted: {offer.name} does nothing"
                )
                continue
            await operator.until(lambda: bool(answers(operator)), f"{offer.name} answers")
            assert all(name in answer for answer in answers(operator)), offer.name
            await back_to_rest(operator)


@pytest.mark.parametrize("view", EMPTY)
async def test_where_nothing_is_highlighted_no_key_does_anything(
    backend: SimulatedBackend, journal: Journal, view: str
) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        for offer in KEYED:
            await highlight(operator, view, offer.about)
            assert offer.about.of(operator.main.selection) is None
            await operator.press(offer.key)
            await operator.pilot.pause()
            assert operator.app.screen is operator.main, offer.name
            assert operator.main.switcher.current_name == view, offer.name


async def test_the_palette_acts_on_what_is_highlighted(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        for offer in (each for each in KEYED if each.about is not Scope.DOMAIN):
            assert await highlight(operator, "list", offer.about)
            name = offer.about.of(operator.main.selection)
            assert name is not None
            suits = operator.controller.actions[offer.name].suits(
                operator.main.cluster, operator.main.selection
            )
            await operator.press("colon")
            wanted = f"{offer.label}: {name}"
            operator.app.screen.query_one(Input).value = wanted
            await operator.pilot.pause()
            if suits:
                await operator.until(partial(found_by_palette, operator, wanted), "it is found")
                await operator.press("enter")
                await operator.until(lambda: bool(answers(operator)), f"an answer to {wanted}")
                assert all(name in answer for answer in answers(operator)), wanted
            else:
                assert not found_by_palette(operator, wanted)
            await back_to_rest(operator)


@pytest.mark.parametrize("about", [Scope.VM, Scope.NODE], ids=lambda each: each.value)
@pytest.mark.parametrize("view", ["board", "list"])
async def test_the_details_are_of_what_is_highlighted(
    backend: SimulatedBackend, journal: Journal, view: str, about: Scope
) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        assert await highlight(operator, view, about)
        await operator.press("i")
        name = VM if about is Scope.VM else NODE
        details = operator.main.query_one(Details)
        await operator.until(lambda: details.content.plain.startswith(name), "its details")


@pytest.mark.parametrize("about", [Scope.VM, Scope.NODE], ids=lambda each: each.value)
@pytest.mark.parametrize("view", ["board", "list"])
async def test_the_menu_is_about_what_is_highlighted(
    backend: SimulatedBackend, journal: Journal, view: str, about: Scope
) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        assert await highlight(operator, view, about)
        await operator.press("full_stop")
        await operator.until(lambda: isinstance(operator.app.screen, ActionMenu), "the menu")
        name = VM if about is Scope.VM else NODE
        assert name in str(operator.app.screen.query_one("#dialog").border_title)
        await operator.press("w")  # the keys that it shows work in it, too
        await operator.until_sees(f"Why {name}")


async def test_evacuate_empties_the_node_that_is_highlighted_in_a_table(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        assert await highlight(operator, "nodes", Scope.NODE)
        await operator.press("e")
        await operator.until_sees(f"Evacuate {NODE}")


async def test_marks_are_counted_and_win_over_the_cursor(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("x")
        await operator.until_sees("◉ 1 marked")
        operator.board.select("legacy-erp")
        await operator.press("m")
        await operator.pilot.pause()
        assert operator.board.dragging == ("web1",)


async def test_the_list_marks_and_picks_up_as_the_board_does(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        assert await highlight(operator, "list", Scope.VM)
        await operator.press("x")
        await operator.until_sees("◉ 1 marked")
        assert operator.board.marked == {VM}
        await operator.press("m")
        await operator.until(lambda: operator.board.dragging == (VM,), "in the hand")


async def test_a_right_click_opens_the_menu_of_what_is_pointed_at(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        for key, text, name in (
            ("1", "web2", "web2"),
            ("2", "mail", "mail"),
            ("1", "● charlie", "charlie"),
            ("3", "legacy-erp", "legacy-erp"),
        ):
            await operator.press(key)
            place = operator.at(text, below=BARS)
            await operator.pilot.click(offset=place, button=3)
            await operator.until(lambda: isinstance(operator.app.screen, ActionMenu), "the menu")
            selection = operator.main.selection
            assert name in (selection.vm, selection.node)
            x, y = place
            menu = operator.app.screen.query_one("#dialog")
            await operator.until(
                lambda menu=menu, y=y: y in (menu.region.y - 1, menu.region.bottom), "beside it"
            )
            assert menu.region.x <= x < menu.region.right
            await operator.press("escape")
            assert len(operator.app.screen_stack) == 1, "and it opens nothing else"


@pytest.mark.parametrize("view", [tab.NAME for tab in VIEWS if tab.NAME != "board"])
async def test_looking_at_another_view_leaves_the_cursor_of_the_board(
    backend: SimulatedBackend, journal: Journal, view: str
) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.board.select(VM)
        await operator.pilot.pause()
        before = operator.main.selection
        await operator.press(*keys_of_view(view), "down", "1")
        assert operator.main.selection == before
