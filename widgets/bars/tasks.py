"""What is running, a line each, and below it the newest event. In sight in every view."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct
from textual.content import Content
from textual.events import Click
from textual.reactive import reactive
from textual.style import Style
from textual.widget import Widget

from backends.model.keys import own_key
from widgets.base.content import styled
from widgets.base.keymap import bound_key
from widgets.base.lines import Span
from widgets.base.marks import Tone
from widgets.base.text import gauge_parts

_NARROWEST_BAR, _WIDEST_BAR = 10, 60
_FACTS_CELLS = 36
"""Kept free beside a bar, so that it does not change its length with each number."""


class Task(Struct, frozen=True):
    """`keys`: each with its label. `vm`: what a click selects, and what the keys act on."""

    title: Span
    facts: tuple[Span, ...] = ()
    keys: tuple[tuple[str, str], ...] = ()
    percent: float | None = None
    vm: str | None = None


class TaskPanel(Widget):
    DEFAULT_CSS = """
    TaskPanel {
        display: none;
        padding: 0 1;
        background: $surface;
        text-wrap: nowrap;
    }
    """

    tasks: reactive[tuple[Task, ...]] = reactive(())

    @property
    def room(self) -> int:
        """Return how many lines it may take: a third of the screen."""
        return max(3, self.app.size.height // 3)

    def show(self, tasks: Sequence[Task]) -> None:
        """Draw as many of these as there is room for."""
        room = self.room
        if len(tasks) > room:
            more = Task((f"  and {len(tasks) - room + 1} more", Tone.MUTED), keys=(("2", "List"),))
            tasks = (*tasks[: room - 1], more)
        if len(tasks) != len(self.tasks):
            self.display, self.styles.height = bool(tasks), len(tasks)
        self.tasks = tuple(tasks)

    def render(self) -> Content:
        titles = [styled(*task.title).cell_length for task in self.tasks if task.vm is not None]
        width = self.content_size.width
        title_cells = min(max(titles, default=0), width // 2)
        return Content("\n").join(_line(task, width, title_cells) for task in self.tasks)

    async def on_click(self, event: Click) -> None:
        if event.y < len(self.tasks) and (vm := self.tasks[event.y].vm) is not None:
            await self.run_action(f"screen.go_to_vm({vm!r})")
        if key := event.style.meta.get("key"):
            self.app.simulate_key(bound_key(key))


def _line(task: Task, width: int, title_cells: int) -> Content:
    keys = Content("").join(
        Content.assemble("  ", (own_key(key), "bold $primary"), f" {label}").stylize(
            Style.from_meta({"key": key})
        )
        for key, label in task.keys
    )
    title, room = styled(*task.title).stylize("bold"), max(1, width - keys.cell_length)
    facts = Content("").join(styled(f"  {text}", tone) for text, tone in task.facts)
    if task.vm is not None:
        title = title.truncate(title_cells, ellipsis=True, pad=True)
    if task.percent is not None:
        cells = room - title_cells - max(_FACTS_CELLS, facts.cell_length) - 2
        filled, empty = gauge_parts(task.percent, max(_NARROWEST_BAR, min(_WIDEST_BAR, cells)))
        title = Content.assemble(
            title, "  ", styled(filled, task.title[1]), styled(empty, Tone.FAINT)
        )
    return (title + facts).truncate(room, ellipsis=True, pad=True) + keys


class MessageLine(Widget):
    """The newest event in one line, or an answer to a key in full."""

    DEFAULT_CSS = """
    MessageLine {
        height: 1;
        padding: 0 1;
        text-wrap: nowrap;
        text-overflow: ellipsis;
        &.-answer { height: auto; max-height: 4; text-wrap: wrap; background: $surface; }
    }
    """

    news: reactive[Content] = reactive(Content(""))
    answer: reactive[Content | None] = reactive(None, layout=True, toggle_class="-answer")

    def render(self) -> Content:
        return self.answer or self.news
