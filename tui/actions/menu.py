"""The menu of actions for what is selected. Impossible ones are listed too, with the reason."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import ClassVar

from rich.cells import cell_len
from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.content import Content
from textual.events import Key
from textual.geometry import Offset
from textual.widgets import OptionList
from textual.widgets.option_list import Option

from backends.model.cluster import Cluster
from tui.action import Action, ActionSpec, Scope
from tui.actions.registry import SPECS
from tui.dialogs.modal import Modal
from widgets.base.content import styled
from widgets.base.marks import Tone
from widgets.base.selection import Selection
from widgets.base.text import escape_control

_NARROW_FIRST = (Scope.VM, Scope.RESOURCE, Scope.NODE, Scope.EITHER, Scope.CLUSTER)


def _rank(told: tuple[ActionSpec, str | None]) -> tuple[bool, int]:
    """Sort key: possible actions first, and those with the narrowest scope before others."""
    spec, objection = told
    return objection is not None, _NARROW_FIRST.index(spec.about)


class ActionMenu(Modal[str]):
    """Returns the name of the chosen action, or `None`."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,full_stop", "dismiss", "Close", id="menu.close", tooltip="Do nothing"),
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
            what = self._chosen.vm or self._chosen.resource or self._chosen.node or "the cluster"
            dialog.border_title = Content(escape_control(what))
            with VerticalScroll(can_focus=False):
                yield OptionList(*self._options())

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
        dialog.styles.offset = (
            max(0, min(x, screen.width - width)),
            y + 1 if below else max(0, y - height),
        )

    def _options(self) -> Iterator[Option]:
        """The actions for what is selected, possible ones first."""
        offered = [spec for spec in SPECS.values() if spec.about.of(self._chosen) is not None]
        told = [(spec, self._actions[spec.name].objection(self._chosen)) for spec in offered]
        labels = {spec.name: self._label(spec) for spec in offered}
        wide = max(map(cell_len, labels.values()), default=0)
        for spec, objection in sorted(told, key=_rank):
            # In 16 colours, the accent is the background of the selected line.
            key = styled(f"{spec.key or spec.view_key:<3}", Tone.STRONG)
            tone = Tone.MUTED if objection else Tone.STRONG
            label = labels[spec.name]
            gap = " " * (wide - cell_len(label) + 2)
            why = styled(f"{gap}{objection or spec.tooltip}", Tone.MUTED)
            line = Content.assemble(key, styled(label, tone), why)
            yield Option(line, id=spec.name, disabled=objection is not None)

    def _label(self, spec: ActionSpec) -> str:
        """An action on the node is named with it where the menu is about one of its VMs."""
        if spec.about is Scope.NODE and self._chosen.vm is not None:
            if spec.by_state is not None:
                return escape_control(
                    f"{spec.named(self._cluster, self._chosen)}: {self._chosen.node}"
                )
            return (spec.listed or spec.label).format(escape_control(self._chosen.node or ""))
        return spec.named(self._cluster, self._chosen)

    def on_key(self, event: Key) -> None:
        """The keys that the menu shows work in it, too."""
        for spec in SPECS.values():
            named = bool(event.character) and event.character in (spec.key, spec.view_key)
            if named and spec.about.of(self._chosen) is not None:
                event.stop()
                if self._actions[spec.name].objection(self._chosen) is None:
                    self.dismiss(spec.name)

    @on(OptionList.OptionSelected)
    def _chosen_option(self, event: OptionList.OptionSelected) -> None:
        self.dismiss(event.option_id)
