"""Runs the app. Importing this module loads the whole user interface, so import it late."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from functools import partial

from backends.backend import Backend
from backends.journal.store import Journal
from tui.app import VmferryApp
from tui.cli.config import Target
from tui.cli.exits import ExitCode
from tui.cli.hooks import Hooks, hook_errors
from tui.cli.output import discard_if_terminal_lost
from tui.cli.signals import on_termination
from tui.cli.startup import end_loading
from tui.cli.switching import ClusterSwitch
from tui.terminal.notifications import NO_PROGRESS
from tui.terminal.output import textual_output


def show_board(
    backend: Backend,
    target: Target,
    journal: Journal | None = None,
    clock: Callable[[], float] = time.time,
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
    return app.return_code or 0


async def _until_left(app: VmferryApp) -> None:
    interrupt = partial(app.exit, return_code=ExitCode.INTERRUPTED)
    on_termination(interrupt)
    loop = asyncio.get_running_loop()
    with textual_output(on_lost=partial(loop.call_soon_threadsafe, interrupt)) as terminal:
        await app.run_async()
        if app.showed_progress:
            terminal.write(NO_PROGRESS)
