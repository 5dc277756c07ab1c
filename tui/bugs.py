"""Saves the traceback of a bug. It has no local variables, since they can hold passwords."""

from __future__ import annotations

import logging
import tempfile
import traceback
from pathlib import Path

import platformdirs

from backends.pacemaker.secrets import masked


def describe_bug(error: BaseException) -> str:
    """Name an unexpected error."""
    return masked(f"a bug in vmferry: {type(error).__name__}: {error}")


def save_bug(error: BaseException) -> str:
    """Write the traceback to the log and to a private file. Return how to report the bug."""
    logging.error("a bug in vmferry", exc_info=error)
    path = platformdirs.user_state_path("vmferry") / "last-bug.txt"
    text = masked("".join(traceback.format_exception(error)))
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        # A temporary file has mode 0600, whatever the file that it replaces had.
        with tempfile.NamedTemporaryFile(dir=path.parent, delete=False) as draft:
            draft.write(text.encode(errors="replace"))
        Path(draft.name).replace(path)
    except OSError:
        return "run it again with --log FILE, and report the bug with that file"
    return f"report the bug, and attach the traceback from {path}"
