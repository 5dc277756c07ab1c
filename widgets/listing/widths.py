"""Which columns of the list fit, and how wide they are. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from widgets.base.text import escape_control, widest
from widgets.listing.columns import DESCRIPTION, WRONG_OR_DESCRIPTION, Column, Entry

_ESSENTIAL = 9
"""The weight of columns that are always shown."""


def fit_columns(
    columns: Sequence[Column], entries: Sequence[Entry], room: int, sorted_by: str
) -> dict[Column, int]:
    """Return the columns that fit into so many cells, with their widths. The last gets the rest.

    `entries` includes the lines that a filter hides, so that typing one moves no column. The
    column with the title `sorted_by` never gives way.
    """
    *others, last = columns
    widths = {column: _measure(column, entries, room) for column in others}
    widths = {column: width for column, width in widths.items() if width}
    optional = [column for column in widths if column.title != sorted_by]
    for column in sorted(optional, key=lambda column: column.weight):
        if column.weight >= _ESSENTIAL or _count_rest(widths, room) >= column.leaves:
            break
        del widths[column]
        if column is DESCRIPTION:
            last = WRONG_OR_DESCRIPTION
    return {**widths, last: _count_rest(widths, room)}


def is_empty(column: Column, entries: Sequence[Entry]) -> bool:
    """Return whether the column is left out at any width, because no line has a text for it."""
    return bool(column.share) and not _measure(column, entries, 0)


def _measure(column: Column, entries: Sequence[Entry], room: int) -> int:
    """Return the width that a column asks for; 0 if it has nothing to show."""
    if not column.share:
        return column.width
    if column.names:  # One by one, so that a migration moves no column.
        texts = {name for entry in entries for name in column.names(entry)}
    else:
        texts = {column.span(entry)[0] for entry in entries}
    longest = max(column.narrowest - 1, widest(map(escape_control, texts)))
    if not longest and column.weight < _ESSENTIAL:
        return 0
    limit = max(column.width, int(room * column.share))
    return min(limit, max(longest, len(column.title)) + 1)


def _count_rest(widths: dict[Column, int], room: int) -> int:
    return max(0, room - sum(width + 1 for width in widths.values()) - 1)
