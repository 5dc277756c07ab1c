"""Shows the recorded past of a cluster on a screen of its own, and steps through it."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import TYPE_CHECKING

from textual.app import App

from backends.analysis.health.events import Event
from backends.analysis.health.incidents import next_incident
from backends.backend import Backend
from backends.history.protocol import HasHistory
from backends.journal.store import Journal
from backends.model.errors import Refused, VmferryError
from backends.model.keys import own_key
from tui.messages import HistoryRequested
from tui.screens.main import MainScreen
from widgets.base.selection import Selection
from widgets.base.text import escape_control

if TYPE_CHECKING:
    from backends.history.backend import PastBackend

GROUP = "past"


class HistoryNavigator:
    """Shows at most one moment of the past. Its screen cannot change the cluster, because the
    backend has no writer."""

    def __init__(self, app: App[None], backend: Backend, journal: Journal, title: str) -> None:
        self._app = app
        self._backend = backend
        self._journal = journal
        self._title = title
        self._past: PastBackend | None = None
        self._screen: MainScreen | None = None

    def go(self, wanted: HistoryRequested) -> None:
        """Start to show another moment. A later request replaces one that is still running."""
        if wanted.home:
            self._app.workers.cancel_group(self._app, GROUP)
            self._come_home()
        elif wanted.at is None and not wanted.towards:
            if isinstance(self._app.screen, MainScreen) and wanted.chosen.anything:
                self._app.screen.call_later(self._app.screen.go_to, wanted.chosen)
        else:
            self._app.run_worker(self._go(wanted), group=GROUP, exclusive=True, exit_on_error=False)

    def go_to_incident(self, events: Iterable[Event], towards: int) -> None:
        """Show the beginning of the previous (−1) or the next (1) incident among these events."""
        shown = self._past.at if self._past is not None else math.inf
        found = next_incident(events, shown, towards)
        if found is None:
            which = "earlier" if towards < 0 else "later"
            self._app.notify(f"There is no known {which} incident.", title="The past")
        else:
            chosen = Selection(vm=found.vm, node=found.node)
            self.go(HistoryRequested(at=found.at, chosen=chosen))

    async def _go(self, wanted: HistoryRequested) -> None:
        try:
            if self._past is None:
                self._show(await self._begin(wanted))
            elif wanted.at is not None:
                await self._past.go(wanted.at)
            elif not await self._past.step(wanted.towards):
                self._come_home()
                return
        except VmferryError as error:
            text = escape_control(str(error))
            self._app.notify(text, title="The past", severity="warning", markup=False)
            return
        if self._past is not None and self._screen is not None:
            self._screen.show_cluster(self._past.cluster)
            if wanted.chosen.anything:
                self._screen.call_after_refresh(self._screen.go_to, wanted.chosen)

    async def _begin(self, wanted: HistoryRequested) -> PastBackend:
        # Imported late: the board is shown before the history is loaded.
        from backends.history.backend import PastBackend

        if not isinstance(self._backend, HasHistory):
            raise Refused("this cluster has no recorded history")
        if wanted.towards > 0:
            raise Refused(
                "you are already viewing the present", fix=f"press {own_key('[')} to go back"
            )
        past = PastBackend(self._backend.record, wanted.at, self._backend)
        await past.open()
        return past

    def _show(self, past: PastBackend) -> None:
        self._past = past
        self._app.clear_notifications()  # they are about the present
        self._screen = MainScreen(past, self._journal, self._title, lambda: past.at)
        self._screen.show_cluster(past.cluster)
        self._app.push_screen(self._screen)
        history = self._screen.controller.session_history
        self._screen.call_later(history.read)
        self._screen.call_later(history.explain_all)  # The user may step to any event.

    def _come_home(self) -> None:
        past, screen = self._past, self._screen
        self._past = self._screen = None
        if past is None or screen is None:
            return
        while screen in self._app.screen_stack:
            self._app.pop_screen()
        self._app.run_worker(past.close(), exit_on_error=False)
