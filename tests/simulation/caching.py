"""Caches slow pure functions, because most runs of a search begin alike.

Only a search of `python -m simulation` uses this. Tests do not, since they replace parts of
vmferry, and neither does the replay of a single case.
"""

from __future__ import annotations

import pickle
import sys
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import fields
from functools import wraps
from hashlib import sha1
from pkgutil import resolve_name
from typing import Any

import msgspec

from backends.doctor.context import CheckContext
from simulation.processes import get_current_user

_PURE = (
    "audit.survey:_read_fencing",
    "doctor.examine:judge",
    "doctor.examine:probes_by_node",
    "doctor.resources:parse_configuration",
    "doctor.resources:parse_vms",
    "doctor.script:script",
    "operations.planning.commands:list_writes",
)
"""Functions in `backends`. Each result depends only on the arguments and on the user's name, and no
caller changes it."""
_KEPT_RESULTS = 512
"""For each function."""


def cache_pure_functions() -> None:
    """Turn the caches on for the rest of this process."""
    for name in _PURE:
        function = resolve_name(f"backends.{name}")
        _replace_everywhere(function, _cache(function))


def _cache(function: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a function like `lru_cache`, but compare the contents of any arguments."""
    results: OrderedDict[bytes, Any] = OrderedDict()

    @wraps(function)
    def cached(*arguments: Any, **options: Any) -> Any:
        given = [*map(_list_contents, arguments)], options, get_current_user()
        key = sha1(_encode(given)).digest()
        if key not in results:
            results[key] = function(*arguments, **options)
            if len(results) > _KEPT_RESULTS:
                results.popitem(last=False)
        results.move_to_end(key)
        return results[key]

    return cached


def _list_contents(argument: object) -> object:
    if isinstance(argument, CheckContext):
        return [getattr(argument, each.name) for each in fields(argument) if each.repr]
    return argument


def _encode_other(value: object) -> object:
    """Encode what msgspec does not know. A function is equal only to itself."""
    if callable(value):
        return _FUNCTIONS.setdefault(value, len(_FUNCTIONS))
    if hasattr(value, "__dict__"):
        return type(value).__name__, vars(value)
    return pickle.dumps(value)


_FUNCTIONS: dict[object, int] = {}
_encode = msgspec.msgpack.Encoder(enc_hook=_encode_other).encode


def _replace_everywhere(old: Callable[..., Any], new: Callable[..., Any]) -> None:
    for module in [*sys.modules.values()]:
        if vars(module).get(old.__name__) is old:
            setattr(module, old.__name__, new)
