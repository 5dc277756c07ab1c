"""Traits that give a cluster the defaults and the delays that the lab does without, for speed."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from xml.etree.ElementTree import Element

from lab import Lab

DEFAULT, SLOW = "default", "slow"
"""`default NAME` takes back a value of the lab. `slow STEP SECONDS` delays a step of an agent."""
FAST_DAMPEN_S, DEFAULT_DAMPEN_S = 1, 5
"""How long the attribute of the ping resource takes to reach the CIB."""

_PAIRS = {
    "ping": ("dampen", "attempts"),
    "interleave": ("interleave",),
    "migration-limit": ("migration-limit",),
    "load-threshold": ("load-threshold",),
    "timers": ("dc-deadtime", "cluster-recheck-interval"),
    "autoset": tuple(f"autoset_utilization_{each}" for each in ("cpu", "hv_memory", "host_memory")),
}
"""The name-value pairs that each `default NAME` removes."""
_MONITOR_S = {"VirtualDomain": 10, "Filesystem": 20, "ping": 10, "Stateful": 11, "Dummy": 10}
"""The intervals that the agents suggest, and that pcs sets."""
_PROMOTED_MONITOR_S = 10

_AGENTS = "/usr/lib/ocf/resource.d"
_DELAYS = {
    "mount": ("heartbeat/Filesystem", '1a [ "$1" != start ] || sleep {}'),
    "promote": ("pacemaker/Stateful", '1a [ "$1" != promote ] || sleep {}'),
    # As DRBD does, which asks for its promotion only when it has connected.
    "score": (
        "pacemaker/Stateful",
        r"/^stateful_start/,/^}}/s|set_promotion_score .*|(sleep {}; &) >/dev/null 2>\&1 \&|",
    ),
}
"""The agent of each `slow STEP`, and the script with which sed delays it."""
_PING = """#!/bin/sh
while [ $# -gt 0 ] && [ "$1" != -c ]; do shift; done
sleep $((${2:-1} - 1))
"""
"""It sends nothing, but takes as long as ping, which waits a second between two attempts."""


def draw_defaults(random: Random, traits: Sequence[str]) -> list[str]:
    """Return the defaults and delays that suit a cluster with these traits."""
    kinds = {trait.split()[0] for trait in traits}
    chances = {f"{DEFAULT} {name}": 0.3 for name in ("interleave", "load-threshold", "monitors")}
    chances |= {f"{DEFAULT} {name}": 0.5 for name in ("migration-limit", "timers")}
    chances[f"{SLOW} mount 6"] = 0.3
    if "ping" in kinds:
        chances[f"{DEFAULT} ping"] = 0.9
    if "promotable" in kinds:
        chances |= {f"{SLOW} promote 6": 0.4, f"{SLOW} score 4": 0.4}
    if "utilization" not in kinds:  # Its nodes have no capacity for what the agent would add.
        chances[f"{DEFAULT} autoset"] = 0.3
    return [trait for trait, chance in chances.items() if random.random() < chance]


def restore_default(configuration: Element, name: str) -> None:
    if name == "monitors":
        _suggest_monitors(configuration)
        return
    for parent in list(configuration.iter()):
        parent[:] = [each for each in parent if each.get("name") not in _PAIRS[name]]


def _suggest_monitors(configuration: Element) -> None:
    for primitive in configuration.iter("primitive"):
        if not (interval_s := _MONITOR_S.get(primitive.get("type"))):
            continue
        monitor = primitive.find("operations/op[@name='monitor']")
        monitor.set("interval", f"{interval_s}s")
        if primitive.get("type") == "Stateful":
            promoted = Element("op", monitor.attrib, role="Promoted", id="promoted-monitor")
            promoted.set("interval", f"{_PROMOTED_MONITOR_S}s")
            primitive.find("operations").append(promoted)


def prepare_nodes(lab: Lab, traits: Sequence[str]) -> None:
    """Give each node a ping, and delay its agents. Both outlast a reboot."""
    install = "rm -f /usr/bin/ping && cat >/usr/bin/ping && chmod +x /usr/bin/ping"
    for node in lab.nodes:
        lab.run(node, "sh", "-c", install, stdin=_PING)
        for step, seconds in _list_delays(traits).items():
            agent, script = _DELAYS[step]
            lab.run(node, "sed", "-i", script.format(seconds), f"{_AGENTS}/{agent}")


def find_longest_silence_s(traits: Sequence[str]) -> int:
    """Return how long Pacemaker can be idle while an attribute is still on its way."""
    silences = [0, _list_delays(traits).get("score", 0)]
    if any(trait.startswith("ping ") for trait in traits):
        silences.append(DEFAULT_DAMPEN_S if f"{DEFAULT} ping" in traits else FAST_DAMPEN_S)
    return max(silences)


def _list_delays(traits: Sequence[str]) -> dict[str, int]:
    delays = (trait.split()[1:] for trait in traits if trait.startswith(SLOW))
    return {step: int(seconds) for step, seconds in delays}
