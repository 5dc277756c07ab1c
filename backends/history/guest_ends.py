"""When and how guests ended, from libvirt's logs of their QEMU processes. Pure.

Pacemaker notices that a guest has ended at its next monitor, and keeps no stop that was followed by
a start on the same node. libvirt 9.0 writes one line for each end, with the time in UTC.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from backends.model.timeline import Outage, OutageKind

_ENDED = r"shutting down, reason="
ASK = (
    "sh",
    "-c",
    rf"grep -aoHE '^[0-9-]+ [0-9:.]+[+]0000: {_ENDED}[a-z]+' /var/log/libvirt/qemu/*.log* "
    "2>/dev/null | tail -n 5000",
)
_LINE = re.compile(rf"([^/:]+)\.log[^:]*:(\S+ [\d:.]+\+0000): {_ENDED}([a-z]+)")
_TIME = "%Y-%m-%d %H:%M:%S.%f%z"
_LIVES_ON = frozenset({"migrated", "saved", "failed", "daemon"})
"""The guest has left the node, or had not begun there."""
_FORCED = "destroyed"
_CRASHED = "crashed"
"""libvirt also logs this when it starts, and misses a process that has ended long before."""
_HOW = {
    "shutdown": "it had shut down by itself",
    _FORCED: "somebody had ended its QEMU process, as `virsh destroy` does",
    _CRASHED: "its QEMU process had crashed",
}
_UNNOTICED_S = 3600.0
"""Monitors are rarely further apart."""
_SLACK_S = 1.5
"""Operation histories have whole seconds."""


@dataclass(frozen=True, slots=True)
class GuestEnd:
    """`reason`: libvirt's word for it."""

    node: str
    at: float
    reason: str

    @property
    def was_forced(self) -> bool:
        """Whether libvirt was told to end the guest, and not the guest to shut down."""
        return self.reason == _FORCED

    @property
    def text(self) -> str | None:
        return _HOW.get(self.reason)


Ends = Mapping[str, Sequence[GuestEnd]]
"""By VM or by domain."""


def parse(node: str, answer: bytes) -> dict[str, list[GuestEnd]]:
    """The ends on one node by domain, sorted by time."""
    found: dict[str, list[GuestEnd]] = {}
    for domain, at, reason in _LINE.findall(answer.decode(errors="replace")):
        if reason not in _LIVES_ON:
            end = GuestEnd(node, datetime.strptime(at, _TIME).timestamp(), reason)
            found.setdefault(domain, []).append(end)
    return {domain: sorted(each, key=lambda end: end.at) for domain, each in found.items()}


def end_of(outage: Outage, ends: Iterable[GuestEnd]) -> GuestEnd | None:
    """The end with which an outage began: the last one before it was noticed, or the first one
    after Pacemaker had decided on it."""
    own = [each for each in ends if each.node == outage.node]
    if outage.kind is OutageKind.ENDED:
        noticed = outage.began + _SLACK_S
        before = [each for each in own if noticed - _UNNOTICED_S <= each.at <= noticed]
        return before[-1] if before else None
    if outage.kind is OutageKind.LOST:  # a node that is cut off stops its guests, without quorum
        own = [each for each in own if each.reason != _CRASHED]
    until = float("inf") if outage.ended is None else outage.ended
    return next((each for each in own if outage.began - _SLACK_S <= each.at <= until), None)
