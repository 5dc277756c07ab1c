"""A file that has no name, and is gone when it is closed."""

from __future__ import annotations

import os
from tempfile import TemporaryFile


def unnamed_file(purpose: str) -> int:
    """The descriptor of a new file. Raises `OSError`.

    One in memory needs no writable directory. A Python that was built for an old glibc, as conda's
    is, cannot make one.
    """
    if hasattr(os, "memfd_create"):
        return os.memfd_create(purpose)
    with TemporaryFile(prefix=purpose) as file:
        return os.dup(file.fileno())
