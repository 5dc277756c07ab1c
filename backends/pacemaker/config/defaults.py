"""The cluster options of Pacemaker, with their defaults and what they mean. Pure.

A test compares the defaults with the metadata of the releases. What vmferry does with each option
is in docs/development/options.md.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from backends.model.resources import ChangedOption
from backends.pacemaker.dates import parse_duration
from backends.pacemaker.releases import Release
from backends.pacemaker.secrets import mask_value
from backends.pacemaker.xml import truth

OPTIONS: Mapping[str, tuple[str, str]] = {
    "no-quorum-policy": (
        "stop",
        "What happens to resources in a part of the cluster without quorum.",
    ),
    "symmetric-cluster": ("true", "Whether a resource may run on nodes that no constraint names."),
    "maintenance-mode": ("false", "Whether Pacemaker leaves all resources alone."),
    "start-failure-is-fatal": ("true", "Whether one failed start bans a resource from the node."),
    "enable-startup-probes": (
        "true",
        "Whether Pacemaker checks on each node which resources are already running.",
    ),
    "shutdown-lock": (
        "false",
        "Whether resources of a node that is shut down wait for it, and start nowhere else.",
    ),
    "shutdown-lock-limit": (
        "0",
        "How long resources wait for a node that was shut down; 0 is no limit.",
    ),
    "stonith-enabled": (
        "true",
        "Whether lost nodes are fenced before their resources start elsewhere.",
    ),
    "stonith-action": ("reboot", "What fencing does to a node: reboot it, or switch it off."),
    "stonith-timeout": ("60s", "How long a fence device may take."),
    "stonith-watchdog-timeout": (
        "0",
        "How long until a lost node counts as reset by its own watchdog.",
    ),
    "stonith-max-attempts": (
        "10",
        "How many times fencing may fail before it is no longer retried at once.",
    ),
    "fence-reaction": ("stop", "What a node does when it is notified of its own fencing."),
    "fence-remote-without-quorum": (
        "false",
        "Whether remote nodes are fenced even without quorum.",
    ),
    "concurrent-fencing": ("false", "Whether several nodes are fenced at the same time."),
    "startup-fencing": (
        "true",
        "Whether nodes that were never seen are fenced when the cluster starts.",
    ),
    "priority-fencing-delay": (
        "0",
        "How much longer fencing waits if the other side of a split runs more important resources.",
    ),
    "node-pending-timeout": ("0", "How long until a node that does not finish joining is fenced."),
    "cluster-delay": ("60s", "How long a command may take to reach another node and return."),
    "batch-limit": (
        "0",
        "How many operations run in the cluster at the same time; 0 means it depends on the load.",
    ),
    "migration-limit": (
        "-1",
        "How many VMs migrate to and from one node at the same time; -1 is no limit.",
    ),
    "stop-all-resources": ("false", "Whether Pacemaker stops every resource."),
    "stop-orphan-resources": (
        "true",
        "Whether resources are stopped once they are removed from the configuration.",
    ),
    "stop-orphan-actions": (
        "true",
        "Whether monitors are cancelled once they are removed from the configuration.",
    ),
    "remove-after-stop": (
        "false",
        "Whether a resource is removed from the executor once it is stopped.",
    ),
    "pe-error-series-max": ("-1", "How many decisions with errors the scheduler keeps; -1 is all."),
    "pe-warn-series-max": ("5000", "How many decisions with warnings the scheduler keeps."),
    "pe-input-series-max": ("4000", "How many other decisions the scheduler keeps."),
    "node-health-strategy": ("none", "How the health of a node moves resources away from it."),
    "node-health-base": ("0", "The health score that each node starts with."),
    "node-health-green": ("0", "The health score of the value 'green'."),
    "node-health-yellow": ("0", "The health score of the value 'yellow'."),
    "node-health-red": ("-INFINITY", "The health score of the value 'red'."),
    "placement-strategy": ("default", "Whether resources are placed by the capacity of the nodes."),
    "cluster-recheck-interval": (
        "15min",
        "How often Pacemaker checks time-based rules, and whether failures have expired.",
    ),
    "dc-deadtime": ("20s", "How long a starting node waits for a DC before an election."),
    "load-threshold": ("80%", "Above this load a node is given fewer operations at a time."),
    "node-action-limit": (
        "0",
        "How many operations run on one node at the same time; 0 is twice its cores.",
    ),
    "election-timeout": ("2min", "How long the election of a DC may take."),
    "shutdown-escalation": ("20min", "How long Pacemaker may take to stop before it gives up."),
    "join-integration-timeout": (
        "3min",
        "How long nodes may take to answer an invitation to join.",
    ),
    "join-finalization-timeout": ("30min", "How long nodes may take to finish joining."),
    "transition-delay": ("0s", "How long Pacemaker waits before it acts on a change."),
    "enable-acl": ("false", "Whether access control lists limit what a login may read and change."),
    "cluster-ipc-limit": (
        "500",
        "How many messages may wait for a client before it is disconnected.",
    ),
}
"""Default and meaning by name. Options that Pacemaker sets itself are left out."""

RENAMED: Mapping[str, str] = {
    "fencing-enabled": "stonith-enabled",
    "fencing-action": "stonith-action",
    "fencing-timeout": "stonith-timeout",
    "fencing-watchdog-timeout": "stonith-watchdog-timeout",
    "fencing-max-attempts": "stonith-max-attempts",
    "fencing-reaction": "fence-reaction",
    "stop-removed-resources": "stop-orphan-resources",
    "cancel-removed-actions": "stop-orphan-actions",
}
"""Newer names, with those that `OPTIONS` has."""

SET_BY_TOOLS = frozenset(
    {"cluster-name", "cluster-infrastructure", "dc-version", "have-watchdog", "last-lrm-refresh"}
)
"""Names of the section that are no settings of the site."""

_CONCURRENT = Release(3, 0, 0)
_UNKNOWN = (
    "Pacemaker has no such option: an agent or a tool keeps it here, or the name is misspelt."
)


def default_of(name: str, release: Release) -> str | None:
    """`None` if no release that is known here has this option."""
    known = OPTIONS.get(RENAMED.get(name, name))
    if name == "concurrent-fencing" and release >= _CONCURRENT:
        return "true"
    return None if known is None else known[0]


def changed_options(options: Mapping[str, str], release: Release) -> Iterator[ChangedOption]:
    """The options whose value is not the default."""
    for name, value in options.items():
        default = default_of(name, release)
        if name in SET_BY_TOOLS or (default is not None and _is_same(value, default)):
            continue
        _, meaning = OPTIONS.get(RENAMED.get(name, name), ("", _UNKNOWN))
        yield ChangedOption(name, mask_value(name, value), default, meaning)


def _is_same(value: str, default: str) -> bool:
    """Whether two spellings, such as `60` and `1min`, mean the same."""
    if value.strip().casefold() == default.casefold():
        return True
    for read in (parse_duration, truth):
        said, meant = read(value), read(default)
        if meant is not None:
            return said == meant
    return False
