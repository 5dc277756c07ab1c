"""SBD on one node: its disks, and whether it lets the node live on alone. Pure.

Sources: sbd(8), `sbd-cluster.c` and `sbd-inquisitor.c` of sbd 1.5. With corosync's `two_node`, sbd
counts a node without its peer as unhealthy. Only a majority of its disks then stops the watchdog
from resetting that node.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec import Struct

from backends.model.findings import Probe, ProbeResult
from backends.model.text import all_of
from backends.pacemaker.cib.fencing import by_watchdog, is_sbd
from backends.pacemaker.dates import parse_duration
from backends.pacemaker.xml import truth

SBD = Probe(
    "sbd",
    r"""
settings=$(cat /etc/sysconfig/sbd /etc/default/sbd 2>/dev/null)
[ -n "$settings" ] || exit 1
setting() { printf '%s\n' "$settings" | sed -n "s/^ *$1=//p" | tail -n 1 | tr -d "\"'"; }
echo "startmode $(setting SBD_STARTMODE)"
echo "delay $(setting SBD_DELAY_START)"
set -f
for disk in $(setting SBD_DEVICE | tr ';' ' '); do
  if [ "$(id -u)" = 0 ]; then sbd -d "$disk" dump >/dev/null 2>&1; else (exit 126); fi
  echo "$? $disk"
done
""",
    limit_s=15,
)
"""Prints start mode and delay, then each disk after the exit status of reading its header."""


class Sbd(Struct, frozen=True):
    disks: tuple[str, ...] = ()
    dead: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    starts_only_clean: bool = False
    """Whether it refuses to start after a fencing, until its slot is cleared."""
    delays_start: bool = False

    @property
    def may_rejoin_too_soon(self) -> bool:
        """A fencing by disk ends only after `msgwait`. Pacemaker stops itself on a node that has
        joined again by then."""
        return bool(self.disks) and not (self.delays_start or self.starts_only_clean)

    @property
    def has_disk_majority(self) -> bool:
        return 2 * len(self.dead) < len(self.disks)

    @property
    def why_reset_alone(self) -> str | None:
        """Why the watchdog resets this node of two when the other one leaves."""
        if self.has_disk_majority:
            return None
        if self.disks:
            return f"SBD cannot read {all_of(self.dead)}"
        return "with two nodes, SBD needs a disk or a quorum device"


def uses_sbd(options: Mapping[str, str], agents: Iterable[str]) -> bool:
    watchdog = by_watchdog(options) or truth(options.get("have-watchdog")) is True
    return watchdog or any(map(is_sbd, agents))


def parse_sbd(answer: ProbeResult, agents: Iterable[str]) -> Sbd | None:
    """`None` if it is not known. Without an answer, SBD is taken to have no disks if none of these
    fence agents uses any."""
    if not answer.ok or not answer.lines:
        return None if any(map(is_sbd, agents)) else Sbd()
    rows = [line.partition(" ")[::2] for line in answer.lines]
    settings = {name: value.strip() for name, value in rows}
    delay = settings.get("delay")
    rest = [(status, disk) for status, disk in rows if status.isdigit()]
    return Sbd(
        tuple(disk for _, disk in rest),
        tuple(disk for status, disk in rest if status == "1"),
        tuple(disk for status, disk in rest if status not in ("0", "1")),
        starts_only_clean=settings.get("startmode") == "clean",
        delays_start=bool(truth(delay) or parse_duration(delay)),
    )
