"""The help: every key, read from the bindings, and the meaning of the glyphs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import ClassVar

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.dom import DOMNode
from textual.reactive import reactive

from backends.analysis.moves.forecast import ForecastKind
from tui.dialogs.chapters import Chapter, Entry, HelpText
from tui.dialogs.modal import Modal
from widgets.base.marks import (
    BADGES,
    BEST,
    FORECAST_MARKS,
    GUARDED,
    MARKS,
    NODE_MARKS,
    STALE_GLYPH,
    VERDICT_MARKS,
    VM_MARKS,
    Tone,
)
from widgets.doctor.rows import MEANINGS, WAITS


def _signs(marks: Iterable[tuple[str, str, Tone]]) -> tuple[Entry, ...]:
    return tuple(Entry(glyph, meaning, tone) for glyph, meaning, tone in marks)


_LEGEND = (
    Chapter("Nodes", _signs(NODE_MARKS.values())),
    Chapter(
        "VMs", (*_signs(VM_MARKS.values()), Entry(STALE_GLYPH, "the last known state", Tone.MUTED))
    ),
    Chapter("Badges", _signs(badge[:3] for badge in BADGES)),
    Chapter(
        "Running migrations",
        (
            Entry(
                FORECAST_MARKS[ForecastKind.LATE].glyph,
                "late: it would end after the timeout",
                Tone.WARN,
            ),
            Entry(
                FORECAST_MARKS[ForecastKind.STALLED].glyph,
                "stalled: at this rate it never ends",
                Tone.BAD,
            ),
            Entry(GUARDED.glyph, "guarded: the timeout does not restart the guest", GUARDED.tone),
        ),
    ),
    Chapter(
        "Findings of the doctor",
        (
            *(
                Entry(mark.glyph, f"{mark.word}: {MEANINGS[state]}", mark.tone)
                for state, mark in MARKS.items()
            ),
            Entry(WAITS.glyph, "waits: a confirmed fix, applied when its VM stops", WAITS.tone),
            Entry("f", "a fix that vmferry can apply"),
            Entry("→", "a fix to run yourself", Tone.MUTED),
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
    """Lists the bindings of the given classes, so that every listed key exists.

    Typing searches the text, and the other words for a binding, by the name of its action.
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "leave", "Close", id="help.close", tooltip="End the search; close"),
        Binding("question_mark", "dismiss", "Close", id="help.shut", tooltip="Close the help"),
    ]

    HINT = "type to search  ·  Esc closes"

    search: reactive[str] = reactive("")

    def __init__(
        self, sections: Mapping[str, type[DOMNode]], other_words: Mapping[str, tuple[str, ...]]
    ) -> None:
        super().__init__()
        self._sections = sections
        self._other_words = other_words

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            dialog.border_title = "Help"
            with VerticalScroll(can_focus=False):
                yield HelpText([*self._keys(), *_LEGEND])

    def _keys(self) -> Iterator[Chapter]:
        for title, owner in self._sections.items():
            yield Chapter(title, tuple(map(self._entry, own_bindings(owner))))

    def _entry(self, binding: Binding) -> Entry:
        keys = " ".join(
            dict.fromkeys(map(self.app.get_key_display, Binding.make_bindings([binding])))
        )
        name = (binding.id or "").rpartition(".")[2]
        others = self._other_words.get(name, ())
        return Entry(keys, binding.tooltip or binding.description, other_words=others)

    def on_key(self, event: events.Key) -> None:
        if event.key == "backspace":
            self.search = self.search[:-1]
        elif event.is_printable and event.character not in (None, "?"):
            self.search += event.character or ""
        else:
            return
        event.stop()

    def watch_search(self, search: str) -> None:
        self.query_one("#dialog").border_title = f"Help  / {search}▏" if search else "Help"
        self.query_one(HelpText).search = search

    def action_leave(self) -> None:
        if self.search:
            self.search = ""
        else:
            self.dismiss()


def own_bindings(owner: type[DOMNode]) -> Iterator[Binding]:
    """The bindings of vmferry's classes, without those of Textual's base classes."""
    for cls in reversed(owner.__mro__):
        if not cls.__module__.startswith("textual."):
            for binding in cls.__dict__.get("BINDINGS", ()):
                if isinstance(binding, Binding):
                    yield binding
