"""When and how guests ended, from libvirt's logs of their QEMU processes. Pure.

Pacemaker notices that a guest has ended at its next monitor, and keeps no stop that was followed by
a start on the same node. libvirt 9.0 writes one line for each end, with the time in UTC. It does
so once QEMU has freed its memory; the guest has ended when QEMU logs the signal.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

from msgspec import Struct

from backends.model.timeline import Outage, OutageKind

_ENDED = r"([0-9-]+ [0-9:.]+[+]0000): shutting down, reason=([a-z]+)"
_SIGNALLED = r"([0-9-]+T[0-9:.]+Z) [^ ]+: terminating on signal (.*)"
ASK = (
    "sh",
    "-c",
    f"grep -aoHE '^({_ENDED}|{_SIGNALLED})' /var/log/libvirt/qemu/*.log* 2>/dev/null "
    "| tail -n 10000",
)
_LINE = re.compile(rf"([^/:]+)\.log[^:]*:(?:{_ENDED}|{_SIGNALLED})")
_OTHER_SENDER = re.compile(r"\((?!<unknown|.*virt).+\)|from pid 1\b|^[12]\b")
"""libvirt is not init, and sends neither SIGHUP nor SIGINT."""
_UNNAMED_SENDER = re.compile(r"from pid (\d+)(?: \(<unknown| \(\)|\s*$)")
"""QEMU may not be allowed to see libvirt, and a program such as `pkill` has gone by then."""
_QEMU_ENDS_WITHIN_S = 120.0
"""QEMU has ended this long after the signal."""
_LIVES_ON = frozenset({"migrated", "saved", "failed", "daemon"})
"""The guest has left the node, or had not begun there."""
_SHUT_DOWN = "shutdown"
_FORCED = "destroyed"
_CRASHED = "crashed"
"""libvirt also logs this when it starts, and misses a process that has ended long before."""
_KILLED = "killed"
"""No word of libvirt, which takes a signal from another program for a shutdown."""
_HOW = {
    _KILLED: "another program had ended its QEMU process",
    _SHUT_DOWN: "it had shut down by itself",
    _FORCED: "somebody had killed its QEMU process, as `virsh destroy` does",
    _CRASHED: "its QEMU process had crashed or been killed",
}
_UNNOTICED_S = 3600.0
"""Monitors are rarely further apart."""
_SLACK_S = 1.5
"""Operation histories have whole seconds."""


class GuestEnd(Struct, frozen=True):
    """`reason`: libvirt's word for it. `signal`: that of another program, and its sender.
    `unnamed_pid`: the sender of the signal, if it is not known whether that was libvirt."""

    node: str
    at: float
    reason: str
    signal: str = ""
    unnamed_pid: str = ""

    @property
    def was_abrupt(self) -> bool:
        """Whether it ended in a way in which Pacemaker never stops a guest."""
        return self.reason in (_KILLED, _CRASHED)

    @property
    def was_forced(self) -> bool:
        """Whether libvirt was told to end the guest, and not the guest to shut down."""
        return self.reason == _FORCED

    @property
    def text(self) -> str | None:
        if self.signal:
            return f"{_HOW[_KILLED]} with signal {self.signal}"
        if self.reason == _SHUT_DOWN and self.unnamed_pid:
            return f"{_HOW[_SHUT_DOWN]}, or a program (pid {self.unnamed_pid}) had ended it"
        return _HOW.get(self.reason)


Ends = Mapping[str, Sequence[GuestEnd]]
"""By VM or by domain."""


def parse(node: str, answer: bytes) -> dict[str, list[GuestEnd]]:
    """The ends on one node by domain, sorted by time."""
    found: dict[str, list[GuestEnd]] = {}
    signals: dict[str, tuple[float, str]] = {}
    for domain, ended, reason, signalled, sender in _LINE.findall(answer.decode(errors="replace")):
        try:
            at = datetime.fromisoformat(ended or signalled).timestamp()
        except ValueError:
            continue
        if signalled:
            signals[domain] = at, sender
            if _OTHER_SENDER.search(sender):  # libvirt may be gone too, and log nothing.
                found.setdefault(domain, []).append(GuestEnd(node, at, _KILLED, sender))
            continue
        signal_at, sender = signals.pop(domain, (at, ""))
        if reason in _LIVES_ON:
            continue
        if not 0 <= at - signal_at <= _QEMU_ENDS_WITHIN_S:
            signal_at, sender = at, ""
        if not _OTHER_SENDER.search(sender):
            pid = "".join(_UNNAMED_SENDER.findall(sender))
            found.setdefault(domain, []).append(GuestEnd(node, signal_at, reason, unnamed_pid=pid))
    return {domain: sorted(each, key=lambda end: end.at) for domain, each in found.items()}


def end_of(
    outage: Outage, ends: Iterable[GuestEnd], up_since: float | None = None
) -> GuestEnd | None:
    """The end with which an outage began: the last one before it was noticed, or the first one
    after Pacemaker had decided on it. If its stop ended nothing, the guest had ended unnoticed
    after `up_since`."""
    if outage.kind is OutageKind.NOT_STARTED:
        return None
    own = [each for each in ends if each.node == outage.node]
    if outage.kind is OutageKind.ENDED:
        noticed = outage.began + _SLACK_S
        before = [each for each in own if noticed - _UNNOTICED_S <= each.at <= noticed]
        return before[-1] if before else None
    if outage.kind is OutageKind.LOST:  # a node that is cut off stops its guests, without quorum
        own = [each for each in own if each.reason != _CRASHED]
    until = float("inf") if outage.ended is None else outage.ended
    found = [each for each in own if outage.began - _SLACK_S <= each.at <= until]
    if not found and up_since is not None and outage.kind is not OutageKind.LOST:
        found = [each for each in reversed(own) if up_since < each.at < outage.began]
    return next(iter(found), None)
