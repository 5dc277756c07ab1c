"""Lays out the checklist of a running action as lines of the task panel."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rich.cells import cell_len

from backends.analysis.moves.queue import ItemState, QueueState
from backends.model.checklist import Item, Status, fit
from backends.model.replace import replace
from widgets.bars.tasks import Task
from widgets.base.lines import Span
from widgets.base.marks import Tone

_TONES = {
    Status.FAILED: Tone.BAD,
    Status.ACTIVE: Tone.BUSY,
    Status.UNKNOWN: Tone.WARN,
    Status.UNDONE: Tone.WARN,
    Status.WAITING: Tone.MUTED,
    Status.DONE: Tone.OK,
}


def with_queue(vms: Sequence[Item], queue: QueueState | None) -> list[Item]:
    """Return the lines as the operator has ordered the queue, or has taken VMs out of it."""
    others = {vm.name: vm for vm in vms}
    queued = []
    for move in queue.items if queue else ():
        if (item := others.pop(move.vm, None)) is None:
            continue
        if move.state is ItemState.SKIPPED and item.status is Status.WAITING:
            item = replace(item, status=Status.UNDONE, text=move.text)
        elif move.state is ItemState.FAILED:
            item = replace(item, status=Status.FAILED, text=move.text)
        elif move.is_postponed:
            item = replace(item, text=move.text)
        queued.append(item)
    return [*queued, *others.values()]


def list_vms(vms: Sequence[Item], migrations: Mapping[str, Task], lines: int) -> list[Task]:
    """Return at most so many lines. A VM that migrates keeps the bar and keys of its migration."""
    troubled = {vm for vm, task in migrations.items() if task.is_in_trouble}
    if len(vms) > lines:
        vms = sorted(vms, key=lambda vm: vm.name not in troubled)
    shown, more = fit(vms, lines)
    tasks = []
    for item in shown:
        if item.name in migrations and item.status is not Status.WAITING:
            tasks.append(migrations[item.name])
            continue
        title = (f"{item.status.glyph} ", _TONES[item.status])
        tasks.append(Task(title, ((item.text, Tone.MUTED),), vm=item.name, target=item.target))
    return _indent([*tasks, *_count_others(more)])


def list_nodes(
    nodes: Sequence[Item], steps: Sequence[Span], below: Sequence[Task], lines: int
) -> list[Task]:
    """Return at most so many lines. The node whose turn it is has the `steps`, and more `below`."""
    shown, more = fit(nodes, lines - len(below))
    cells = max((cell_len(node.name) for node in shown), default=0)
    tasks = []
    for node in shown:
        padding = " " * (cells - cell_len(node.name))
        title = (f"{node.status.glyph} {node.name}{padding}", _TONES[node.status])
        if node.status is Status.ACTIVE:
            tasks += [Task(title, tuple(steps)), *below]
        else:
            tasks.append(Task(title, ((node.text, Tone.MUTED),)))
    return _indent([*tasks, *_count_others(more)])


def list_output(output: Sequence[str], lines: int) -> list[Task]:
    return [Task(("  │", Tone.MUTED), ((text, Tone.TEXT),)) for text in output[-lines:]]


def _count_others(more: str) -> list[Task]:
    return [Task((f"  {more}", Tone.MUTED))] if more else []


def _indent(tasks: Sequence[Task]) -> list[Task]:
    return [replace(task, title=(f"  {task.title[0]}", task.title[1])) for task in tasks]
