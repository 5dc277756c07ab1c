"""Reads domain names and the use of huge pages from the VMs' configuration files."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from html import unescape
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from backends.pacemaker.cib import VMResource

SCRIPT = r"""
for file; do
  printf '%s\n' "$file"
  sed -n 's:.*<name>\([^<]*\)</name>.*:\1:p;/<name>/q' "$file" 2>/dev/null
  ! grep -qs '<hugepages' "$file" || echo '<hugepages>'
done
"""
"""For a POSIX shell. For each file it prints the path, the first `<name>` if there is one, and a
further line if the domain uses huge pages. That line cannot be a name, because it contains `<`."""
_HUGE_PAGES = "<hugepages>"


def command(files: Sequence[str]) -> tuple[str, ...]:
    return ("sh", "-c", SCRIPT, "vmferry", *files)


def parse(answer: bytes, files: Sequence[str]) -> dict[str, str]:
    """The domain's name for each file that contains one."""
    names: dict[str, str] = {}
    waiting = list(files)
    current: str | None = None
    for line in answer.decode(errors="replace").splitlines():
        if waiting and line == waiting[0]:
            current = waiting.pop(0)
        elif current is not None and line != _HUGE_PAGES and re.search(r"\S", line):
            names.setdefault(current, unescape(line.strip()))
    return names


def on_huge_pages(answer: bytes, files: Sequence[str]) -> dict[str, bool]:
    """Whether the domain uses huge pages, for each file that contains a name."""
    found = dict.fromkeys(parse(answer, files), False)
    waiting, current = list(files), ""
    for line in answer.decode(errors="replace").splitlines():
        if waiting and line == waiting[0]:
            current = waiting.pop(0)
        elif line == _HUGE_PAGES and current in found:
            found[current] = True
    return found


def by_vm(vms: Sequence[VMResource], names: Mapping[str, str]) -> dict[str, str]:
    """The domain's name for each VM, if it is known."""
    found = ((vm.id, vm.domain or names.get(vm.config or "")) for vm in vms)
    return {vm: name for vm, name in found if name}
