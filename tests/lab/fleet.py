"""Many independent guests for a lab of real size: `Lab.up(fleet=unequal_guests())`.

They are named vm01, vm02 and so on, and are dealt to alpha, bravo and charlie in turn.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path

from lab.cache import NODE_NAMES
from lab.cib import VM
from lab.system import write

COUNT = 24
NODES = NODE_NAMES[:3]
SIZES_MIB = ((56, 40), (64, 44), (72, 48))
"""A guest's memory, and the part of it that has to be copied."""
LARGE_MIB = (640, 440)
SPEED_MIB_PER_S = 8
"""A migration takes 5 to 6 s, and that of the large guest 55 s."""


def tiny_guests(count: int = COUNT) -> tuple[VM, ...]:
    """Return equal guests with next to nothing to copy."""
    return tuple(
        VM(
            f"vm{index + 1:02}",
            NODES[index % len(NODES)],
            memory_mib=64,
            buffer_mib=4,
            after_clone=True,
        )
        for index in range(count)
    )


def unequal_guests(count: int = COUNT) -> tuple[VM, ...]:
    """Return guests with a bandwidth limit, of which one on alpha is ten times the others."""
    tiny = tiny_guests(count)
    on_alpha = tiny[:: len(NODES)]
    # In the middle, so that the order of the CIB is neither the best nor the worst.
    large = on_alpha[(len(on_alpha) - 1) // 2]
    guests = []
    for index, vm in enumerate(tiny):
        usual = SIZES_MIB[index // len(NODES) % len(SIZES_MIB)]
        memory_mib, buffer_mib = LARGE_MIB if vm == large else usual
        changes = {
            "memory_mib": memory_mib,
            "buffer_mib": buffer_mib,
            "migration_mib_per_s": SPEED_MIB_PER_S,
        }
        guests.append(VM(**asdict(vm) | changes))
    return tuple(guests)


FLEETS = {"tiny": tiny_guests, "unequal": unequal_guests}


def store_fleet(base: Path, vms: Sequence[VM]) -> None:
    """Record a lab's fleet for its keeper, and for whoever attaches to it."""
    write(base / "fleet.json", json.dumps([asdict(vm) for vm in vms]))


def read_fleet(base: Path) -> tuple[VM, ...]:
    """Return a lab's fleet, which is empty if it has the usual guests."""
    try:
        return tuple(VM(**vm) for vm in json.loads((base / "fleet.json").read_text()))
    except FileNotFoundError:
        return ()
