"""A /proc/meminfo for each node of a fleet, which follows the guests that run there.

Otherwise all nodes report the memory of this machine, and `balance` has nothing to do.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from pathlib import Path

from lab.cib import VM
from lab.system import write

SYSTEM_MIB = 100
SPARE_MIB = 256
FILE = "etc/lab-meminfo"


def install(upper: Path, fleet: Sequence[VM]) -> None:
    """Put the file on a new node's disk, with a hook that mounts it at each boot."""
    write(upper / FILE, _render(fleet, ()))
    write(upper / "etc/lab-boot.d/meminfo", f"mount --bind /{FILE} /proc/meminfo\n")


def update(root: Path, fleet: Sequence[VM]) -> None:
    """Count the guests that run on a node now. Raises OSError if it is not up."""
    running = {path.stem for path in (root / "run/libvirt/qemu").glob("*.pid")}
    # In place and always of one length: the file is mounted, and may be read at any moment.
    with (root / FILE).open("r+") as file:
        file.write(_render(fleet, running))


def _render(fleet: Sequence[VM], running: Collection[str]) -> str:
    """Describe a node that could hold the whole fleet."""
    free_mib = SPARE_MIB + sum(vm.memory_mib for vm in fleet if vm.domain_name not in running)
    fields_mib = {
        "MemTotal": SYSTEM_MIB + SPARE_MIB + sum(vm.memory_mib for vm in fleet),
        "MemFree": free_mib,
        "MemAvailable": free_mib,
        "Buffers": 0,
        "Cached": 0,
        "Shmem": 0,
    }
    text = Path("/proc/meminfo").read_text()
    for name, mib in fields_mib.items():
        text = re.sub(rf"(?m)^{name}:.*", f"{name}: {mib * 1024:12} kB", text)
    return text
