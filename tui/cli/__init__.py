"""The command line: `vmferry`."""

from __future__ import annotations

import gc
import logging
import os
import pwd
from typing import NoReturn

from tui.cli.startup import begin_loading


def main() -> NoReturn:
    """Run the command line and exit with its code."""
    begin_loading()
    logging.captureWarnings(True)  # warnings of libraries go to --log, not to stderr
    _name_unknown_user()
    from tui.cli import entry

    try:
        entry.main()
    finally:
        gc.freeze()  # or the collector would examine all loaded objects again at exit


def _name_unknown_user() -> None:
    """Give a user without an entry in the system's user database a name and a home directory.

    Containers have such users. The home directory does not exist: no file is found there, and an
    attempt to write one fails with a clear error.
    """
    try:
        pwd.getpwuid(os.getuid())
    except KeyError:
        os.environ["HOME"] = os.environ.get("HOME") or "/nonexistent"
        os.environ.setdefault("LOGNAME", str(os.getuid()))
