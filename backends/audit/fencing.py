"""What a successful fencing does to a node. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from backends.model.audit import FenceDevice, FenceSetup
from backends.model.text import all_of


def why_no_power_cut(setup: FenceSetup, node: str) -> str | None:
    """Why it would leave this node running."""
    for level in _deciding(setup, node):
        if not any(each.cuts_power for each in level):
            agents = all_of(each.agent for each in level)
            return (
                f"{agents} does not cut the power, so {node} would keep running without its disks"
            )
    return None


def why_stays_off(setup: FenceSetup, node: str) -> str | None:
    """Why this node would not boot again. The devices of a level with several are each switched
    off and on, whatever their action for a reboot."""
    for first, *others in _deciding(setup, node):
        if first.stays_off and not others:
            return (
                f"{first.id} has pcmk_reboot_action=off, so {node} stays off until you switch it on"
            )
    return None


def _deciding(setup: FenceSetup, node: str) -> Iterator[list[FenceDevice]]:
    """The fencer stops at the first level that succeeds. Without levels, it may use any device."""
    devices = {each.id: each for each in setup.devices if each.reaches(node)}
    levels = [level for level in setup.levels.get(node, ()) if devices.keys() >= set(level)]
    isolating = [level for level in levels if any(devices[name].isolates for name in level)]
    for level in isolating[:1] or [(name,) for name in devices if devices[name].isolates]:
        yield [devices[name] for name in level]
