"""A table with all resources as a tree, then fencing, and the cluster options that were changed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from textual.content import Content

from backends.analysis.resource_tree import ResourceState, TreeItem, resource_tree
from backends.model.cluster import Cluster
from backends.model.resources import ChangedOption, Dependency, ResourceSettings
from widgets.base.content import heading, styled
from widgets.base.facts import completed_text, field
from widgets.base.marks import VM_MARKS, Mark, Tone, last_known
from widgets.base.selection import Selection
from widgets.base.table import Cell, KeyedTable, Row
from widgets.base.text import cut, escape_control

NAME = 40
MARKS = {
    **{ResourceState(state.value): mark for state, mark in VM_MARKS.items()},
    ResourceState.PARTLY: Mark("◑", "partly running", Tone.WARN),
}
_RESULTS = {"success": Tone.OK, "failed": Tone.BAD}


class Listed(NamedTuple):
    """A row, what is selected there, and everything known of it."""

    row: Row
    chosen: Selection = Selection()
    title: str = ""
    whole: tuple[Content, ...] = ()


class ResourceTable(KeyedTable):
    def __init__(self) -> None:
        super().__init__("resource", "state", "on", "notes", lines=4)
        self._listed: dict[str, Listed] = {}

    def show_resources(self, cluster: Cluster, settings: ResourceSettings) -> None:
        self._listed = dict(listed_rows(cluster, settings))
        self.show({key: each.row for key, each in self._listed.items()})

    @property
    def selected(self) -> Selection:
        """The VM or the resource under the cursor."""
        found = self._listed.get(self.selected_key or "")
        return found.chosen if found is not None else Selection()

    @property
    def whole(self) -> tuple[str, Content | None]:
        """A title, and everything known of the row under the cursor."""
        found = self._listed.get(self.selected_key or "")
        if found is None or not found.whole:
            return "", None
        return found.title, Content("\n").join(found.whole)


def listed_rows(cluster: Cluster, settings: ResourceSettings) -> Iterator[tuple[str, Listed]]:
    """All rows by key."""
    tree = resource_tree(cluster, settings)
    known = {item.id: item for top in tree for _, item in top.walk()}
    devices = [item for item in tree if item.is_fence_device]
    for top in tree:
        if top not in devices:
            for depth, item in top.walk():
                yield f"resource {item.id}", _resource(cluster, item, depth)
                for place, need in enumerate(item.needs):
                    yield (
                        f"need {item.id} {place}",
                        _need(cluster, need, depth + 1, known.get(need.other)),
                    )
    yield "fencing", Listed(_heading("Fencing", _fencing_word(cluster)))
    for device in devices:
        yield f"resource {device.id}", _resource(cluster, device, 1)
    for place, event in enumerate(cluster.fencing):
        when = completed_text(event, cluster.taken_at)
        state = Cell(event.status, _RESULTS.get(event.status, Tone.WARN))
        row = (_name(f"{event.action} of {event.node}", 1), state, Cell(event.node), Cell(when))
        yield f"event {place}", Listed(row, Selection(node=event.node))
    if settings.options:
        yield "options", Listed(_heading("Changed cluster options"))
    for option in settings.options:
        yield f"option {option.name}", _option(option)


def _heading(text: str, state: str = "") -> Row:
    return Cell(text, Tone.STRONG), Cell(state), Cell(""), Cell("")


def _fencing_word(cluster: Cluster) -> str:
    return {True: "on", False: "OFF", None: "unknown"}[cluster.fencing_enabled]


def _name(text: str, depth: int, tone: Tone = Tone.TEXT) -> Cell:
    indent = "  " * (depth - 1) + "└ " if depth else ""
    return Cell(indent + cut(escape_control(text), NAME), tone)


def _resource(cluster: Cluster, item: TreeItem, depth: int) -> Listed:
    mark, notes = MARKS[item.state], item.notes(cluster.taken_at)
    if cluster.stale_pacemaker() is not None:
        mark = last_known(mark)
    tone = Tone.BAD if item.failed_on else Tone.WARN if notes else Tone.MUTED
    row = (
        _name(item.id, depth),
        Cell(f"{mark.glyph} {mark.word}", mark.tone),
        Cell(item.where),
        Cell("; ".join(notes) or item.description, tone),
    )
    if item.is_vm:
        vm = cluster.vm(item.id)
        return Listed(row, Selection(vm=item.id, node=vm.node if vm is not None else None))
    return Listed(row, Selection(resource=item.id), item.id, tuple(_whole(cluster, item)))


def _need(cluster: Cluster, need: Dependency, depth: int, other: TreeItem | None) -> Listed:
    """A line below the resource that needs the other one. It leads to that."""
    name = _name(f"{need.text} {need.other}", depth, Tone.MUTED)
    constraint = Cell(f"{need.kind} {need.constraint}", Tone.MUTED)
    if other is None:
        return Listed((name, Cell(""), Cell(""), constraint))
    leads_to = _resource(cluster, other, 0)
    return leads_to._replace(row=(name, *leads_to.row[1:3], constraint))


def _whole(cluster: Cluster, item: TreeItem) -> Iterator[Content]:
    yield field("Kind", item.description)
    yield field("State", item.state.value)
    yield field("On", item.where or "no node")
    for title, lines in (
        ("Notes", item.notes(cluster.taken_at)),
        ("Needs", [f"{need.text} {need.other} ({need.constraint})" for need in item.needs]),
        ("Contains", [f"{each.id}: {each.state.value}" for each in item.members]),
    ):
        if lines:
            yield from heading(title)
            yield from map(styled, lines)


def _option(option: ChangedOption) -> Listed:
    default = f"default {option.default}" if option.default is not None else "unknown option"
    row = (
        _name(option.name, 1),
        Cell(option.value, Tone.WARN),
        Cell(default, Tone.MUTED),
        Cell(option.meaning),
    )
    whole = (field("Value", option.value), field("Default", option.default), *heading("Meaning"))
    return Listed(row, Selection(), option.name, (*whole, styled(option.meaning)))
