"""Which fence device can fence which nodes, and which nodes may use it. Pure.

Sources: `pacemaker-fenced.c` and `fenced_commands.c` of Pacemaker 2.1 and 3. Pacemaker does not use
a device that is disabled, nor on a node from which it is banned. `pcmk_host_list` and
`pcmk_host_map` name the nodes that a device can fence; without them, Pacemaker asks the device.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from lxml import etree
from msgspec import Struct

from backends.model.audit import FenceDevice
from backends.pacemaker.cib.locations import members_of, permanent_bans
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.dates import parse_duration
from backends.pacemaker.xml import number

WATCHDOG = "the watchdog"
_WATCHDOG_AGENT = "fence_watchdog"
"""If there is such a resource, the watchdog counts only for its targets."""


class Stonith(Struct, frozen=True):
    """A resource of the class stonith. `agent` is without the class."""

    id: str
    agent: str
    parameters: Mapping[str, str]
    meta: Mapping[str, str]


def fence_devices(configured: ResolvedConfig) -> tuple[FenceDevice, ...]:
    """Those in use. A watchdog counts as a device that fences each node by itself."""
    resources = [
        Stonith(each.id, each.agent.removeprefix("stonith:"), each.parameters(), each.meta())
        for each in configured.primitives()
        if each.agent.startswith("stonith:")
    ]
    barred = permanent_bans(configured, members_of(configured.root))
    return tuple(devices_in_use(resources, configured.options, frozenset(configured.nodes), barred))


def devices_in_use(
    resources: Sequence[Stonith],
    options: Mapping[str, str],
    nodes: frozenset[str],
    barred: Mapping[str, frozenset[str]],
) -> Iterator[FenceDevice]:
    has_watchdog = by_watchdog(options)
    if has_watchdog and not any(map(is_watchdog, resources)):
        yield FenceDevice(WATCHDOG, nodes, nodes, _WATCHDOG_AGENT)
    for each in resources:
        users = nodes - barred.get(each.id, frozenset())
        if not users or each.meta.get("target-role", "").lower() == "stopped":
            continue
        targets = targets_of(each.parameters, each.agent)
        if not is_watchdog(each):
            targets = nodes if each.parameters.get("pcmk_host_check") == "none" else targets
            stays_off = each.parameters.get("pcmk_reboot_action") in ("off", "poweroff")
            yield FenceDevice(each.id, targets, users, each.agent, stays_off=stays_off)
        elif has_watchdog:
            yield FenceDevice(WATCHDOG, targets or nodes, nodes, each.agent)


def is_watchdog(resource: Stonith) -> bool:
    return resource.agent == _WATCHDOG_AGENT


def is_sbd(agent: str) -> bool:
    """Whether this agent fences by a message on SBD's disks."""
    return agent.endswith(("fence_sbd", "external/sbd"))


def fence_levels(configured: ResolvedConfig) -> dict[str, tuple[tuple[str, ...], ...]]:
    """By node, the devices of each of its levels. Pacemaker uses no others for a node that has
    levels. Those with its name take precedence over patterns and attributes."""
    levels = configured.root.findall("configuration/fencing-topology/fencing-level")
    levels.sort(key=lambda level: number(level.get("index")) or 0)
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


def targets_of(parameters: Mapping[str, str], agent: str = "") -> frozenset[str] | None:
    """The nodes that a device can fence; `None` if only the device itself knows."""
    if parameters.get("pcmk_host_check") in ("none", "dynamic-list", "status"):
        return None
    listed = re.split(r"[\s,;]+", parameters.get("pcmk_host_list", ""))
    mapped = re.findall(r"([^\s;:=]+)[:=][^\s;]+", parameters.get("pcmk_host_map", ""))
    if not any((*listed, *mapped)) and "external/" in agent:  # as the plugin's `gethosts` answers
        hosts = parameters.get("hostname") or parameters.get("hostlist", "")
        listed = [re.split("[:=]", host)[0] for host in re.split(r"[\s,;]+", hosts)]
        return None if "AUTO" in listed else frozenset(filter(None, listed)) or None
    return frozenset(filter(None, (*listed, *mapped))) or None


def by_watchdog(options: Mapping[str, str]) -> bool:
    """Whether Pacemaker assumes after a timeout that a lost node has reset itself. If the timeout
    is negative, Pacemaker calculates it."""
    said = options.get("fencing-watchdog-timeout", options.get("stonith-watchdog-timeout", "0"))
    return bool(parse_duration(said.removeprefix("-")))
