"""Describe the keys of the board with the tooltips of their bindings."""

from collections import defaultdict
from typing import get_args

from textual.binding import Binding

from support.reference.markdown import format_table
from tui.app import VmferryApp
from tui.dialogs.help import key_text, own_bindings
from tui.screens.keys import KEYS
from tui.views.registry import VIEWS


def describe_keys():
    yield "# Keys"
    yield (
        "`?` searches these on [the board](../board.md), and the symbols too. "
        "Actions without a key are in the menu (`.`). A dialog shows its own keys."
    )
    yield "## Everywhere"
    yield _format_keys([*KEYS, *own_bindings(VmferryApp)])

    titles_by_table = defaultdict(list)
    for view in VIEWS:
        table = _format_keys([*own_bindings(_find_widget_class(view)), *own_bindings(view)])
        titles_by_table[table].append(view.TITLE)
    for table, titles in titles_by_table.items():
        yield f"## {', '.join(titles)}"
        yield table


def _find_widget_class(view):
    """Return the W of a class that derives from `View[W]`."""
    (widget,) = get_args(view.__orig_bases__[0])
    return widget


def _format_keys(bindings):
    rows = [(_name_keys(binding), binding.description, binding.tooltip) for binding in bindings]
    return format_table(("key", "name", ""), rows)


def _name_keys(binding):
    names = dict.fromkeys(map(key_text, Binding.make_bindings([binding])))
    return " ".join(f"`{name}`" for name in names)
