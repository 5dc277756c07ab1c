"""Keeps the messages of commands recognizable: in English, and without the login's warnings."""

from __future__ import annotations

import re

IN_ENGLISH = 'export LC_CTYPE="${LC_ALL:-$LC_CTYPE}" LC_ALL="" LANGUAGE="" LC_MESSAGES=C'
"""Shell text. The character set stays, or Pacemaker's tools would reject non-ASCII arguments."""

_END_OF_LECTURE = b"#vmferry askpass\n"
_WARNINGS = re.compile(
    rb"^(sudo: (unable to resolve host|setrlimit)"
    rb"|\S+: (line \d+: )?warning: setlocale|setlocale: ).*\n",
    re.MULTILINE,
)


def drop_warnings(stderr: bytes) -> bytes:
    """Remove what sudo and a missing locale add to every command, whether it fails or not."""
    after_lecture = stderr.split(_END_OF_LECTURE, 1)[-1]
    return _WARNINGS.sub(b"", after_lecture.replace(_END_OF_LECTURE, b""))
