"""What AppArmor or SELinux has denied to a guest, and to which one. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping
from pathlib import PurePosixPath

from backends.logs.sources import DENIED

_DENIED = re.compile(DENIED)
_OF_GUESTS = re.compile(r"(profile|peer|comm|scontext)=\S*(virt|qemu|kvm|swtpm)")
_FILE = re.compile(r' (?:path|name)="([^"]+)"')
_PROCESS = re.compile(r"(?<=libvirt-)[0-9a-f-]{36}|(?<= )pid=\d+")
_ACCESS = re.compile(r'(?<=operation=")\w+|(?<=\{ )[\w ]+(?= \})')


def describe_denial(text: str) -> str | None:
    """Return a denial to QEMU or libvirt in a few words; `None` for any other line."""
    if not _DENIED.search(text) or not _OF_GUESTS.search(text) or "permissive=1" in text:
        return None
    access, file = _ACCESS.search(text), denied_file(text)
    module = "AppArmor" if "apparmor=" in text else "SELinux"
    return f"{module} denied '{access[0] if access else 'access'}'{f' on {file}' if file else ''}"


def denied_file(text: str) -> str | None:
    return found[1] if (found := _FILE.search(text)) else None


class Owners:
    """Tells whose a denial is. `names`: the VMs by the names of their resources and domains."""

    def __init__(self, names: Mapping[str, str]) -> None:
        self._names = names
        self._domains: dict[str, set[str]] = defaultdict(set)
        """By UUID, pid, path or file name."""

    def note(self, domain: str, mark: str) -> None:
        """Note the UUID or a file of a domain."""
        for each in (mark, PurePosixPath(mark).name):  # SELinux logs no folder.
            self._domains[each].add(domain)

    def find(self, text: str) -> tuple[str, ...]:
        """Return the VM to which this line denies something, if that is known."""
        if describe_denial(text) is None:
            return ()
        file, process = denied_file(text) or "", _PROCESS.findall(text)
        known = (self._domains.get(mark, ()) for mark in (*process[:1], file))
        domain = next((name for each in known if len(each) == 1 for name in each), None)
        if domain is None and (stem := PurePosixPath(file).stem) in self._names:
            domain = stem
        if domain is None:
            return ()
        if process:
            self.note(domain, process[0])
        return (self._names[domain],) if domain in self._names else ()
