"""The names of hosts in the SSH configuration."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

_USER = Path("~/.ssh/config")
_SYSTEM = Path("/etc/ssh/ssh_config")
_DEEPEST_INCLUDE = 16


def configured_hosts(file: Path | None = None) -> frozenset[str]:
    """The names in `Host` lines, without patterns. `file` replaces both default files."""
    files = (_USER, _SYSTEM) if file is None else (file,)
    return frozenset(name for each in files for name in _names(each.expanduser(), each == _SYSTEM))


def _names(file: Path, system: bool, depth: int = 0) -> Iterator[str]:
    text = ""
    with suppress(OSError):
        text = file.read_text(errors="replace")
    for line in text.splitlines():
        keyword, *values = _words(line)
        if keyword == "host":
            yield from (name for name in values if not set(name) & set("*?!"))
        elif keyword == "include" and depth < _DEEPEST_INCLUDE:
            base = _SYSTEM.parent if system else _USER.parent.expanduser()
            for value in values:
                pattern = base / Path(value).expanduser()
                for included in Path("/").glob(str(pattern.relative_to("/"))):
                    yield from _names(included, system, depth + 1)


def _words(line: str) -> list[str]:
    """The keyword in lower case, and its values. `Host=alpha` is allowed, too."""
    try:
        words = shlex.split(line.replace("=", " ", 1), comments=True)
    except ValueError:
        words = []
    return [words[0].lower(), *words[1:]] if words else [""]
