"""The view of the logs: live, around an event, and gone when it is closed."""

from __future__ import annotations

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.commands import constraint_commands
from backends.model.logs import Level, Source
from support.app_operator import Operator, at_the_app
from tui.screens.main import MainScreen
from widgets.tables.logs import LogView
from widgets.tables.timeline import Timeline


def readers(backend: SimulatedBackend) -> int:
    """Commands that read logs and have not ended."""
    return sum("logs" in s.command and s.duration_s is None for s in backend.commands.sent)


def corosync_says(backend: SimulatedBackend, *texts: str) -> None:
    state = backend.world.state
    for text in texts:
        state.logs.write(state.now, "alpha", "corosync", text, Level.NOTICE, Source.COROSYNC)


def log(operator: Operator) -> LogView:
    return operator.main.query_one(LogView)


async def test_new_lines_appear_and_no_reader_is_left_when_it_is_closed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        assert readers(backend) == 0
        await operator.open("logs")
        await operator.until(lambda: readers(backend) == 3, "each node is read")
        backend.world.execute(constraint_commands.move("web1", "bravo").argv)
        await operator.until_sees("Requesting local execution of migrate_to operation for web1")
        await operator.press("1")
        await operator.until(lambda: readers(backend) == 0, "none is read")
        await operator.open("logs")
        await operator.until(lambda: readers(backend) == 3, "each is read again")
    assert readers(backend) == 0


async def test_from_an_event_to_the_lines_around_it_and_back(journal: Journal) -> None:
    backend = SimulatedBackend(4, 9, 1, 0, "night")
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        await operator.open("timeline")
        table = operator.main.query_one(Timeline)
        await operator.until(
            lambda: any("bravo was lost" in str(table.get_row(key)) for key in table.rows),
            "the events of the night",
        )
        key = next(key for key in table.rows if "bravo was lost" in str(table.get_row(key)))
        table.select(str(key.value))
        await operator.press("L")
        await operator.until_sees("A processor failed, forming new configuration")
        chosen, event = log(operator).selected, table.selected_event
        assert chosen is not None and event is not None
        assert abs(chosen.line.at - event.at) < 10
        await operator.press("escape")
        await operator.until(lambda: operator.main.switcher.current_name == "timeline", "back")
        assert table.selected_key == key.value
        assert readers(backend) == 0


async def test_the_logs_of_a_vm_and_then_all(backend: SimulatedBackend, journal: Journal) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        corosync_says(backend, "web1 is named here", "and nobody here")
        operator.board.select("web1")
        await operator.press("L")
        await operator.until_sees("web1 is named here")
        assert not operator.sees("and nobody here") and operator.sees("VM web1")
        await operator.press("escape")
        await operator.until(lambda: operator.main.switcher.current_name == "board", "back")
        await operator.open("logs")
        await operator.until_sees("and nobody here")


async def test_after_a_quiet_time_earlier_lines_are_offered(journal: Journal) -> None:
    async with at_the_app(SimulatedBackend(4, 9, 1, 0, "night"), journal) as operator:
        await operator.open("logs")
        await operator.until_sees("Press - to read further back")
        await operator.press("minus", "minus", "minus")
        await operator.until_sees("Result of start operation")


async def test_the_logs_of_a_rebooted_vm_open_at_its_incident(journal: Journal) -> None:
    async with at_the_app(SimulatedBackend(4, 9, 1, 0, "night"), journal) as operator:
        await operator.until_sees("REBOOTED")
        operator.board.select("web1")
        await operator.press("L")
        await operator.until_sees("Node bravo state is now lost")


async def test_text_of_a_log_is_text_and_repeats_are_folded(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        corosync_says(backend, "[bold]red[/] \x1b[31m \x1b]0;x\x07", *["again"] * 12)
        await operator.open("logs")
        await operator.until_sees("again … 12 times")
        assert operator.sees("[bold]red[/] ␛[31m ␛]0;x␇")
        await operator.press("home", "enter")
        await operator.until_sees("Logged on alpha")
        assert operator.sees("[bold]red[/] ␛[31m ␛]0;x␇")


async def test_the_cursor_stays_on_its_line_while_others_come(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(100, 30)) as operator:
        corosync_says(backend, *(f"line {number:03}" for number in range(100)))
        await operator.open("logs")
        await operator.until_sees("line 099")
        await operator.press("up", "up")
        corosync_says(backend, *(f"line {number:03}" for number in range(100, 200)))
        await operator.until(lambda: log(operator).count == 200, "the new lines")
        chosen = log(operator).selected
        assert chosen is not None and chosen.line.text == "line 097"
        assert operator.sees("line 097")
        await operator.press("end")
        corosync_says(backend, "the newest")
        await operator.until_sees("the newest")


async def test_what_cannot_be_read_is_said(backend: SimulatedBackend, journal: Journal) -> None:
    backend.world.state.hosts["bravo"].log_remarks = ("denied corosync /var/log/c.log",)
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        await operator.open("logs")
        await operator.until_sees(
            "bravo: your account is not allowed to read /var/log/c.log — log in as root"
        )


async def test_filter_source_and_level(backend: SimulatedBackend, journal: Journal) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        corosync_says(backend, "first", "second")
        state = backend.world.state
        state.logs.write(state.now, "bravo", "pacemaker-fenced", "a detail", Level.INFO)
        await operator.open("logs")
        await operator.until_sees("second")
        await operator.press("slash")
        await operator.type("first alpha")
        await operator.press("enter")
        await operator.until(lambda: log(operator).count == 1, "one line")
        await operator.press("escape")
        await operator.until(lambda: log(operator).count > 1, "all")
        await operator.press("o")
        await operator.until(lambda: log(operator).count == 0, "Pacemaker has logged no notice")
        await operator.press("d", "d")
        await operator.until_sees("a detail")


async def test_a_lost_node_leads_to_the_lines_around_its_loss(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        backend.world.kill("charlie")
        await operator.until(
            lambda: any(e.node == "charlie" for e in operator.controller.session_events.log.events),
            "its loss",
        )
        operator.board.select(None, "charlie")
        await operator.press("L")
        await operator.until_sees("Requesting fencing (reboot) of node charlie")
        assert operator.sees("around ")


async def test_the_past_has_logs_too(journal: Journal) -> None:
    backend = SimulatedBackend(4, 9, 1, 0, "night")
    async with at_the_app(backend, journal, size=(140, 40)) as operator:
        await operator.press("left_square_bracket")
        await operator.until(lambda: isinstance(operator.app.screen, MainScreen)
                             and operator.app.screen is not operator.main, "the past")  # fmt: skip
        await operator.open("logs")
        await operator.until_sees("Initiating start operation")
        assert operator.sees("around ") and not operator.sees("⚠ alpha")
