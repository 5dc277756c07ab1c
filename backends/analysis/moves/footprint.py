"""How much memory a guest takes on its node, and how much it needs on another one. Pure.

QEMU allocates a page when the guest first writes to it, and a live migration skips the others. So a
guest that is ballooned, or has never filled its memory, stays as small on its target.
"""

from __future__ import annotations

from backends.model.cluster import VM
from backends.model.replace import replace

_MARGIN_SHARE = 0.1
_LEAST_MARGIN_BYTES = 128 << 20
"""A guest goes on growing between the measurement and the end of its migration."""


def needed_bytes(vm: VM) -> int | None:
    """Return the free memory that a node needs to take this VM; `None` if it is not known."""
    used = occupied_bytes(vm)
    if used is None or vm.memory_bytes is None:
        return None
    if vm.live_migration.possible is False:
        return vm.memory_bytes  # It can only arrive by booting.
    margin = max(_LEAST_MARGIN_BYTES, round(used * _MARGIN_SHARE))
    return min(vm.memory_bytes, used + margin)


def occupied_bytes(vm: VM) -> int | None:
    """Return the memory that this VM frees when it leaves its node; `None` if it is not known."""
    if vm.memory_bytes is None or vm.resident_bytes is None:
        return vm.memory_bytes
    if vm.on_huge_pages:
        return vm.memory_bytes  # They are all reserved, and do not count as resident.
    return min(vm.memory_bytes, vm.resident_bytes)


def ordinary_memory_bytes(vm: VM) -> int | None:
    """Return the memory that the VM takes on ordinary pages: 0 if it uses huge pages."""
    return 0 if vm.on_huge_pages else occupied_bytes(vm)


def on_arrival(vm: VM, *, is_live: bool) -> VM:
    """Return the VM as its target has to count it."""
    if is_live and vm.live_migration.possible is not False:
        return vm
    return grow_to_maximum(vm)  # A guest that boots may write to every page, as Windows does.


def grow_to_maximum(vm: VM) -> VM:
    """Return the VM as it would be if its guest used all of its memory."""
    return replace(vm, resident_bytes=vm.memory_bytes)
