"""The copy of a guest's memory: whether it is running, and its speed."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from lab import Lab
from lab.system import LabError
from search.oracle import Observation


def is_copying(lab: Lab, vm: str, state: Observation) -> bool:
    return any(
        "Data remaining" in lab.run(at, "virsh", "domjobinfo", lab.domains[vm], check=False)
        for at in state.processes.get(vm, ())
    )


def set_speed(lab: Lab, vm: str, mib_per_s: int, nodes: Sequence[str] = ()) -> None:
    for node in nodes or lab.nodes:
        with suppress(LabError):  # The node is rebooting.
            lab.run(node, "virsh", "migrate-setspeed", lab.domains[vm], mib_per_s, check=False)
