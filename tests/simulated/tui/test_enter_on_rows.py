"""Enter on a row opens something, in every table of every view."""

from __future__ import annotations

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.app_operator import Operator, at_the_app
from support.app_scene import at_the_doctor, colleague_moves, confirm
from tui.views.registry import VIEWS
from widgets.base.table import KeyedTable

NO_TABLES = ("board", "list", "nodes", "logs")
"""The Enter of the first three opens the details, that of the logs the whole line."""
TABLES = [view.NAME for view in VIEWS if view.NAME not in NO_TABLES]


async def go(operator: Operator, view: str) -> KeyedTable:
    """To a table with something in it."""
    await operator.open(view)
    if view == "commands":
        await operator.press("d")
    room = operator.main.controller.views[view].widget

    def table() -> KeyedTable | None:
        tables = [room] if isinstance(room, KeyedTable) else list(room.query(KeyedTable))
        return next((each for each in tables if each.has_focus and each.row_count), None)

    await operator.until(lambda: table() is not None, f"something in {view}")
    found = table()
    assert found is not None
    return found


def standing(operator: Operator, table: KeyedTable) -> tuple[object, ...]:
    """All that Enter on a row may change."""
    return len(operator.app.screen_stack), operator.main.switcher.current_name, table.row_count


async def queue_some(operator: Operator) -> None:
    for vm in ("web1", "web2"):
        operator.board.select(vm)
        await operator.press("x")
    await operator.press("m")
    await operator.type("charlie")
    await operator.press("enter")
    await operator.until_sees("Leave out")
    await confirm(operator)


@pytest.mark.parametrize("view", TABLES)
async def test_enter_on_a_row_leads_somewhere(journal: Journal, view: str) -> None:
    backend = SimulatedBackend(4, 12, 1, 0, "calm")
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        if view == "doctor":
            await at_the_doctor(operator)
        elif view == "queue":
            await queue_some(operator)
        else:
            colleague_moves(operator, "web1", "charlie")
        table = await go(operator, view)
        before = standing(operator, table)
        await operator.press("home", "enter")
        await operator.until(lambda: standing(operator, table) != before, f"led from {view}")


async def test_a_failure_leads_to_its_whole_reason_and_to_its_vm(journal: Journal) -> None:
    backend = SimulatedBackend(4, 12, 1, 0, "failed")
    async with at_the_app(backend, journal, size=(80, 24)) as operator:
        await go(operator, "problems")
        await operator.until_sees("exit code")
        await operator.press("slash", *"exit", "enter")
        [failure] = backend.cluster.failures
        await operator.until_sees("Broken")
        await operator.press("enter")

        def said() -> str:
            return " ".join(" ".join(line.strip(" │┃─╭╮╰╯") for line in operator.lines()).split())

        await operator.until(
            lambda: len(operator.app.screen_stack) > 1 and "Broken" in said(), "it is open"
        )
        assert "pipe" in said()
        await operator.press("escape")
        await operator.until(lambda: operator.main.selection.vm == failure.resource, "its VM")


async def test_a_command_leads_to_what_went_in_and_came_out(journal: Journal) -> None:
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    async with at_the_app(backend, journal, size=(120, 50)) as operator:
        await at_the_doctor(operator)
        table = await go(operator, "commands")
        asked = next(sent for sent in backend.commands.sent if sent.command == "sh -s")
        assert asked.stdin is not None and asked.stdout is not None
        table.select(str(asked.number))
        await operator.press("enter")
        await operator.until_sees("Output")
        assert operator.sees("✔ 0")
        assert operator.sees(asked.stdout.text.splitlines()[0][:40])


async def test_an_event_leads_to_its_vm_and_what_happened_around_it(journal: Journal) -> None:
    backend = SimulatedBackend(3, 12, 1, 0, "calm")
    async with at_the_app(backend, journal) as operator:
        colleague_moves(operator, "web1", "charlie")
        await operator.until(
            lambda: any(
                e.kind == "migration-started" for e in operator.controller.session_events.log.events
            ),
            "it migrates",
        )
        table = await go(operator, "timeline")
        await operator.until_sees("web1 is migrating")
        row = next(key for key in table.rows if "web1 is migrating" in str(table.get_row(key)))
        table.select(str(row.value))
        await operator.press("enter")
        await operator.until_sees("What happened at that time")
        assert operator.sees("constraint cli-prefer-web1 was set")
        await operator.press("escape")
        await operator.until(lambda: operator.main.selection.vm == "web1", "its VM")
