"""Where resources are active, and whether anything went wrong there, from their histories. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from lxml import etree

from backends.pacemaker.xml import number

_FAILURES = ("fail-count-", "last-failure-")
_NOT_RUNNING = "7"
_NOT_INSTALLED = "5"
_BEGINS = ("start", "migrate_from", "monitor")


@dataclass(slots=True)
class Activity:
    """`is_clean`: nothing of it failed, and nothing is under way."""

    nodes: set[str] = field(default_factory=set)
    """Where it is active, or may be."""
    is_clean: bool = True


def activities(root: etree._Element) -> dict[str, Activity]:
    """By resource. Those without a history are left out."""
    found: dict[str, Activity] = {}
    for state in root.iterfind("status/node_state"):
        node = state.get("uname", "")
        for history in state.iterfind("lrm/lrm_resources/lrm_resource"):
            activity = found.setdefault(history.get("id", ""), Activity())
            active, clean = _judge(history)
            activity.is_clean &= clean
            if active:
                activity.nodes.add(node)
    for name in _failed(root):
        found.setdefault(name, Activity()).is_clean = False
    return found


def _judge(history: etree._Element) -> tuple[bool, bool]:
    """Whether the resource may be active on the node, and whether its history is clean."""
    entries = history.findall("lrm_rsc_op")
    if len(entries) > 1:
        entries.sort(key=lambda entry: number(entry.get("call-id")) or 0)
    last = next((entry for entry in reversed(entries) if entry.get("interval") == "0"), None)
    if last is None:
        return bool(entries), not entries
    task, rc = last.get("operation"), last.get("rc-code")
    if task == "monitor" and rc in (_NOT_RUNNING, _NOT_INSTALLED) and len(entries) == 1:
        return False, True
    clean = all(
        entry.get("op-status") == "0" and (entry.get("rc-code") == "0" or _found_nothing(entry))
        for entry in entries
    )
    if task == "stop" or _found_nothing(last):
        return not clean, clean
    return True, clean and task in _BEGINS


def _found_nothing(entry: etree._Element) -> bool:
    return (entry.get("operation"), entry.get("interval"), entry.get("rc-code")) == (
        "monitor",
        "0",
        _NOT_RUNNING,
    )


def _failed(root: etree._Element) -> Iterator[str]:
    """The resources with a fail count on some node."""
    pairs = "status/node_state/transient_attributes/instance_attributes/nvpair"
    for pair in root.iterfind(pairs):
        name = pair.get("name", "")
        for prefix in _FAILURES:
            if name.startswith(prefix):
                yield name.removeprefix(prefix).rpartition("#")[0] or name.removeprefix(prefix)
