"""Puts the operator's own keys into the terms of Textual."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache

from textual.binding import Binding

from backends.model.keys import DEFAULT_KEYS, own_key_id


@cache
def _name_in_textual(key: str) -> str:
    if key == ",":
        return "comma"  # a binding would take it for a separator
    (binding,) = Binding.make_bindings([(key, "")])
    return binding.key


CHANGEABLE = {_name_in_textual(key): key for key in DEFAULT_KEYS.values()}
"""The defaults as the configuration writes them, by their names in Textual."""


def bound_key(default: str) -> str:
    """Return Textual's name for the key that the operator presses in place of this default."""
    return _name_in_textual(own_key_id(CHANGEABLE.get(default, default)))


def build_keymap(bindings: Iterable[Binding]) -> dict[str, str]:
    """Build the argument of `App.set_keymap()`."""
    keymap = {}
    for binding in bindings:
        defaults = [_name_in_textual(key) for key in binding.key.split(",")]
        keys = [bound_key(key) for key in defaults]
        if binding.id is not None and keys != defaults:
            keymap[binding.id] = ",".join(keys)
    return keymap
