"""Where the arrow keys move the cursor: by geometry, so that up is up on screen. Pure."""

from __future__ import annotations

from enum import Enum

from widgets.base.selection import Selection
from widgets.board.layout import Layout
from widgets.board.scene import Scene

Position = tuple[int, int | None]
"""A column, and the index of a card in it; `None` is its header."""


class Direction(Enum):
    LEFT = (-1, 0)
    RIGHT = (1, 0)
    UP = (0, -1)
    DOWN = (0, 1)


def selectable(scene: Scene, column: int) -> list[int]:
    """The cards of a column that can be selected: not those that only announce an arrival."""
    content = scene.columns[column]
    return [*(i for i, card in enumerate(content.cards) if not card.arriving), *content.domains]


def moved(scene: Scene, layout: Layout, spot: Position, way: Direction, cards: int = 1) -> Position:
    """The position one step away, or so many cards up or down; the same one at the end."""
    column, index = spot
    if column >= len(layout.columns):
        return _in_tray(scene, column, index or 0, way)
    if layout.has_rows and index is None:
        return _from_row(scene, column, way, cards)
    if way in (Direction.LEFT, Direction.RIGHT):
        return _sideways(scene, layout, column, index, way)
    for _ in range(cards):
        further = _vertically(scene, layout, column, index, way)
        if further == (column, index):
            break
        column, index = further
    if (column, index) == spot and way is Direction.DOWN and scene.tray and scene.tray.cards:
        return len(layout.columns), 0
    return column, index


def _in_tray(scene: Scene, column: int, index: int, way: Direction) -> Position:
    if way is Direction.UP and column:
        return column - 1, ends(scene, column - 1)[1]
    return column, _nearest(scene, column, index + way.value[0])


def _from_row(scene: Scene, column: int, way: Direction, steps: int) -> Position:
    """From the line of a node, up and down go to other nodes, and right goes to its cards."""
    column = max(0, min(column + way.value[1] * steps, len(scene.columns) - 1))
    to_cards = way is Direction.RIGHT or scene.columns[column].node is None
    return column, ends(scene, column)[0] if to_cards else None


def _sideways(
    scene: Scene, layout: Layout, column: int, index: int | None, way: Direction
) -> Position:
    lanes, step = layout.lanes, sum(way.value)
    if index is not None:
        beside = index + step
        same_row = beside >= 0 and beside // lanes == index // lanes
        if same_row and beside in selectable(scene, column):
            return column, beside
    if layout.has_rows:
        return column, index if step > 0 else None
    other = neighbour(layout, column, way)
    if index is None or other == column:
        return other, index
    lane = 0 if step > 0 else layout.lanes - 1
    return other, _nearest(scene, other, index // lanes * layout.lanes + lane)


def _vertically(
    scene: Scene, layout: Layout, column: int, index: int | None, way: Direction
) -> Position:
    lanes, step = layout.lanes, sum(way.value)
    cards = selectable(scene, column)
    if index is None:
        if step > 0 and cards:
            return column, cards[0]
        return _other_band(scene, layout, column, None, way)
    lane = index % lanes
    ahead = [i for i in cards if (i // lanes - index // lanes) * step > 0]
    if ahead:
        row = min((i // lanes for i in ahead), key=lambda r: abs(r - index // lanes))
        in_row = [i for i in ahead if i // lanes == row]
        return column, min(in_row, key=lambda i: abs(i % lanes - lane))
    if step < 0:
        return column, None
    return _other_band(scene, layout, column, index, way)


def neighbour(layout: Layout, column: int, way: Direction) -> int:
    """The neighbouring column; up and down, the one in the next band."""
    step = sum(way.value)
    if way in (Direction.LEFT, Direction.RIGHT) or column >= len(layout.columns):
        return max(0, min(column + step, len(layout.columns) - 1))
    band = layout.band_of(column)
    number = layout.bands.index(band) + step
    if not 0 <= number < len(layout.bands):
        return column
    other = layout.bands[number]
    return min(other.first + column - band.first, other.last - 1)


def _other_band(
    scene: Scene, layout: Layout, column: int, index: int | None, way: Direction
) -> Position:
    """Down to the header of the column below, up to the last card of the one above."""
    other = neighbour(layout, column, way)
    if other == column:
        return column, index
    return other, ends(scene, other)[1] if way is Direction.UP else None


def _nearest(scene: Scene, column: int, index: int) -> int | None:
    return min(selectable(scene, column), key=lambda i: abs(i - index), default=None)


def ends(scene: Scene, column: int) -> tuple[int | None, int | None]:
    """The first and the last card of a column."""
    cards = selectable(scene, column)
    return (cards[0], cards[-1]) if cards else (None, None)


def spot_of(scene: Scene, selection: Selection) -> Position | None:
    if selection.vm is not None:
        return scene.find(selection.vm)
    if (column := scene.index(selection.node)) is None:
        return None
    domains = scene.columns[column].domains.items()
    return column, next((index for index, name in domains if name == selection.domain), None)


def followed(scene: Scene, before: Selection, spot: Position | None) -> Position | None:
    """The new position of a cursor that was at `spot` of the scene before: it follows its VM.

    If the VM is gone, the nearest position; `None` if nothing is left.
    """
    if not scene.columns:
        return None
    if before.vm is not None and (found := scene.find(before.vm)) is not None:
        return found
    if before.domain is not None:
        adopted = next(
            (c.vm.id for c in scene.cards if before.domain in (c.vm.domain, c.vm.id)), None
        )
        if (same := spot_of(scene, before.at(before.node, adopted, before.domain))) is not None:
            return same
    column = scene.index(before.node) if spot or before.node else None
    if column is None or (scene.filtered and not scene.columns[column].cards):
        first = next((i for i, content in enumerate(scene.columns) if content.cards), 0)
        return first, ends(scene, first)[0]
    index = spot[1] if spot and before.vm is not None else None
    return column, None if index is None else _nearest(scene, column, index)
