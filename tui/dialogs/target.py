"""The dialog in which one VM of a plan gets another target."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import ClassVar

from textual import on, work
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.content import Content
from textual.widgets import OptionList, Static
from textual.widgets.option_list import Option
from textual.worker import Worker

from backends.model.errors import VmferryError
from tui.dialogs.choices import Choices
from tui.dialogs.errors import report_worker_error
from tui.dialogs.modal import Modal
from tui.dialogs.notice import error_content
from widgets.base.text import escape_control


class TargetDialog(Modal[None]):
    """`choose` is given the id of the chosen option."""

    HINT = "Enter: choose  ·  Esc: back"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "dismiss", "Cancel", id="proposal.cancel", tooltip="Change nothing")
    ]

    def __init__(
        self,
        heading: str,
        list_options: Callable[[], Awaitable[Iterable[Option]]],
        choose: Callable[[str | None], None],
    ) -> None:
        super().__init__()
        self._heading = heading
        self._list_options = list_options
        self._choose = choose

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog, VerticalScroll(can_focus=False):
            dialog.border_title = Content(escape_control(self._heading))
            yield Static("Asking the cluster's scheduler what would happen …", id="asking")
            yield Choices(compact=True)

    def on_mount(self) -> None:
        self._fill()

    @work(exit_on_error=False)
    async def _fill(self) -> None:
        asking, options = self.query_one("#asking", Static), self.query_one(OptionList)
        try:
            options.add_options(await self._list_options())
        except VmferryError as error:
            asking.update(error_content(error))
        else:
            asking.display = False
            options.action_first()

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        report_worker_error(self.app, event)

    @on(OptionList.OptionSelected)
    def _chosen(self, event: OptionList.OptionSelected) -> None:
        if self.is_active:
            self.dismiss()
            self._choose(event.option.id)
