"""Runs the app. Importing this module loads the whole user interface, so import it late."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial

from backends.aio.race import cancel
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.report import current_time
from tui.app import VmferryApp
from tui.cli.config import Target
from tui.cli.exits import ExitCode
from tui.cli.hooks import Hooks, hook_errors
from tui.cli.output import discard_if_terminal_lost, literal
from tui.cli.signals import on_termination
from tui.cli.startup import end_loading
from tui.cli.switching import ClusterSwitch
from tui.cli.unattended import supervise_without_screen
from tui.terminal.notifications import NO_PROGRESS
from tui.terminal.output import TerminalOutput, textual_output

_WATCH_EVERY_S = 1.0


def show_board(
    backend: Backend,
    target: Target,
    journal: Journal | None = None,
    clock: Callable[[], float] = current_time,
    at: float | None = None,
    app_class: Callable[..., VmferryApp] = VmferryApp,
    advise_cluster: Callable[[str | None], str | None] | None = None,
    switch: ClusterSwitch | None = None,
) -> int:
    """Show a cluster until the operator quits. `journal`: by default that of the user.

    `clock`: the cluster's time, epoch seconds. `at`: the time in the past that is shown first.
    With `switch`, the operator may also leave for another cluster.
    """
    end_loading()
    app = app_class(
        backend,
        journal or Journal.default(),
        title=target.title,
        theme=target.theme,
        clock=clock,
        at=at,
        policy=target.policy,
        update=target.update,
        keys=target.keys,
    )
    app.on_incident = Hooks(target.hooks, target.title, app.report_hook_failure).run
    app.advise_cluster = advise_cluster
    app.start_warnings = [str(error) for error in hook_errors(target.hooks)]
    if switch is not None:
        app.other_clusters, app.on_switch = target.other_clusters, switch.choose
        app.is_one_of_several = bool(target.name and target.other_clusters)
    asyncio.run(_until_left(app))
    discard_if_terminal_lost()
    if app.bug_report:
        return ExitCode.FAILED
    return app.return_code or 0


async def _until_left(app: VmferryApp) -> None:
    """Run the app. If it is quit or loses its screen, go on until its migrations have ended."""
    lines: asyncio.Queue[str] = asyncio.Queue()
    # A task of its own, so that the guests do not depend on a broken app's closing.
    supervising = asyncio.create_task(supervise_without_screen(app, lines.put_nowait))
    watching = asyncio.create_task(_watch_terminal(app))
    on_termination(app.hang_up, app.interrupt)
    loop = asyncio.get_running_loop()
    with textual_output(on_lost=partial(loop.call_soon_threadsafe, app.hang_up)) as terminal:
        try:
            await app.run_async()
        except Exception as error:  # noqa: BLE001  Textual does not catch those of its closing
            app.note_bug(error)
        if app.showed_progress:
            terminal.write(NO_PROGRESS)
        _print(terminal, app.bug_report)
        if app.screen_lost.is_set():
            await _wait_for_supervision(app, supervising, lines, terminal)
    await cancel(supervising, watching)


async def _watch_terminal(app: VmferryApp) -> None:
    """Notice a hang-up that sends no signal, even while nothing is drawn. Textual ignores EOF."""
    while True:
        await asyncio.sleep(_WATCH_EVERY_S)
        if discard_if_terminal_lost():
            app.hang_up()


async def _wait_for_supervision(
    app: VmferryApp,
    supervising: asyncio.Task[None],
    lines: asyncio.Queue[str],
    terminal: TerminalOutput,
) -> None:
    """Print the lines of the supervision until it has ended, and close the backend."""
    supervising.add_done_callback(lambda _: lines.put_nowait(""))
    try:
        while line := await lines.get():
            if app.must_leave.is_set():
                terminal.write("\r")  # The terminal has written ^C.
            _print(terminal, [line])
        await supervising
    finally:
        await app.backend.close()


def _print(terminal: TerminalOutput, lines: Sequence[str]) -> None:
    """Unlike `say`, this neither fails nor blocks if the terminal is closed or stalled."""
    for line in lines:
        terminal.write(f"{literal(line)}\n")
