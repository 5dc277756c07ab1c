"""Traces each write to the cluster back to the operator's Enter, or click, on a visible plan."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from unittest.mock import patch

from textual import events

from tui.actions.fixes import FixAction
from tui.app import VmferryApp
from tui.dialogs.confirm import ConfirmDialog

_IS_CONFIRMED = ContextVar("is_confirmed", default=False)
"""The tasks that a confirmed answer starts inherit it."""


def _call_confirmed(function: Callable[..., None], *arguments: object) -> None:
    token = _IS_CONFIRMED.set(True)
    try:
        function(*arguments)
    finally:
        _IS_CONFIRMED.reset(token)


class ConsentWitness:
    def __init__(self, app: VmferryApp, complain: Callable[[Exception], None]) -> None:
        self._app = app
        self._complain = complain
        self._confirmed: set[ConfirmDialog] = set()
        self.writes = 0

    def see(self, event: events.Event) -> None:
        """Note whether this input can mean yes to what is on the screen now."""
        dialog = self._app.screen
        if not isinstance(dialog, ConfirmDialog) or dialog._proposal is None:
            return
        button = dialog.query_one_optional("#confirm")
        if button is None or not button.display:
            return
        is_enter = isinstance(event, events.Key) and event.key == "enter"
        is_click = isinstance(event, events.MouseUp) and event.screen_offset in button.region
        if is_enter or is_click:
            self._confirmed.add(dialog)

    @contextmanager
    def watch(self) -> Iterator[None]:
        writer = self._app.backend.writer
        send, dismiss, finish = writer.send, ConfirmDialog.dismiss, FixAction._finish_waiting

        async def check_write(command):
            self.writes += 1
            if not _IS_CONFIRMED.get():
                self._complain(AssertionError(f"not confirmed: {command}"))
            return await send(command)

        def check_answer(dialog, then=None):
            return dismiss(dialog, then and partial(self._follow, dialog, then))

        def finish_fix(action, entry):
            """It was confirmed earlier, and has waited in the journal for its VM to stop."""
            _call_confirmed(finish, action, entry)

        with (
            patch.object(writer, "send", check_write),
            patch.object(ConfirmDialog, "dismiss", check_answer),
            patch.object(FixAction, "_finish_waiting", finish_fix),
        ):
            yield

    def _follow(self, dialog: ConfirmDialog, then: Callable[[], None]) -> None:
        if dialog not in self._confirmed:
            self._complain(AssertionError(f"not confirmed: {dialog._heading}"))
        self._confirmed.discard(dialog)
        _call_confirmed(then)
