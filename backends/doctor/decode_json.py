"""Decode the JSON output of tools into typed structures."""

from __future__ import annotations

from typing import TypeVar

import msgspec

from backends.model.errors import BadAnswer

T = TypeVar("T")


def decode(text: str, kind: type[T], what: str) -> T:
    """Parse one document. Fields that `kind` does not have are ignored. Raises `BadAnswer`."""
    try:
        return msgspec.json.decode(text.encode(errors="replace"), type=kind)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise BadAnswer(f"{what} returned output that cannot be parsed: {error}") from error
