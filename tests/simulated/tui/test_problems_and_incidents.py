"""Problems are shown in every view, and are a key or two away."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import at_the_app
from widgets.details.pane import Details


def troubled(scenario: str) -> SimulatedBackend:
    return SimulatedBackend(nodes=4, vms=16, seed=1, speed=0, scenario=scenario)


async def test_what_the_doctor_calls_wrong_stands_beside_the_quorum(journal: Journal) -> None:
    async with at_the_app(troubled("unfit"), journal) as operator:
        await operator.until_sees("quorum  ✖")
        first = operator.lines()[0]
        assert "quorum" in first
        assert "✖" in first


async def test_one_key_leads_to_what_is_worst_and_says_it(journal: Journal) -> None:
    async with at_the_app(troubled("failed"), journal) as operator:
        await operator.until_sees("✖ web1 is blocked on alpha, because migrate_to")
        await operator.press("n")
        await operator.until_sees("Problem 1 of 1")
        assert operator.main.selection.vm == "web1"
        assert not operator.sees("4 Events •"), "one fault is told once"


async def test_a_rebooted_guest_is_loud_until_it_is_seen(journal: Journal) -> None:
    async with at_the_app(troubled("stubborn"), journal) as operator:
        await operator.until_sees("✖ web1 will be REBOOTED in 0:")
        await operator.until_sees("↻ REBOOTED")
        assert operator.sees("• 1 unread event")
        await operator.until(lambda: "✖" not in operator.lines()[0], "over: no problem any more")
        await operator.press("n")
        await operator.until_sees("Last unread event")
        assert operator.sees("web1 was REBOOTED on bravo (down ")
        await operator.until(lambda: not operator.controller.is_checking, "checked")
        await operator.press("n")
        await operator.until_sees("Nothing is wrong.")
        await operator.until(lambda: not operator.sees("↻ REBOOTED"), "seen")


async def test_where_nothing_is_wrong_the_key_says_so(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.until(lambda: not operator.controller.is_checking, "checked")
        await operator.press("n")
        await operator.until_sees("Nothing is wrong.")


async def test_a_node_that_was_lost_and_is_back_is_an_event_and_no_problem(
    journal: Journal,
) -> None:
    async with at_the_app(troubled("node-loss"), journal) as operator:
        await operator.until_sees("✖ delta is unclean")
        await operator.until(
            lambda: all(node.can_host for node in operator.main.cluster.nodes), "all back"
        )
        await operator.until_sees("• 1 unread event")
        assert "✖" not in operator.lines()[0]
        await operator.press("4")
        await operator.press("1")
        await operator.until(lambda: not operator.sees("4 Events •"), "read")


async def test_a_tab_is_clicked_and_leads_to_its_view(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.pilot.click(offset=operator.at("2 List"))
        await operator.until_sees("Resources")
        await operator.pilot.click(offset=operator.at("Resources"))
        await operator.until_sees("Fencing")


async def test_a_filter_is_the_views_own_and_esc_undoes_it(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.press("2", "slash")
        await operator.type("web")
        await operator.press("enter")
        await operator.until_sees("/ web")
        assert not operator.sees("legacy-erp")
        await operator.press("1")
        await operator.until_sees("legacy-erp")
        await operator.press("2", "escape")
        await operator.until_sees("legacy-erp")


async def test_details_are_scrolled_while_the_board_keeps_its_keys(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await operator.press("i", "J")
        await operator.until(lambda: operator.main.query_one(Details).scroll_y > 0, "scrolled")
        assert operator.app.focused is operator.board


async def test_escape_leads_from_a_checklist_to_where_it_was_asked_for(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("v")
        await operator.until(
            lambda: operator.main.switcher.current_name == "doctor", "the checklist"
        )
        await operator.press("escape")
        await operator.until(lambda: operator.main.switcher.current_name == "board", "back")
        assert operator.app.focused is operator.board
        await operator.press("3", "tab", "escape")
        await operator.pilot.pause()
        assert operator.main.switcher.current_name == "doctor", "nobody came from anywhere"


async def test_a_filter_brings_what_it_finds_into_sight(journal: Journal) -> None:
    backend = SimulatedBackend(nodes=16, vms=300, seed=1, speed=0, scenario="calm")
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        operator.board.select(None, "node16")
        for name in ("cache-31", "web1", "build-7"):
            await operator.press("slash")
            await operator.type(name)
            await operator.until(lambda name=name: operator.sees(f"● {name}"), "found")
            assert operator.sees(f"/ {name}"), "the filter is told"
            await operator.press("enter")
            assert operator.sees(f"● {name}")
            await operator.press("escape")
            assert operator.main.selection.vm is not None
            assert operator.sees(f"▌● {operator.main.selection.vm}"), "what a key acts on is seen"


@pytest.mark.parametrize("view", "1234")
async def test_a_filter_that_finds_nothing_says_so(
    backend: SimulatedBackend, journal: Journal, view: str
) -> None:
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await operator.press(view, "slash")
        await operator.type("nosuch")
        await operator.press("enter")
        await operator.until_sees("/ nosuch: nothing found")
        await operator.press("escape")
        await operator.until(lambda: not operator.sees("nosuch"), "all is shown")


async def test_only_what_is_unhealthy_says_so_where_nothing_is(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        await operator.press("2", "exclamation_mark")
        await operator.until_sees("Nothing is unhealthy. Press ! or Esc to show all.")
        assert operator.sees("! unhealthy only")
        await operator.press("escape")
        await operator.until_sees("legacy-erp")
