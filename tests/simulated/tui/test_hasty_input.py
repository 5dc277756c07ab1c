"""Input that arrives while a screen opens or closes. A fault is raised when the app ends."""

from __future__ import annotations

import time

import pytest
from textual.content import Content
from textual.events import Click
from textual.widgets import Button, Input, OptionList

from support.app_operator import BARS, at_the_app
from support.app_scene import writes
from support.random_input.terminal import RIGHT, click, key, mouse, pass_turns, resize, send
from tui.dialogs.confirm import ConfirmDialog
from tui.dialogs.content import Answer, Confirmation, plain
from tui.dialogs.notice import Dialog
from tui.palette import Palette
from tui.screens.main import MainScreen


async def propose_nothing(_variant):
    return Confirmation((plain("nothing"),), enter=Answer("Do it", lambda: None))


async def test_a_double_click_closes_only_its_dialog(backend, journal):
    async with at_the_app(backend, journal) as operator:
        await operator.press("e")
        await operator.until_sees("Ctrl-D Details")
        cancel = operator.app.screen.query_one("#cancel", Button)
        cancel.press()
        cancel.press()
        await operator.pilot.pause()
        assert operator.app.screen_stack == [operator.main]


async def test_a_covered_dialog_does_not_close_the_one_above(backend, journal):
    async with at_the_app(backend, journal) as operator:
        below, above = Dialog("below", Content()), Dialog("above", Content())
        await operator.app.push_screen(below)
        below.query_one(Button).press()
        await operator.app.push_screen(above)
        await operator.pilot.pause()
        assert operator.app.screen is above


async def test_the_boards_details_are_not_those_of_a_plan_that_opens(backend, journal):
    async with at_the_app(backend, journal) as operator:
        operator.main.action_start("evacuate")
        await operator.board.run_action("screen.details")
        await operator.until_sees("Ctrl-D Details")
        assert not operator.sees("crm_standby")


async def test_a_key_does_not_act_on_a_screen_without_widgets(backend, journal):
    async with at_the_app(backend, journal) as operator:
        operator.app.push_screen(Dialog("new", Content()))
        assert not await operator.app.run_action("screen.scroll(1)")


async def test_a_dialog_closes_before_it_was_drawn(backend, journal):
    async with at_the_app(backend, journal) as operator:
        for turns in range(0, 40, 4):
            operator.app.push_screen(Dialog("new", Content()))
            await pass_turns(turns)
            operator.app.pop_screen()
            await operator.pilot.pause()
        assert operator.app.return_code is None


async def test_a_menu_opens_while_the_app_quits(backend, journal):
    async with at_the_app(backend, journal) as operator:
        send(operator.app, key("q"), *click(operator.at("web1", below=BARS), RIGHT))
        await operator.pilot.pause()
    assert operator.app.return_code == 0


@pytest.mark.parametrize("opener", [":", "."])
async def test_paging_through_a_list_that_has_no_room(backend, journal, opener):
    async with at_the_app(backend, journal) as operator:
        send(operator.app, resize(2, 2))
        await operator.press(opener, "pagedown", "pagedown", "pageup")
        assert operator.app.screen.is_modal


async def test_a_click_on_a_command_that_has_just_left_the_palette(backend, journal):
    async with at_the_app(backend, journal) as operator:
        await operator.press(":", *"theme")
        await operator.until_sees("Theme: ")
        palette, at = operator.app.screen, operator.at("Theme: ")
        await operator.app.on_event(mouse(Click, at))
        palette.query_one(OptionList).clear_options()
        await operator.pilot.pause()
        assert operator.app.screen is palette


async def test_a_closed_palette_begins_no_search(backend, journal, monkeypatch):
    async with at_the_app(backend, journal) as operator:
        await operator.press(":", *"theme")
        await operator.until_sees("Theme: ")
        palette, searches = operator.app.screen, []
        monkeypatch.setattr(palette, "_gather_commands", searches.append)
        palette.post_message(mouse(Click, (0, operator.app.size.height - 1)))
        palette.post_message(Input.Changed(palette.query_one(Input), "web"))
        await operator.until(lambda: not palette.is_attached, "closed")
        assert not searches


async def test_a_click_on_a_line_that_has_just_been_removed(backend, journal):
    async with at_the_app(backend, journal) as operator:
        await operator.app.push_screen(Dialog("new", Content("some words")))
        await operator.until_sees("some words")
        at = operator.at("some words")
        await operator.app.get_widget_at(*at)[0].remove()
        send(operator.app, *click(at))
        await operator.pilot.pause()
        assert operator.app.return_code is None


async def test_a_click_from_before_the_plan_does_not_confirm_it(backend, journal):
    async with at_the_app(backend, journal) as operator:
        before = time.monotonic()
        await operator.press("e")
        await operator.until_sees("Ctrl-D Details")
        dialog = operator.app.screen
        at = dialog.query_one("#confirm").region.offset
        for event in click(at):
            event.time = before
            send(operator.app, event)
        await operator.pilot.pause()
        assert operator.app.screen is dialog
        send(operator.app, *click(at))
        await operator.until(lambda: bool(writes(operator)), "confirmed")


async def test_enter_while_the_plan_is_being_laid_out_does_not_confirm_it(backend, journal):
    async with at_the_app(backend, journal) as operator:
        dialog = ConfirmDialog("plan", propose_nothing, lambda: None)
        operator.app.push_screen(dialog)
        while dialog._proposal is None:
            await pass_turns(1)
        send(operator.app, key("enter"))
        await operator.pilot.pause()
        assert operator.app.screen is dialog
        assert operator.sees("before the plan was shown")


async def test_the_palette_opens_in_a_past_that_has_covered_another(backend, journal):
    async with at_the_app(backend, journal) as operator:
        await operator.press(":")
        await operator.app.push_screen(MainScreen(backend, journal, "the past"))
        await operator.press(":")
        assert isinstance(operator.app.screen, Palette)


async def test_the_palette_on_a_terminal_of_a_few_columns(backend, journal):
    async with at_the_app(backend, journal) as operator:
        for width in range(3, 9):
            send(operator.app, resize(width, 24))
            await operator.press(":", "pagedown", "escape")
            assert operator.app.return_code is None
