"""Runs the app. Importing this module loads the whole user interface, so import it late."""

from __future__ import annotations

import asyncio
import signal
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
from tui.cli.unattended import SUPERVISING, supervise_without_screen
from tui.screens.quit import GOES_ON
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
    # A task of its own, so that the guests do not depend on a broken app's closing.
    supervising = asyncio.create_task(supervise_without_screen(app))
    watching = asyncio.create_task(_watch_terminal(app))

    def terminate() -> None:
        supervising.cancel()
        app.exit(return_code=ExitCode.INTERRUPTED)

    on_termination(terminate, signal.SIGTERM)
    on_termination(app.hang_up, signal.SIGHUP)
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
            await _wait_for_supervision(app, supervising, terminal)
    await cancel(supervising, watching)


async def _watch_terminal(app: VmferryApp) -> None:
    """Notice a hang-up that sends no signal, even while nothing is drawn. Textual ignores EOF."""
    while True:
        await asyncio.sleep(_WATCH_EVERY_S)
        if discard_if_terminal_lost():
            app.hang_up()


async def _wait_for_supervision(
    app: VmferryApp, supervising: asyncio.Task[list[str]], terminal: TerminalOutput
) -> None:
    """Print how the interrupted actions have ended, and close the backend."""
    if not supervising.done():
        _print(terminal, [SUPERVISING, "Press Ctrl-C to stop waiting."])
    try:
        _print(terminal, await supervising)
    except asyncio.CancelledError:  # Ctrl-C or SIGTERM
        _print(terminal, [GOES_ON])
        app.exit(return_code=ExitCode.INTERRUPTED)
    finally:
        await app.backend.close()


def _print(terminal: TerminalOutput, lines: Sequence[str]) -> None:
    """Unlike `say`, this neither fails nor blocks if the terminal is closed or stalled."""
    for line in lines:
        terminal.write(f"{literal(line)}\n")
