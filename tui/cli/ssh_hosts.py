"""The names of hosts in the SSH configuration."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path

from tui.cli.report_names import names_file

_USER = Path("~/.ssh/config")
_SYSTEM = Path("/etc/ssh/ssh_config")
_DEEPEST_INCLUDE = 16


def configured_hosts(file: Path | None = None) -> frozenset[str]:
    """The names in `Host` lines, without patterns. `file` replaces both default files."""
    return frozenset(name for line in _lines(file) for name in line if not set(name) & set("*?!"))


def is_configured(host: str, file: Path | None) -> bool:
    """Whether a `Host` line claims a name that is spelt like a file. A pattern must have such an
    ending itself, as `*.tar` does: `*` and `kvm*` match reports only by chance."""
    return any(
        any(names_file(name) and fnmatchcase(host, name) for name in line)
        and not any(name.startswith("!") and fnmatchcase(host, name[1:]) for name in line)
        for line in _lines(file)
    )


def _lines(file: Path | None) -> Iterator[list[str]]:
    for each in (_USER, _SYSTEM) if file is None else (file,):
        yield from _read_lines(each.expanduser(), each == _SYSTEM)


def _read_lines(file: Path, system: bool, depth: int = 0) -> Iterator[list[str]]:
    text = ""
    with suppress(OSError):
        text = file.read_text(errors="replace")
    for line in text.splitlines():
        keyword, *values = _words(line)
        if keyword == "host":
            yield values
        elif keyword == "include" and depth < _DEEPEST_INCLUDE:
            base = _SYSTEM.parent if system else _USER.parent.expanduser()
            for value in values:
                pattern = base / Path(value).expanduser()
                for included in Path("/").glob(str(pattern.relative_to("/"))):
                    yield from _read_lines(included, system, depth + 1)


def _words(line: str) -> list[str]:
    """The keyword in lower case, and its values. `Host=alpha` is allowed, too."""
    try:
        words = shlex.split(line.replace("=", " ", 1), comments=True)
    except ValueError:
        words = []
    return [words[0].lower(), *words[1:]] if words else [""]
