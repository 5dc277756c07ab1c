"""The help: one page with a search."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import Operator, at_the_app
from tui.actions.registry import SPECS
from tui.dialogs.chapters import Chapter, Entry, lines, matching_chapters
from tui.dialogs.help import HelpScreen


async def open_help(operator: Operator) -> None:
    await operator.press("question_mark")
    await operator.until(lambda: isinstance(operator.app.screen, HelpScreen), "help")
    await operator.pilot.pause()


async def test_it_is_one_page_with_the_keys_of_the_view_in_sight(backend, journal) -> None:
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        for view, key in (("board", "Mark"), ("list", "Sort"), ("queue", "Sooner")):
            await operator.open(view)
            await open_help(operator)
            assert operator.sees(key) and operator.sees("⊘ move reboots")
            assert operator.sees("To move a VM, drag it")
            assert operator.app.screen.query_one("VerticalScroll").max_scroll_y == 0
            for spec in SPECS.values():
                assert not spec.key or operator.sees(f"{spec.key} {spec.label}"), spec
            await operator.press("escape")


async def test_typing_searches_and_escape_first_ends_the_search(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await open_help(operator)
        await operator.type("quit")
        await operator.until_sees("/ quit")
        assert not operator.sees("One page up")
        await operator.press("backspace", "escape")
        await operator.pilot.pause()
        assert not operator.sees("/ qui")
        assert isinstance(operator.app.screen, HelpScreen)
        await operator.press("escape")
        await operator.until(lambda: operator.app.screen is operator.main, "closed")


async def test_it_finds_the_past(backend: SimulatedBackend, journal: Journal) -> None:
    async with at_the_app(backend, journal) as operator:
        await open_help(operator)
        await operator.type("past")
        await operator.until_sees("the board before the last change")


CHAPTERS = (
    Chapter("Board", (Entry("m", "Pick up"), Entry("x", "Mark"))),
    Chapter("Queue", (Entry("x", "Take out"),)),
)


def test_a_search_finds_keys_words_and_whole_chapters() -> None:
    assert matching_chapters(CHAPTERS, "") == CHAPTERS
    assert matching_chapters(CHAPTERS, "PICK") == (Chapter("Board", (Entry("m", "Pick up"),)),)
    assert matching_chapters(CHAPTERS, "board") == CHAPTERS[:1]
    assert matching_chapters(CHAPTERS, "nothing like it") == ()


def test_words_wrap_beside_their_key() -> None:
    long = Chapter("Board", (Entry("m", "word " * 20),))
    head, first, second, *_ = [line.plain for line in lines([long], 40)]
    assert head == "Board"
    assert first.startswith(" m ")
    assert second.startswith(" " * first.index("word"))
    assert all(len(line.plain) <= 40 for line in lines([long], 40))


async def test_a_search_is_not_taken_for_markup(backend, journal):
    async with at_the_app(backend, journal) as operator:
        await operator.press("?", *"[/]")
        await operator.until_sees("Help  / [/]")
