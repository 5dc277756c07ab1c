"""The report that is open in place of a cluster, and the clock, which then stands at its end."""

from __future__ import annotations

import time

from msgspec import Struct

from backends.model.errors import Refused

NOT_IN_A_REPORT = "a report has no answers about libvirt, memory, storage or corosync"


class OpenReport(Struct, frozen=True):
    """`ended_at`: in epoch seconds. `damage`: a sentence for each thing that could not be read.
    `limitation`: why neither crm_mon nor the scheduler can be asked about it."""

    name: str
    ended_at: float
    damage: tuple[str, ...] = ()
    limitation: str | None = None

    @property
    def text(self) -> str:
        ended = time.strftime("%Y-%m-%d %H:%M:%S %Z", time.localtime(self.ended_at))
        return f"Report from {ended} ({self.name})"

    @property
    def warnings(self) -> tuple[str, ...]:
        return (self.limitation, *self.damage) if self.limitation else self.damage


class Viewing:
    """The report that this process shows, for what has no cluster to ask: the clock, the journal
    and the JSON output. Everything else asks `Cluster.report`."""

    report: OpenReport | None = None


def current_time() -> float:
    """Return what "now" means for the cluster that is shown, in epoch seconds."""
    return time.time() if Viewing.report is None else Viewing.report.ended_at


def needs_cluster(what: str) -> Refused:
    """Return the refusal of something that cannot be done with a report."""
    return Refused(
        f"{what} needs a live cluster, and this is a report",
        fix="specify a node of the cluster instead of the file",
    )
