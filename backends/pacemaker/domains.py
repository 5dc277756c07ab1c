"""Reads the names, titles and memory backing of domains from the VMs' configuration files."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from html import unescape
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from backends.pacemaker.cib.parser import VMResource

_WHOLE = "<locked|<allocation [^>]*immediate|<(access|cell) [^>]*shared|<source type=.(memfd|file)"
_TEXTS = "<name>[^<]*(</name>)?|<title>[^<]*"
SCRIPT = f"LC_ALL=C grep -aosEH '{_TEXTS}|<hugepages|{_WHOLE}' -- \"$@\"; true"
"""One process reads all files. For each match it prints the path, a colon and the match."""
_HUGE_PAGES = "<hugepages"
_NAME = re.compile(r"<name>\s*(\S.*?)\s*</name>")


class Backing(Enum):
    """How a node provides the memory of a guest."""

    ON_DEMAND = auto()
    WHOLE = auto()
    """Locked or preallocated; or shared, where even reading an empty page allocates it."""
    HUGE_PAGES = auto()


def is_usable_name(domain: str) -> bool:
    """Return whether VirtualDomain, which quotes nothing, can handle a domain of this name."""
    return re.fullmatch(r"(?!\d+$)\w[\w.+:@-]*", domain) is not None


def advise_renaming(domain: str) -> str:
    return f"shut it down, and run `virsh domrename {shlex.quote(domain)} NEW-NAME`"


def command(files: Sequence[str]) -> tuple[str, ...]:
    return ("sh", "-c", SCRIPT, "vmferry", *files)


def parse(answer: bytes) -> dict[str, str]:
    """The domain's name for each file that contains one. It is the file's first `<name>`."""
    first: dict[str, str] = {}
    for file, text in _matches(answer):
        if text.startswith("<name>"):
            first.setdefault(file, text)
    names = {file: _NAME.fullmatch(text) for file, text in first.items()}
    return {file: unescape(name[1]) for file, name in names.items() if name is not None}


def parse_titles(answer: bytes) -> dict[str, str]:
    """Return the domain's title for each file that contains one. It is the first `<title>`."""
    first: dict[str, str] = {}
    for file, text in _matches(answer):
        if text.startswith("<title>"):
            words = unescape(text.removeprefix("<title>")).split()
            first.setdefault(file, " ".join(words))
    return {file: title for file, title in first.items() if title}


def parse_backings(answer: bytes) -> dict[str, Backing]:
    """Return the backing of the domain's memory, for each file that contains a name."""
    found: dict[str, Backing] = {}
    for file, text in _matches(answer):
        if text == _HUGE_PAGES:
            found[file] = Backing.HUGE_PAGES
        elif not text.startswith(("<name>", "<title>")):
            found.setdefault(file, Backing.WHOLE)
    return {file: found.get(file, Backing.ON_DEMAND) for file in parse(answer)}


def _matches(answer: bytes) -> Iterator[tuple[str, str]]:
    for line in answer.decode(errors="replace").split("\n"):
        file, _, rest = line.partition(":<")
        yield file, f"<{rest}"


def by_vm(vms: Sequence[VMResource], names: Mapping[str, str]) -> dict[str, str]:
    """The domain's name for each VM, if it is known."""
    found = ((vm.id, vm.domain or names.get(vm.config or "")) for vm in vms)
    return {vm: name for vm, name in found if name}
