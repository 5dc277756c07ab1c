"""The menu of the actions that suit the selection. One that has to wait says why."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar

from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.events import DescendantFocus, Key
from textual.geometry import Offset
from textual.widgets import OptionList, Static
from textual.widgets.option_list import Option

from backends.model.cluster import Cluster
from backends.model.keys import own_key
from tui.action import Action, ActionSpec
from tui.actions.registry import MENU_SPECS, SPECS
from tui.dialogs.choices import Choices
from tui.dialogs.modal import Modal
from widgets.base.content import styled
from widgets.base.keymap import bound_key
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.base.text import escape_control

_FRAME_LINES = 5
"""The border, and the explanation with its rule."""


class ActionMenu(Modal[str]):
    """Returns the name of the chosen action, or `None`."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,full_stop", "dismiss", "Close", id="menu.close", tooltip="Do nothing"),
        Binding("left", "app.focus_previous", "Left", id="menu.left", priority=True),
        Binding("right", "app.focus_next", "Right", id="menu.right", priority=True),
    ]

    def __init__(
        self,
        actions: Mapping[str, Action],
        cluster: Cluster,
        chosen: Selection,
        at: Offset | None = None,
    ) -> None:
        super().__init__(classes="-placed" if at is not None else None)
        self._at = at
        self._actions = actions
        self._cluster = cluster
        self._chosen = chosen

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            chosen = self._chosen
            what = chosen.vm or chosen.resource or chosen.domain or chosen.node or "the cluster"
            dialog.border_title = Content(escape_control(what))
            with VerticalScroll(can_focus=False), Horizontal():
                for subject, specs in self._groups().items():
                    options = Choices(*self._options(specs))
                    options.border_title = Content(escape_control(subject))
                    yield options
            yield Static(id="about")

    def on_mount(self) -> None:
        super().on_mount()
        self.call_after_refresh(self._place)

    def _place(self) -> None:
        """Below what it is about, or above it where there is more room. A menu that is too long for
        either scrolls."""
        if self._at is None:
            return
        dialog, screen = self.query_one("#dialog"), self.size
        width, height = dialog.outer_size
        x, y = self._at
        below = y + 1 + height <= screen.height or y < screen.height // 2
        height = min(height, screen.height - y - 1 if below else y)
        dialog.styles.max_height = height
        for options in self.query(OptionList):
            options.styles.max_height = height - _FRAME_LINES
        dialog.styles.offset = (
            max(0, min(x, screen.width - width)),
            y + 1 if below else max(0, y - height),
        )

    def _groups(self) -> dict[str, list[ActionSpec]]:
        """Group the actions by their subject: the marked VMs, the VM, its node, the cluster."""
        chosen = self._chosen
        specs = [MENU_SPECS[name] for name, each in self._actions.items() if self._applies(each)]
        marked = (spec.subject(chosen) for spec in specs if spec.takes_marks)
        subjects = (*marked, chosen.vm, chosen.resource, chosen.domain, chosen.node, "")
        return {
            subject or "cluster": group
            for subject in dict.fromkeys(subjects)
            if subject is not None and (group := [s for s in specs if s.subject(chosen) == subject])
        }

    def _applies(self, action: Action) -> bool:
        return action.suits(self._cluster, self._chosen) or not action.objection(self._chosen)

    def _options(self, specs: Sequence[ActionSpec]) -> Iterator[Option]:
        """Possible actions first, and of those the daily ones, which have keys."""
        barred = {spec.name for spec in specs if self._actions[spec.name].objection(self._chosen)}
        for spec in sorted(specs, key=lambda s: (s.name in barred, not s.view_key, not s.key)):
            key = own_key(spec.key or spec.view_key)
            text = f"{key:<1} {spec.named(self._cluster, self._chosen)}"
            line = styled(text, Tone.MUTED).stylize("italic")
            yield Option(line if spec.name in barred else styled(text, Tone.STRONG), id=spec.name)

    @on(DescendantFocus)
    @on(OptionList.OptionHighlighted)
    def _explain(self) -> None:
        """Say what the highlighted action does, or why it is not possible."""
        if isinstance(self.focused, OptionList) and (option := self.focused.highlighted_option):
            spec = MENU_SPECS[option.id or ""]
            objection = self._actions[spec.name].objection(self._chosen)
            text = (
                styled(f"Not available: {objection}", Tone.WARN)
                if objection
                else styled(spec.tooltip)
            )
            self.query_one("#about", Static).update(text)

    def on_key(self, event: Key) -> None:
        """The keys that the menu shows work in it, too."""
        if event.key in (bound_key("j"), bound_key("k")):
            self.app.simulate_key("down" if event.key == bound_key("j") else "up")
        for spec in SPECS.values():
            default = spec.key or spec.view_key
            named = bool(default) and event.key == bound_key(default)
            if named and spec.subject(self._chosen) is not None:
                event.stop()
                if self._actions[spec.name].objection(self._chosen) is None:
                    self.dismiss(spec.name)

    @on(OptionList.OptionSelected)
    def _chosen_option(self, event: OptionList.OptionSelected) -> None:
        if self._actions[event.option_id or ""].objection(self._chosen) is None:
            self.dismiss(event.option_id)
