"""Find the nodes that need a reboot: a newer kernel or QEMU is installed than the one that runs."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from backends.backend import Backend
from backends.model.errors import Refused
from backends.model.findings import Probe, ProbeResult
from backends.operations.states import require_node
from backends.operations.workflows.reboot.preconditions import list_rebootable

INSTALLED = Probe(
    "installed and running",
    r"""
uname -r
sed -n 's/^btime //p' /proc/stat
stat -L -c '%Z %n' /boot/vmlinu[xz]-[0-9]* /boot/[Ii]mage-[0-9]* /usr/lib/modules/*/vmlinuz 2>/dev/null
readlink /proc/[0-9]*/exe 2>/dev/null | grep 'qemu.* (deleted)$' | sort -u
true
""",  # noqa: E501
)
"""Prints the release of the kernel that runs, the time of the boot, each installed kernel with the
time of its installation, and the programs of guests that were replaced since these began."""
_FLAVOUR = re.compile(r"(?:-(?:64kb?|686|[a-z]\w*))+$|\+[a-z0-9-]*[a-z]$|\.rt(?=\d)|uek")
_KERNEL = re.compile(r"(\d+) (?:/boot/[^/-]+-|/usr/lib/modules/)(\d[^/]*)(?:/vmlinuz)?")


async def find_outdated_nodes(backend: Backend, nodes: Sequence[str]) -> dict[str, str]:
    """Return why each of these nodes needs a reboot, if it does. Without `nodes`, ask all.
    Raises `Unknown`, and `Refused` if a node does not tell."""
    for name in nodes:
        require_node(backend.cluster, name)
    asked = tuple(dict.fromkeys(nodes)) or list_rebootable(backend.cluster)
    facts = await backend.examine({name: [INSTALLED] for name in asked})
    found = {}
    for name in asked:
        output = facts[name].outputs.get(INSTALLED.name, ProbeResult())
        if not output.ok or len(output.lines) < 2:
            raise Refused("cannot tell whether it needs a reboot", where=name, fix="name the nodes")
        if reasons := list(_list_reboot_reasons(*output.lines)):
            found[name] = "; ".join(reasons)
    return found


def _list_reboot_reasons(running: str, booted_at: str, *rest: str) -> Iterator[str]:
    """Yield why a node needs a reboot, from the lines that `INSTALLED` has printed there."""
    kernels = {found[2]: int(found[1]) for found in map(_KERNEL.fullmatch, rest) if found}
    alike = (each for each in kernels if _parse_flavour(each) == _parse_flavour(running))
    newest = max(alike, key=_make_version_key, default=running)
    if _make_version_key(newest) > _make_version_key(running):
        yield f"kernel {newest} is installed, but {running} is running"
    elif kernels.get(running, 0) > int(booted_at):
        yield f"kernel {running} was reinstalled since the last boot"
    if any(line.endswith(" (deleted)") for line in rest):
        yield "guests are running an older QEMU than the installed one"


def _parse_flavour(release: str) -> list[str]:
    """Return the flavour of a kernel release, such as `-rt-amd64`, `-default` or `+debug`."""
    return _FLAVOUR.findall(release)


def _make_version_key(release: str) -> list[tuple[int, str]]:
    """Return a key that sorts releases as rpm compares: separators do not count, and digits rank
    above letters."""
    return [(int(part or -1), text) for part, text in re.findall(r"(\d+)|([A-Za-z]+)", release)]
