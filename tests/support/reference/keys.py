"""Describe the keys of the board with the tooltips of their bindings."""

from collections import defaultdict

from textual.binding import Binding

from backends.model.keys import DEFAULT_KEYS
from support.reference.markdown import format_table
from tui.app import VmferryApp
from tui.dialogs.help import key_text, own_bindings
from tui.screens.keys import KEYS, list_view_bindings
from tui.views.registry import VIEWS
from widgets.base.keymap import CHANGEABLE


def describe_keys():
    yield "# Keys"
    yield (
        "On [the board](../board.md), press `?` to search these keys and the symbols. "
        "Actions without a key are in the menu (`.`). A dialog shows its own keys."
        "\n\nTo [change a key](../configuration.md#your-own-keys), use the name in the last column "
        'under `[keys]` in `config.toml`. There, write a character as it is (`"E"`), '
        'Ctrl-E as `"ctrl+e"`, and F5 as `"f5"`.'
    )
    yield "## Everywhere"
    yield _format_keys([*KEYS, *own_bindings(VmferryApp)])

    titles_by_table = defaultdict(list)
    for view in VIEWS:
        table = _format_keys(list_view_bindings(view))
        titles_by_table[table].append(view.TITLE)
    for table, titles in titles_by_table.items():
        yield f"## {', '.join(titles)}"
        yield table


def _name_setting(binding):
    keys = {CHANGEABLE.get(each.key) for each in Binding.make_bindings([binding])}
    return " ".join(f"`{name}`" for name, key in DEFAULT_KEYS.items() if key in keys)


def _format_keys(bindings):
    rows = [
        (_name_keys(binding), binding.description, binding.tooltip, _name_setting(binding))
        for binding in bindings
    ]
    return format_table(("key", "name", "", "in `[keys]`"), rows)


def _name_keys(binding):
    names = dict.fromkeys(map(key_text, Binding.make_bindings([binding])))
    return " ".join(f"`{name}`" for name in names)
