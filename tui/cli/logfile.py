"""The log file. Nothing is ever logged to the terminal."""

from __future__ import annotations

import logging
import os
from pathlib import Path

from backends.model.errors import BadConfiguration

_FORMAT = "%(asctime)s %(levelname)-7s %(name)s: %(message)s"


class _WithoutSecrets(logging.Formatter):
    """asyncssh logs each command that it sends."""

    def format(self, record: logging.LogRecord) -> str:
        from backends.model.update import drop_update  # late: few commands write a log
        from backends.pacemaker.secrets import masked

        return masked(drop_update(super().format(record)))


class _LogFile(logging.FileHandler):
    """The handler of `--log`, so that `log_to` can find and replace it."""


def log_to(path: Path | None) -> None:
    """Log everything to this file; `None`: log nothing. Raises `BadConfiguration`."""
    root = logging.getLogger()
    for handler in [handler for handler in root.handlers if isinstance(handler, _LogFile)]:
        root.removeHandler(handler)
        handler.close()
    if path is not None:
        root.addHandler(_open(path))
        root.setLevel(logging.DEBUG)
        logging.getLogger("asyncssh").setLevel(logging.INFO)
    elif not root.handlers:
        # Without any handler, Python writes warnings to the terminal.
        root.addHandler(logging.NullHandler())


def _open(path: Path) -> _LogFile:
    try:
        # Only the owner may read a new file: it will hold names and addresses of a cluster.
        os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600))
        handler = _LogFile(path, encoding="utf-8")
    except OSError as error:
        raise BadConfiguration(
            f"cannot write the log: {error.strerror}", where=str(path), fix="choose another file"
        ) from error
    handler.setFormatter(_WithoutSecrets(_FORMAT))
    return handler
