"""Shows one of the views, and gives their widgets' messages to the actions."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import cast

from textual import on
from textual.dom import DOMNode
from textual.widgets import ContentSwitcher

from tui.actions.move import PICK_UP
from tui.screens.controller import Controller
from tui.session.logs import LogSubject
from tui.views.base import Filtered, View
from tui.views.board import BOARD
from tui.views.doctor import DOCTOR
from tui.views.logs import LOGS
from tui.views.registry import VIEWS
from widgets.bars.tabs import Tab, TabBar
from widgets.base.selection import Selection
from widgets.board import Board
from widgets.doctor.view import DoctorView
from widgets.listing.view import Listing
from widgets.tables.logs import LogView
from widgets.tables.queue import QueueView


class ViewSwitcher(ContentSwitcher):
    BLANK = True  # the current view covers it, so Textual need not render it with every update

    def __init__(self, controller: Controller) -> None:
        super().__init__(controller.views[BOARD.name].widget, initial=BOARD.name)
        self._controller = controller
        self._mounting = asyncio.Lock()

    async def mount_view(self, name: str) -> None:
        """Mount the widget of this view. Textual styles everything that is mounted with every
        dialog, so views are mounted when they are first opened."""
        async with self._mounting:
            widget = self._controller.views[name].widget
            if not widget.is_attached:
                await self.add_content(widget)

    @property
    def current_name(self) -> str:
        """The name of the current view."""
        return self.current or BOARD.name

    @property
    def view(self) -> View:
        return self._controller.views[self.current_name]

    @property
    def filtered(self) -> Filtered | None:
        """The current view, if it can be filtered. `isinstance` would count its rows."""
        return cast(Filtered, self.view) if hasattr(self.view, "filter") else None

    @property
    def filter_text(self) -> str:
        """The filter of the current view."""
        return self.filtered.filter_text if self.filtered else ""

    @property
    def filters(self) -> tuple[str, ...]:
        """What hides something in the current view."""
        return self.filtered.filters if self.filtered else ()

    @property
    def found_nothing(self) -> bool:
        """Whether filters hide everything."""
        return bool(self.filters) and self.filtered is not None and not self.filtered.found

    def show_all(self) -> None:
        """Remove the filters of the current view."""
        if self.filtered:
            self.filtered.show_all()

    def filter(self, text: str) -> None:
        """Filter the current view, if it can be filtered."""
        if self.filtered:
            self.filtered.filter(text)

    def tabs(self) -> list[Tab]:
        """Each view with its counts."""
        return [
            Tab(tab.name, tab.key, tab.title, tab.short, self._controller.views[tab.name].counts())
            for tab, _ in VIEWS
        ]

    def owners(self) -> Iterator[tuple[str, type[DOMNode]]]:
        """The title of each view, the current one first, and the class that binds its keys."""
        for tab, _ in sorted(VIEWS, key=lambda listed: listed.tab.name != self.current_name):
            yield tab.title, type(self._controller.views[tab.name].widget)

    def open_checklist(self, vm: str) -> None:
        """Open the checklist of a VM; Esc returns to the current view."""
        self.call_next(self._open_checklist, vm)

    async def _open_checklist(self, vm: str) -> None:
        await self._show_checklist(vm)
        self.post_message(TabBar.Wanted(DOCTOR.name))

    async def _show_checklist(self, vm: str) -> None:
        await self.mount_view(DOCTOR.name)
        doctor = self.query_one(DoctorView)
        doctor.came_from = self.current_name if self.current_name != DOCTOR.name else None
        doctor.vm = vm

    def open_logs(self, subject: LogSubject) -> None:
        """Open the logs for this; Esc returns to the current view."""
        self.call_next(self._open_logs, subject)

    async def _open_logs(self, subject: LogSubject) -> None:
        await self.mount_view(LOGS.name)
        if self.current_name != LOGS.name:
            self.query_one(LogView).came_from = self.current_name
        self._controller.logs.open(subject)
        self.post_message(TabBar.Wanted(LOGS.name))

    @on(LogView.Back)
    def _leave_logs(self, event: LogView.Back) -> None:
        self._controller.logs.open(LogSubject())
        self.post_message(TabBar.Wanted(event.view))

    @on(LogView.Watched)
    def _watch_logs(self, event: LogView.Watched) -> None:
        self._controller.logs.watch(event.on)

    @on(LogView.Changed)
    def _change_logs(self, event: LogView.Changed) -> None:
        if event.what == "source":
            self._controller.logs.next_source()
        else:
            self._controller.logs.next_level()

    @on(DoctorView.Back)
    def _back(self, event: DoctorView.Back) -> None:
        self.post_message(TabBar.Wanted(event.view))

    @on(Board.PickedUp)
    def _picked_up(self, event: Board.PickedUp) -> None:
        self._controller.move_action.picked_up(event.vms)

    @on(Listing.PickUpWanted)
    def _pick_up(self, event: Listing.PickUpWanted) -> None:
        self.post_message(TabBar.Wanted(BOARD.name))  # where the nodes are to drop it on
        self._controller.begin(PICK_UP.name, Selection(vm=event.vm))

    @on(Board.PutBack)
    def _put_back(self) -> None:
        self._controller.move_action.put_back()

    @on(Board.Dropped)
    def _dropped(self, event: Board.Dropped) -> None:
        self._controller.move_action.dropped(event.vms, event.node)

    @on(Board.Unmovable)
    @on(QueueView.Useless)
    @on(DoctorView.Useless)
    def _useless(self, event: Board.Unmovable | QueueView.Useless | DoctorView.Useless) -> None:
        self._controller.runner.warn(event.reason)

    @on(QueueView.MoveUp)
    def _move_up(self, event: QueueView.MoveUp) -> None:
        self._controller.queue.move_up(event.vm)

    @on(QueueView.Removed)
    def _remove(self, event: QueueView.Removed) -> None:
        self._controller.queue.remove(event.vm)

    @on(QueueView.LimitWanted)
    def _limit(self, event: QueueView.LimitWanted) -> None:
        self._controller.queue.set_limit(event.limit)

    @on(QueueView.PauseToggled)
    def _toggle_pause(self) -> None:
        self._controller.queue.toggle_pause()

    @on(QueueView.Stopped)
    def _stop_queue(self) -> None:
        self._controller.queue.stop()

    @on(DoctorView.Wanted)
    def _examine(self) -> None:
        self._controller.doctor.examine()

    @on(DoctorView.FixWanted)
    def _fix(self, event: DoctorView.FixWanted) -> None:
        self._controller.fix_action.propose(event.report)

    @on(DoctorView.CallOffWanted)
    def _call_off(self, event: DoctorView.CallOffWanted) -> None:
        self._controller.fix_action.cancel_waiting(event.waiting)

    @on(DoctorView.ChecklistWanted)
    async def _checklist_wanted(self, event: DoctorView.ChecklistWanted) -> None:
        vm = event.vm or self.view.highlighted().vm
        if vm is None:
            self._controller.runner.warn("Select a VM first, here or on the board.")
        else:
            await self._show_checklist(vm)
