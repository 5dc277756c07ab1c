"""The help: one page, and a search through all keys and symbols."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import ClassVar

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.content import Content
from textual.dom import DOMNode
from textual.reactive import reactive

from backends.analysis.moves.forecast import ForecastKind
from backends.model.cluster import VMState
from backends.model.keys import own_key, spell_key
from tui.dialogs.chapters import Chapter, Entry, HelpText, one_page
from tui.dialogs.modal import Modal
from widgets.base.content import marked, styled
from widgets.base.keymap import CHANGEABLE
from widgets.base.marks import (
    BADGES,
    BEST,
    DOWN,
    FORECAST_MARKS,
    GUARDED,
    MARKS,
    NODE_MARKS,
    QUEUED,
    REBOOTED,
    REBOOTING,
    STALE_GLYPH,
    VERDICT_MARKS,
    VM_MARKS,
    Mark,
    Tone,
)
from widgets.doctor.rows import MEANINGS, WAITS

_KEY_LINES = 18
"""What a terminal of 24 lines has for the keys, and the gap below them."""
_DRAG = "To move a VM, drag it onto another node. You will be asked to confirm."
_MOUSE = Chapter(
    "Mouse",
    (
        Entry("drag", "Move a VM to another node; Esc cancels", other_words=("drop",)),
        Entry("right click", "Open the menu of a VM or a node"),
    ),
)


def _signs(marks: Iterable[tuple[str, str, Tone]]) -> tuple[Entry, ...]:
    return tuple(Entry(glyph, meaning, tone) for glyph, meaning, tone in marks)


def _build_legend() -> tuple[Chapter, ...]:
    return (
        Chapter("Nodes", _signs((*NODE_MARKS.values(), REBOOTING))),
        Chapter(
            "VMs",
            (
                *_signs((*VM_MARKS.values(), DOWN)),
                Entry(STALE_GLYPH, "the last known state", Tone.MUTED),
            ),
        ),
        Chapter("Badges", _signs(badge[:3] for badge in BADGES)),
        Chapter(
            "Running migrations",
            (
                Entry(
                    FORECAST_MARKS[ForecastKind.LATE].glyph,
                    "late: the migration will not finish before the timeout",
                    Tone.WARN,
                ),
                Entry(
                    FORECAST_MARKS[ForecastKind.STALLED].glyph,
                    "stalled: at this rate, the migration will never finish",
                    Tone.BAD,
                ),
                Entry(
                    GUARDED.glyph,
                    "guarded: the VM is in maintenance mode, so a timeout cannot restart the guest",
                    GUARDED.tone,
                ),
            ),
        ),
        Chapter(
            "Doctor findings",
            (
                *(
                    Entry(mark.glyph, f"{mark.word}: {MEANINGS[state]}", mark.tone)
                    for state, mark in MARKS.items()
                ),
                Entry(
                    WAITS.glyph,
                    "waits: a confirmed fix that is applied when its VM stops",
                    WAITS.tone,
                ),
                Entry(own_key("f"), "a fix that vmferry can apply"),
                Entry("→", "a fix that you must apply yourself", Tone.MUTED),
            ),
        ),
        Chapter(
            "What a move would do",
            (
                *_signs(VERDICT_MARKS.values()),
                Entry(
                    BEST.glyph,
                    "most free memory and CPU among the nodes that a live migration can reach",
                    BEST.tone,
                ),
            ),
        ),
    )


class HelpScreen(Modal[None]):
    """`page`: the chapters of each column. `keys`: what the search finds besides symbols."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "leave", "Close", id="help.close", tooltip="End the search, or close"),
        Binding("question_mark", "dismiss", "Close", id="help.shut", tooltip="Close the help"),
    ]

    HINT = 'Type to search (try "keys" or "symbols")  ·  Esc: close'

    search: reactive[str] = reactive("")

    def __init__(self, page: Sequence[Sequence[Chapter]], keys: Sequence[Chapter]) -> None:
        super().__init__()
        symbols = (Chapter(f"Symbols: {each.title}", each.entries) for each in _build_legend())
        columns = list(one_page(page))
        gap = [Content("")] if len(columns) < _KEY_LINES else []
        first_page = [styled(_DRAG, Tone.STRONG), *columns, *gap, *_common_symbols()]
        self._text = HelpText(first_page, [*keys, _MOUSE, *symbols])

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            dialog.border_title = "Help"
            with VerticalScroll(can_focus=False):
                yield self._text

    def on_key(self, event: events.Key) -> None:
        if event.key == "backspace":
            self.search = self.search[:-1]
        elif event.is_printable and event.character not in (None, "?"):
            self.search += event.character or ""
        else:
            return
        event.stop()

    def watch_search(self, search: str) -> None:
        title = f"Help  / {search}▏" if search else "Help"
        self.query_one("#dialog").border_title = Content(title)
        self.query_one(HelpText).search = search

    def action_leave(self) -> None:
        if self.search:
            self.search = ""
        else:
            self.dismiss()


def _common_symbols() -> Iterator[Content]:
    states = (VMState.RUNNING, VMState.MIGRATING, VMState.STOPPED, VMState.BLOCKED)
    badges = [Mark(badge.glyph, badge.word, badge.tone) for badge in BADGES if badge.word]
    others = [
        Mark(QUEUED.glyph, "queued", QUEUED.tone),
        Mark(STALE_GLYPH, "last known", Tone.MUTED),
    ]
    rebooted = Mark(REBOOTED.glyph, "rebooted", REBOOTED.tone)
    for marks in (
        [*map(VM_MARKS.__getitem__, states), DOWN, rebooted],
        badges[:4],
        badges[4:] + others,
    ):
        yield Content("  ").join(map(marked, marks))


def key_text(binding: Binding) -> str:
    """Return its first key, or the operator's own in its place, as it is printed."""
    key = binding.key.partition(",")[0]
    if key in CHANGEABLE or len(key) == 1:
        return own_key(CHANGEABLE.get(key, key))
    return binding.key_display or spell_key(key)


def own_bindings(owner: type[DOMNode]) -> Iterator[Binding]:
    """The bindings of vmferry's classes, without those of Textual's base classes."""
    for cls in reversed(owner.__mro__):
        if not cls.__module__.startswith("textual."):
            for binding in cls.__dict__.get("BINDINGS", ()):
                if isinstance(binding, Binding):
                    yield binding
