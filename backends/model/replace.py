"""Copies frozen data with some fields changed, like `copy.replace` of Python 3.13.

Frozen data is a `msgspec.Struct`. Python defines, creates and compares one several times as fast as
a dataclass. It is a dataclass only if it has fields that are not compared, or cached properties.
"""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING, Any

import msgspec

__all__ = ["replace"]

if TYPE_CHECKING:
    from dataclasses import replace  # mypy checks the fields of both kinds only with this one
else:

    def replace(data: Any, /, **changes: Any) -> Any:
        if isinstance(data, msgspec.Struct):
            return msgspec.structs.replace(data, **changes)
        return dataclasses.replace(data, **changes)
