"""The console of a VM: it only shows until a key begins to type, and leaves nothing open."""

from __future__ import annotations

import re

import pytest
from textual.containers import VerticalScroll

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from backends.model.errors import Refused, VmferryError
from support.app_operator import Operator, at_the_app
from support.app_scene import arrived, colleague_moves, tell, vm_of
from support.waiting import until
from tui.console import ConsoleApp
from tui.dialogs.console import ConsoleScreen


async def open_console(operator: Operator, vm: str) -> ConsoleScreen:
    operator.board.select(vm)
    await operator.press("V")
    await operator.until_sees("tick=")
    assert isinstance(operator.app.screen, ConsoleScreen)
    return operator.app.screen


async def test_no_tick_is_missing_after_a_migration_and_no_console_stays_open(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        console = await open_console(operator, "web1")
        assert operator.sees("Console of web1, on alpha")
        colleague_moves(operator, "web1", "bravo")
        await operator.until(lambda: "bravo" in (backend.world.guest("web1").host or ""), "moved")
        await operator.until_sees("Console of web1, on bravo")
        await backend.advance(3)
        await operator.until(lambda: len(backend.world.consoles) == 1, "that of alpha is closed")
        ticks = [int(tick) for tick in re.findall(r"tick=(\d+)", console._terminal.text())]
        assert ticks == list(range(ticks[0], ticks[-1] + 1))
        await operator.press("escape")
        await operator.until(lambda: not backend.world.consoles, "every console is closed")
        assert not arrived(operator, "web1", "alpha")


async def test_keys_go_to_the_guest_only_after_t_and_until_ctrl_g(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        console = await open_console(operator, "web1")
        await operator.type("hal")
        assert "hal" not in console._terminal.text()
        await operator.press("t")
        await operator.until_sees("Ctrl-G to stop")
        await operator.type("quit t")
        await operator.press("ctrl+c", "ctrl+q", "escape")
        await operator.until(lambda: "quit t" in console._terminal.text(), "the guest got it")
        assert operator.app.screen is console
        await operator.press("ctrl+g")
        await operator.until_sees("Esc: close")
        await operator.press("q")
        await operator.until(lambda: operator.app.screen is operator.main, "closed")


async def test_read_only_cannot_type(journal: Journal) -> None:
    backend = SimulatedBackend(3, 12, speed=0, scenario="calm", read_only=True)
    async with at_the_app(backend, journal) as operator:
        await open_console(operator, "web1")
        assert not operator.sees("t: type")
        await operator.press("t")
        await operator.until_sees("read-only mode, so you cannot type")
        assert not operator.sees("TYPING")


async def test_a_flood_is_taken_to_its_end(backend: SimulatedBackend, journal: Journal) -> None:
    async with at_the_app(backend, journal) as operator:
        console = await open_console(operator, "web1")
        body = console.query_one(VerticalScroll)
        assert body.scroll_y == 0, "a short text begins at the top"
        console._terminal.receive(b"".join(b"line %d\r\n" % number for number in range(20_000)))
        await operator.until_sees("line 19999")
        await operator.press("pageup")
        console._terminal.receive(b"\r\n" * 3 + b"newest")
        await operator.until(lambda: not console._terminal._waiting, "interpreted", step_s=0)
        assert not operator.sees("newest"), "who has scrolled up can read on"
        await operator.press("end")
        await operator.until_sees("newest")


async def test_earlier_output_is_there_when_the_console_is_opened_again(
    backend: SimulatedBackend, journal: Journal
) -> None:
    async with at_the_app(backend, journal) as operator:
        first = await open_console(operator, "web1")
        earlier = first._terminal.text().splitlines()[0]
        await operator.press("escape")
        again = await open_console(operator, "web1")
        assert again._terminal.text().splitlines()[0] == earlier


async def test_the_command_opens_the_console_and_ends_with_it(
    backend: SimulatedBackend, journal: Journal
) -> None:
    errors: list[VmferryError] = []
    app = ConsoleApp("WEB1", errors.append, backend, journal)
    async with app.run_test() as pilot:
        operator = Operator(app, pilot, backend)
        await operator.until_sees("Console of web1")
        await operator.press("escape")
        await until(lambda: not app.is_running, "it has ended")
    assert (app.return_code, errors) == (0, [])


async def test_the_command_says_that_there_is_no_such_vm(
    backend: SimulatedBackend, journal: Journal
) -> None:
    errors: list[VmferryError] = []
    async with ConsoleApp("wbe1", errors.append, backend, journal).run_test():
        await until(lambda: errors, "the error")
    assert "did you mean web1" in str(errors[0])


ADVICE = "ask for [b]help[/b], " + "and then wait, " * 8 + "or use `virsh console web1` on alpha"


def refuse_console(vm: str, node: str) -> None:
    raise Refused("a console needs something that is not installed here", fix=ADVICE)


async def test_the_whole_error_is_shown_until_the_console_opens(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    errors: list[VmferryError] = []
    monkeypatch.setattr(backend, "console", refuse_console)
    app = ConsoleApp("web1", errors.append, backend, journal)
    async with app.run_test(size=(80, 24)) as pilot:
        operator = Operator(app, pilot, backend)
        await operator.until_sees("a console needs something")
        assert f"not installed here — {ADVICE}" in " ".join(operator.screen_text().split())
        monkeypatch.delattr(backend, "console")
        await operator.until_sees("tick=")
        await operator.until(lambda: not operator.sees("a console needs"), "the error is gone")
        await operator.press("escape")
        await until(lambda: not app.is_running, "it has ended")
    assert not errors


@pytest.mark.parametrize("key", ["escape", "ctrl+q"])
async def test_the_command_fails_if_the_console_never_opened(
    backend: SimulatedBackend, journal: Journal, monkeypatch: pytest.MonkeyPatch, key: str
) -> None:
    errors: list[VmferryError] = []
    monkeypatch.setattr(backend, "console", refuse_console)
    app = ConsoleApp("web1", errors.append, backend, journal)
    async with app.run_test() as pilot:
        operator = Operator(app, pilot, backend)
        await operator.until_sees("a console needs something")
        await operator.press(key)
        await until(lambda: not app.is_running, "it has ended")
    assert [error.fix for error in errors] == [ADVICE]


async def test_the_command_fails_if_the_vm_never_ran(
    backend: SimulatedBackend, journal: Journal
) -> None:
    errors: list[VmferryError] = []
    app = ConsoleApp("web1", errors.append, backend, journal)
    async with at_the_app(backend, journal) as operator:
        stop = ("--meta", "--set-parameter", "target-role", "--parameter-value", "Stopped")
        tell(operator, "crm_resource", "--resource", "web1", *stop)
        await operator.until(lambda: vm_of(operator, "web1").node is None, "stopped")
    async with app.run_test() as pilot:
        operator = Operator(app, pilot, backend)
        await operator.until_sees("is not running")
        await operator.press("escape")
        await until(lambda: not app.is_running, "it has ended")
    assert [error.what for error in errors] == ["web1 is not running"]
