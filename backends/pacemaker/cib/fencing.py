"""Which fence device can fence which nodes, and which nodes may use it. Pure.

Sources: `pacemaker-fenced.c` and `fenced_commands.c` of Pacemaker 2.1 and 3. Pacemaker does not use
a device that is disabled, nor on a node from which it is banned. `pcmk_host_list` and
`pcmk_host_map` name the nodes that a device can fence; without them, Pacemaker asks the device.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from lxml import etree

from backends.model.audit import FenceDevice
from backends.pacemaker.cib.locations import members_of, permanent_bans
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.dates import parse_duration

WATCHDOG = "the watchdog"


def fence_devices(configured: ResolvedConfig) -> tuple[FenceDevice, ...]:
    """Those in use. A watchdog counts as a device that fences each node by itself."""
    return tuple(_devices(configured))


def _devices(configured: ResolvedConfig) -> Iterator[FenceDevice]:
    nodes = frozenset(configured.nodes)
    if by_watchdog(configured.options):
        yield FenceDevice(WATCHDOG, None, nodes)
    barred = permanent_bans(configured, members_of(configured.root))
    for primitive in configured.primitives():
        if not primitive.agent.startswith("stonith:"):
            continue
        users = nodes - barred.get(primitive.id, frozenset())
        disabled = primitive.meta().get("target-role", "").lower() == "stopped"
        if users and not disabled:
            yield FenceDevice(primitive.id, targets_of(primitive.parameters()), users)


def fence_levels(configured: ResolvedConfig) -> dict[str, tuple[tuple[str, ...], ...]]:
    """By node, the devices of each of its levels. Pacemaker uses no others for a node that has
    levels. Those with its name take precedence over patterns and attributes."""
    levels = configured.root.findall("configuration/fencing-topology/fencing-level")
    found = {}
    for name, node in configured.nodes.items():
        own = [each for each in levels if each.get("target") == name]
        if own := own or [each for each in levels if _matches(each, name, node.attributes)]:
            found[name] = tuple(_devices_of(each, configured) for each in own)
    return found


def _matches(level: etree._Element, node: str, attributes: Mapping[str, str]) -> bool:
    if (name := level.get("target-attribute")) is not None:
        return attributes.get(name) == level.get("target-value")
    pattern = level.get("target-pattern")
    try:
        return pattern is not None and re.search(pattern, node) is not None
    except re.error:
        return False


def _devices_of(level: etree._Element, configured: ResolvedConfig) -> tuple[str, ...]:
    known = {"watchdog": WATCHDOG} if by_watchdog(configured.options) else {}
    return tuple(known.get(name, name) for name in level.get("devices", "").split(","))


def targets_of(parameters: Mapping[str, str]) -> frozenset[str] | None:
    """The nodes that a device can fence; `None` if only the device itself knows."""
    if parameters.get("pcmk_host_check") in ("none", "dynamic-list", "status"):
        return None
    listed = re.split(r"[\s,;]+", parameters.get("pcmk_host_list", ""))
    mapped = re.findall(r"([^\s;:=]+)[:=][^\s;]+", parameters.get("pcmk_host_map", ""))
    return frozenset(filter(None, (*listed, *mapped))) or None


def by_watchdog(options: Mapping[str, str]) -> bool:
    """Whether Pacemaker assumes after a timeout that a lost node has reset itself. If the timeout
    is negative, Pacemaker calculates it."""
    said = options.get("fencing-watchdog-timeout", options.get("stonith-watchdog-timeout", "0"))
    return bool(parse_duration(said.removeprefix("-")))
