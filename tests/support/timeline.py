"""What vmferry has waited for, as the log of `--log` has it."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from lab import Lab

_LINE = re.compile(r"^(\S+ \S+) DEBUG +waited: (\S+) s (\S+): ['\"](.*)", re.MULTILINE)
_KINDS = {
    "vmferry-read": "state",
    "vmferry-watch": "watch",
    "crm_simulate": "scheduler",
    "attrd_updater": "sign of life",
    "nodecpustats": "virsh",
    "crm_node": "members",
    "meminfo": "memory",
    "sh -s": "probes",
    "cibadmin --patch": "patch",
    "date +%s": "clock",
}
NO_COMMANDS = ("login", "libvirt")


@dataclass(frozen=True, slots=True, order=True)
class Wait:
    began: float
    ended: float
    node: str
    kind: str


def read_waits(log: Path) -> list[Wait]:
    waits = []
    for at, took_s, node, what in _LINE.findall(log.read_text()):
        ended = datetime.strptime(at, "%Y-%m-%d %H:%M:%S,%f").timestamp()
        kind = next((kind for word, kind in _KINDS.items() if word in what), None)
        first_words = " ".join(re.findall(r"[\w-]+", what)[:2])
        waits.append(Wait(ended - float(took_s), ended, node, kind or first_words))
    return sorted(wait for wait in waits if wait.kind != "watch")


def commands(waits: Iterable[Wait]) -> list[Wait]:
    return [wait for wait in waits if wait.kind not in NO_COMMANDS]


def in_a_row(waits: Sequence[Wait]) -> int:
    """The most that followed one another. Each takes one round trip or more."""
    count, free_at = 0, 0.0
    for wait in sorted(waits, key=lambda wait: wait.ended):
        if wait.began >= free_at - 0.002:
            count, free_at = count + 1, wait.ended
    return count


def count_work(lab: Lab) -> Counter[str]:
    """Processes include threads, and those of Pacemaker's agents."""
    script = "cat /proc/sys/kernel/ns_last_pid; grep -c 'Calculated transition' $0"
    counts = Counter(writes=int(lab.cib().get("epoch", 0)))
    for node in lab.nodes:
        said = lab.run(node, "sh", "-c", script, "/var/log/pacemaker/pacemaker.log", check=False)
        counts.update(dict(zip(("processes", "transitions"), map(int, said.split()), strict=True)))
    return counts
