"""Everything known of the selected VM or node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from textual.app import ComposeResult
from textual.containers import VerticalScroll
from textual.content import Content

from backends.analysis.constraints import still_moved
from backends.analysis.health.problems import Assessment, ProblemKind
from backends.analysis.moves.forecast import (
    Forecast,
    describe_reboot,
    helpful_downtime_ms,
    suggest_speed,
)
from backends.analysis.moves.mobility import Mobility
from backends.analysis.op_history import in_words_where
from backends.analysis.preconditions import unprotected
from backends.analysis.states import is_guarded_after_migration, is_stale, silent_nodes
from backends.analysis.uptime import measure_uptime
from backends.model.cluster import VM, Cluster, Migration, Operation, Phase, VMState
from backends.model.findings import Report
from backends.model.guest import Traffic
from backends.model.text import (
    bytes_text,
    duration_text,
    moment_text,
    percent_text,
    rate_text,
)
from widgets.base.content import heading, marked, styled
from widgets.base.facts import constraint_text, failures_of, field, keyed, problems_of
from widgets.base.marks import (
    CONSTRAINT_LEFT,
    FORECAST_MARKS,
    GUARDED,
    MOBILITY_BADGES,
    MOBILITY_MARKS,
    Tone,
    last_known,
    state_mark,
)
from widgets.details.chart import Samples, chart
from widgets.details.node import node_lines
from widgets.details.text import ChangingText

HALF_A_DAY_S = 43200.0
CHART_WIDTH = 40
HISTORY = 12
"""The number of operations that are listed, the newest first."""


class Details(VerticalScroll, can_focus=False):
    """Text only; equal text is not drawn again."""

    DEFAULT_CSS = """
    Details {
        padding: 0 1;
        background: $surface;
        scrollbar-size-vertical: 1;
    }
    """

    def __init__(self) -> None:
        super().__init__()
        self._loads = Samples()

    def compose(self) -> ComposeResult:
        yield ChangingText()

    def _chart(self) -> Iterator[Content]:
        if any(percent is not None for percent in self._loads.percents):
            yield from heading("CPU over time")
            yield from chart(self._loads, CHART_WIDTH)

    @property
    def content(self) -> Content:
        return Content("\n").join(self.query_one(ChangingText).paragraphs)

    def show(
        self,
        cluster: Cluster,
        vm: str | None,
        node: str | None,
        *,
        assessment: Assessment | None = None,
        since: Mapping[str, float] | None = None,
        traffic: Traffic | None = None,
    ) -> None:
        """Draw the VM, or without one the node, with its load since it was first drawn.

        `since`: when constraints were set, by their ids, as far as it was seen.
        """
        lines: list[Content]
        judged = assessment or Assessment()
        if vm is not None and (known := cluster.vm(vm)) is not None:
            self._loads = self._loads.after(vm, known.cpu_percent, cluster.taken_at)
            lines = [*vm_lines(cluster, known, judged, since or {}, self._chart(), traffic)]
        elif node is not None and (host := cluster.node(node)) is not None:
            self._loads = self._loads.after(node, host.cpu_percent, cluster.taken_at)
            lines = [*node_lines(cluster, host, judged, self._chart())]
        else:
            lines = [styled("Nothing is selected.", Tone.MUTED)]
        self.query_one(ChangingText).show(lines)


def vm_lines(
    cluster: Cluster,
    vm: VM,
    assessment: Assessment,
    since: Mapping[str, float],
    chart: Iterable[Content] = (),
    traffic: Traffic | None = None,
) -> Iterator[Content]:
    yield styled(vm.id, Tone.STRONG)
    mark = state_mark(vm)
    silent = cluster.stale_pacemaker() is not None
    stale = is_stale(vm, node_silent=vm.node in silent_nodes(cluster), pacemaker_silent=silent)
    yield Content.assemble(marked(last_known(mark) if stale else mark), _place(vm))
    if (migration := cluster.migration(vm.id)) is not None:
        yield from _migration(cluster, vm, migration, assessment.forecasts.get(vm.id))
    elif vm.state in (VMState.BLOCKED, VMState.FAILED) and not is_guarded_after_migration(vm):
        yield Content("")
        yield keyed("a", "recover it without restarting the guest")
    # A low window shows only the first lines, so problems come before facts.
    in_use = migration is not None or vm.id in still_moved(cluster)
    if not in_use:
        yield from _constraints(cluster, vm, since)
    yield from problems_of(assessment.health.vms.get(vm.id, ()), _TOLD_BELOW)
    yield from failures_of(cluster, vm.id, None)
    yield Content("")
    if vm.description:
        yield field("description", vm.description)
    if vm.tags:
        yield field("tags", " ".join(vm.tags))
    if not cluster.report:
        yield from _guest(vm, assessment.addresses.get(vm.id), traffic or Traffic())
    if (uptime := measure_uptime(vm, cluster.taken_at)) and not uptime.is_since_arrival:
        yield field("uptime", duration_text(uptime.seconds))
    yield field("group", vm.group or "none")
    yield field("agent", vm.agent)
    yield field("managed", "yes" if vm.managed else "no, Pacemaker does not manage it")
    if vm.maintenance:
        yield field("", "in maintenance mode")
    if vm.target_role:
        yield field("target role", vm.target_role)
    yield from _live(vm, assessment.mobility_of(vm))
    yield from device_lines(assessment.report, vm.id)
    yield from chart
    if in_use:
        yield from _constraints(cluster, vm, since, in_use=True)
    if vm.history:
        yield from heading("History")
        for operation in sorted(vm.history, key=lambda op: op.at or 0, reverse=True)[:HISTORY]:
            yield _operation(operation, cluster.taken_at)


_TOLD_BELOW = frozenset(
    {ProblemKind.FAILURE, ProblemKind.CONSTRAINT, ProblemKind.MOVE, ProblemKind.COPY}
)
"""Kinds of problems with a part of their own in the details."""


def _guest(vm: VM, addresses: Sequence[str] | None, rates: Traffic) -> Iterator[Content]:
    """What libvirt knows of it."""
    yield field("domain", vm.domain)
    for number, address in enumerate(addresses or (None,)):
        yield field("" if number else "address", address)
    yield field("vCPUs", vm.vcpus)
    yield field("CPU", percent_text(vm.cpu_percent).strip())
    yield field("memory", bytes_text(vm.memory_bytes))
    yield field("disk r/w", _rates(rates.read_bytes_per_s, rates.written_bytes_per_s))
    yield field("net in/out", _rates(rates.received_bytes_per_s, rates.sent_bytes_per_s))


def _rates(*rates_bytes_per_s: float | None) -> str:
    return "  ".join(map(rate_text, rates_bytes_per_s))


def device_lines(report: Report | None, vm: str) -> Iterator[Content]:
    """The disks and networks of a VM, as the doctor read them."""
    devices = report.devices.get(vm) if report is not None else None
    if devices is None:
        return
    yield from heading("Disks and networks")
    for disk in devices.disks:
        yield field(disk.target, disk.source or "empty")
    for interface in devices.interfaces:
        facts = (interface.source, interface.mac, interface.model)
        yield field("network", "  ".join(filter(None, facts)))


def _place(vm: VM) -> Content:
    if vm.node is None and not vm.nodes:
        return Content("")
    return styled(f"  on {in_words_where(vm) if len(vm.nodes) > 1 else vm.node}")


def _migration(
    cluster: Cluster, vm: VM, migration: Migration, forecast: Forecast | None
) -> Iterator[Content]:
    """What the panel leaves out, or shows only if it has room."""
    yield from heading("Migration")
    way = styled(f"{migration.source} → {migration.target or '?'}  ")
    yield Content.assemble(way, styled(migration.activity, Tone.MOVING))
    yield from _forecast(cluster, vm, migration, forecast)
    yield field("dirty rate", rate_text(migration.dirty_rate_bytes_per_s))
    yield field("pass", migration.iteration and migration.pass_number)
    if migration.pass_bytes:
        yield field("last counts", " → ".join(map(bytes_text, migration.pass_bytes)))
    yield field("elapsed", duration_text(migration.elapsed_s))
    yield field("timeout in", duration_text(migration.deadline_s))


def _forecast(
    cluster: Cluster, vm: VM, migration: Migration, forecast: Forecast | None
) -> Iterator[Content]:
    """Why a copy will not arrive in time, what happens then, and the keys that help."""
    bad, guarded = forecast is not None and forecast.bad, vm.maintenance
    reboot, barred = describe_reboot(vm, migration), unprotected(cluster, vm)
    if guarded:
        yield styled(f"{GUARDED.glyph} {GUARDED.word}: a timeout will not reboot it", GUARDED.tone)
    if forecast is not None and bad:
        text = f"{reboot}: {forecast.text}" if reboot else forecast.text
        yield styled(f"⚠ {text}", FORECAST_MARKS[forecast.kind].tone)
        if forecast.at_timeout and not reboot and not guarded:
            yield styled(forecast.at_timeout)
    if migration.phase is Phase.COPYING:
        if bad and helpful_downtime_ms(migration) is not None:
            yield keyed("D", "allow more downtime")
        if bad and suggest_speed(vm, migration) is not None:
            yield keyed("D", "raise its speed limit")
        if barred is not None and not guarded:
            why = f"the migration cannot be guarded or aborted: {barred.option}"
            yield styled(why, Tone.WARN)
            return
        if not guarded and vm.migrate_to_on_fail != "block":
            yield keyed("D", "guard it, so that a timeout cannot restart it")
        yield keyed("a", "abort the migration; the guest stays where it is")


def _live(vm: VM, mobility: Mobility) -> Iterator[Content]:
    yield from heading("Live migration")
    mark = MOBILITY_MARKS[mobility.kind]
    badge = MOBILITY_BADGES.get(mobility.kind)
    why = f": {mobility.why}" if mobility.why else ""
    yield styled(f"{mark.glyph} {badge.meaning if badge else mark.word}{why}", mark.tone)
    yield field("migrate_to", _timeout(vm.migrate_to_timeout_s))
    yield field("migrate_from", _timeout(vm.migrate_from_timeout_s))
    yield field("on failure", _on_fail(vm.migrate_to_on_fail))
    limit = vm.migration_speed_bytes_per_s
    yield field("speed", f"at most {rate_text(limit)}" if limit else "no limit is configured")


def _on_fail(said: str | None) -> str | None:
    return "restart: the guest reboots" if said == "restart" else said


def _timeout(timeout_s: float | None) -> str | None:
    return None if timeout_s is None else f"within {timeout_s:.0f} s"


def _constraints(
    cluster: Cluster, vm: VM, since: Mapping[str, float], *, in_use: bool = False
) -> Iterator[Content]:
    if not vm.constraints:
        return
    yield from heading("Constraints" if in_use else "Constraints left by moves and bans")
    for constraint in vm.constraints:
        age = _age(since.get(constraint.id), cluster.taken_at)
        yield styled(f"{CONSTRAINT_LEFT.glyph} {constraint.id}", Tone.TEXT if in_use else Tone.WARN)
        yield styled(f"  {age}; {constraint_text(constraint)}", Tone.MUTED)
    if not in_use:
        yield keyed("c", "remove them (shows a preview first)")


def _age(at: float | None, now: float) -> str:
    if at is None:
        return "set before vmferry started"
    if now - at > HALF_A_DAY_S:
        return f"set {duration_text(now - at)} ago"
    return f"set at {moment_text(at, now)}"


_NOT_RUNNING = 7
"""`OCF_NOT_RUNNING`: what a probe finds on every other node."""


def _operation(operation: Operation, now: float) -> Content:
    if operation.pending:
        end = styled("… running", Tone.BUSY)
    elif operation.succeeded:
        end = styled("✔", Tone.OK)
    elif operation.task == "monitor" and operation.rc == _NOT_RUNNING:
        end = styled("not running", Tone.MUTED)
    else:
        end = styled(f"rc {operation.rc}", Tone.WARN)
    took = f" {operation.exec_ms / 1000:.1f} s" if operation.exec_ms else ""
    return Content.assemble(
        styled(f"{moment_text(operation.at, now):>8}", Tone.MUTED),
        styled(f" {operation.task} on {operation.node} "),
        end,
        styled(f"{took} {operation.exit_reason}".rstrip(), Tone.MUTED),
    )
