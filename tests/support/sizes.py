"""How many generated cases a test tries: some in `make test`, all in `make test THOROUGH=1`."""

from __future__ import annotations

import os
from typing import TypeVar

T = TypeVar("T")

IS_QUICK = bool(os.environ.get("VMFERRY_TEST_QUICK"))


def sized(thorough: T, *, quick: T) -> T:
    return quick if IS_QUICK else thorough
