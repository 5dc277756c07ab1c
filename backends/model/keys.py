"""The keys of the board that the operator may change, under `[keys]` in the configuration.

A key has one meaning, so the code names each by its default. Whatever shows one asks `own_key()`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from backends.model.errors import BadConfiguration

DEFAULT_KEYS = {
    "abort": "a",
    "acknowledge": "A",
    "adopt": "I",
    "balance": "B",
    "board": "1",
    "checklist": "v",
    "cleanup": "C",
    "clear": "c",
    "confirm_fencing": "F",
    "console": "V",
    "copy": "y",
    "density": "d",
    "details": "i",
    "details_down": "J",
    "details_up": "K",
    "down": "j",
    "earlier": "[",
    "earlier_incident": "{",
    "evacuate": "e",
    "filter": "/",
    "find": ":",
    "fix": "f",
    "force_switchover": "D",
    "health": "3",
    "help": "?",
    "history": "4",
    "later": "]",
    "later_incident": "}",
    "left": "h",
    "list": "2",
    "log_source": "o",
    "logs": "5",
    "maintenance": "H",
    "mark": "x",
    "mark_all": "ctrl+a",
    "menu": ".",
    "minus": "-",
    "mouse": "M",
    "move": "m",
    "next_problem": "n",
    "only_marked": "*",
    "only_migrating": "~",
    "only_unhealthy": "!",
    "open_logs": "L",
    "pause": "p",
    "pause_queue": "Z",
    "plus": "+",
    "power": "P",
    "previous_problem": "N",
    "queue": "t",
    "quit": "q",
    "redraw": "ctrl+l",
    "refresh": "r",
    "restart": "O",
    "reverse": "R",
    "right": "l",
    "screen": "W",
    "shell": "$",
    "sooner": "^",
    "sort": "s",
    "start_cluster": "U",
    "stop_queue": "z",
    "theme": "T",
    "undo": "u",
    "unstandby": "b",
    "up": "k",
    "why": "w",
    "xml": "X",
}
"""Configuration files rely on these names."""

_NAMED_KEY = re.compile(r"ctrl\+[a-z]|f([1-9]|1[0-2])")
_RESERVED = {
    "ctrl+c": "always quits",
    "ctrl+q": "always quits",
    "ctrl+p": "always opens the palette",
    "ctrl+h": "is Backspace in a terminal",
    "ctrl+i": "is Tab in a terminal",
    "ctrl+j": "is Enter in a terminal",
    "ctrl+m": "is Enter in a terminal",
}
_SPELLINGS = {
    "escape": "Esc",
    "delete": "Del",
    "pageup": "PgUp",
    "pagedown": "PgDn",
    "up": "↑",
    "down": "↓",
    "left": "←",
    "right": "→",
}

_own_keys: dict[str, str] = {}
"""By the default that each replaces. A process has one keyboard."""


def own_key_id(default: str) -> str:
    """Return the key that the operator presses in place of this default, such as `ctrl+e`."""
    return _own_keys.get(default, default)


def own_key(default: str) -> str:
    """Return the key that the operator presses in place of this default, as it is shown."""
    return spell_key(own_key_id(default))


def spell_key(key: str) -> str:
    """Return a key as people write it: `x`, `Ctrl-X`, `Shift-Tab`, `Esc` or `F5`."""
    if len(key) == 1:
        return key
    return "-".join(_SPELLINGS.get(part, part.capitalize()) for part in key.split("+"))


def use_keys(keys: Mapping[str, object]) -> None:
    """Use these keys from now on, and the defaults for other names. Raises `BadConfiguration`."""
    chosen = {name: _parse_key(name, key) for name, key in keys.items()}
    _refuse_clashes(chosen)
    _own_keys.clear()
    _own_keys.update({DEFAULT_KEYS[name]: key for name, key in chosen.items()})


def _parse_key(name: str, written: object) -> str:
    if name not in DEFAULT_KEYS:
        from difflib import get_close_matches  # late: every command loads this module

        near = get_close_matches(name, DEFAULT_KEYS, n=1)
        fix = (
            f"did you mean {near[0]}?" if near else f"the valid names are {', '.join(DEFAULT_KEYS)}"
        )
        raise BadConfiguration(f"unknown name {name!r} under [keys] in the configuration", fix=fix)
    key = written if isinstance(written, str) else ""
    if len(key) == 1 and key.isprintable() and key != " ":
        return key
    key = key.lower()
    what = f"cannot bind {written!r} to {name} under [keys] in the configuration"
    if key in _RESERVED:
        fix = f"choose another key, because {spell_key(key)} {_RESERVED[key]}"
        raise BadConfiguration(what, fix=fix)
    if not _NAMED_KEY.fullmatch(key):
        raise BadConfiguration(what, fix='write one key in quotes, like "E", "ctrl+e" or "f5"')
    return key


def _refuse_clashes(chosen: Mapping[str, str]) -> None:
    owners = {key: name for name, key in DEFAULT_KEYS.items() if name not in chosen}
    for name, key in chosen.items():
        if key in owners:
            raise BadConfiguration(
                f"{key!r} would be bound to both {name} and {owners[key]}",
                fix="give one of them another key under [keys] in the configuration",
            )
        owners[key] = name
