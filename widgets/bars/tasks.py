"""What is running, and below it the newest event. In sight in every view."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct
from textual.content import Content
from textual.events import Click
from textual.reactive import reactive
from textual.style import Style
from textual.widget import Widget

from backends.model.keys import own_key
from backends.model.replace import replace
from widgets.bars.migration import (
    LINES_IN_TROUBLE,
    TALLEST,
    MigrationView,
    lay_out_migration,
    summarize,
)
from widgets.base.bar import draw_bar
from widgets.base.content import styled
from widgets.base.keymap import bound_key
from widgets.base.lines import Span
from widgets.base.marks import Tone
from widgets.base.names import NO_NAMES, Names

_NARROWEST_BAR, _WIDEST_BAR = 10, 60
_FACTS_CELLS = 36
"""Kept free beside a bar, so that it does not change its length with each number."""


class Task(Struct, frozen=True):
    """`keys`: each with its label. `vm`: what a click selects, and what the keys act on. It
    and its `target` are drawn after the title."""

    title: Span
    facts: tuple[Span, ...] = ()
    keys: tuple[tuple[str, str], ...] = ()
    migration: MigrationView | None = None
    vm: str | None = None
    target: str | None = None
    height: int = 1
    """Only a migration can take more than one line."""

    @property
    def is_in_trouble(self) -> bool:
        return self.migration is not None and self.migration.is_in_trouble


def share_lines(tasks: Sequence[Task], room: int, free_lines: int) -> list[Task]:
    """Return the tasks that fit, with their heights.

    They may hide cards to get `room` lines, which is a line for each and a few for a migration in
    trouble. Beyond that, migrations grow evenly into the `free_lines` below the cards.
    """
    most = max(room, free_lines)
    if len(tasks) > most:
        more = Task((f"  and {len(tasks) - most + 1} more", Tone.MUTED), keys=(("2", "List"),))
        return [*tasks[: most - 1], more]
    migrations = sum(task.migration is not None for task in tasks)
    share = (free_lines - len(tasks)) // max(1, migrations)
    usual = max(1, min(TALLEST, 1 + share))
    left = most - len(tasks) - migrations * (usual - 1)
    shared = []
    for task in tasks:
        height = 1 if task.migration is None else usual
        if task.is_in_trouble and 0 < LINES_IN_TROUBLE - height <= left:
            left -= LINES_IN_TROUBLE - height
            height = LINES_IN_TROUBLE
        shared.append(replace(task, height=height))
    return shared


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
    names = NO_NAMES

    @property
    def room(self) -> int:
        """Return how many lines it may take even if they hide cards: a third of the screen."""
        return max(3, self.app.size.height // 3)

    def show(self, tasks: Sequence[Task], free_lines: int = 0) -> None:
        """Draw as many of these as there is room for."""
        tasks = share_lines(tasks, self.room, free_lines)
        height = sum(task.height for task in tasks)
        if height != sum(task.height for task in self.tasks):
            self.display, self.styles.height = bool(tasks), height
        self.tasks = tuple(tasks)

    def render(self) -> Content:
        return Content("\n").join(lay_out_tasks(self.tasks, self.content_size.width, self.names))

    async def on_click(self, event: Click) -> None:
        vms = [task.vm for task in self.tasks for _ in range(task.height)]
        if event.y < len(vms) and (vm := vms[event.y]) is not None:
            await self.run_action(f"screen.go_to_vm({vm!r})")
        if key := event.style.meta.get("key"):
            self.app.simulate_key(bound_key(key))


def lay_out_tasks(tasks: Sequence[Task], width: int, names: Names = NO_NAMES) -> list[Content]:
    titles = [_draw_title(task, width // 2, names) for task in tasks]
    titled = list(zip(tasks, titles, strict=True))
    title_cells = max((title.cell_length for task, title in titled if task.vm), default=0)
    lines = []
    for task, title in titled:
        keys = _draw_keys(task.keys)
        if task.migration is not None and task.height > 1:
            lines += lay_out_migration(
                task.migration, task.title[1], keys, width, task.height, names
            )
        else:
            lines.append(_draw_line(task, title, keys, width, title_cells))
    return lines


def _draw_title(task: Task, width: int, names: Names) -> Content:
    text, tone = task.title
    if task.vm:
        route = (task.vm, task.target) if task.target else (task.vm,)
        text += names.join(route, " → ", width - len(text))
    return styled(text, tone).stylize("bold")


def _draw_keys(keys: Sequence[tuple[str, str]]) -> Content:
    return Content("").join(
        Content.assemble("  ", (own_key(key), "bold $primary"), f" {label}").stylize(
            Style.from_meta({"key": key})
        )
        for key, label in keys
    )


def _draw_line(task: Task, title: Content, keys: Content, width: int, title_cells: int) -> Content:
    room = max(1, width - keys.cell_length)
    spans = task.facts if task.migration is None else summarize(task.migration)
    facts = Content("").join(styled(f"  {text}", tone) for text, tone in spans)
    if task.vm is not None:
        title = title.truncate(title_cells, ellipsis=True, pad=True)
    if task.migration is not None:
        cells = room - title_cells - max(_FACTS_CELLS, facts.cell_length) - 2
        cells = max(_NARROWEST_BAR, min(_WIDEST_BAR, cells))
        bar = draw_bar(task.migration.migration.percent, cells, task.title[1])
        title = Content.assemble(title, "  ", bar)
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
