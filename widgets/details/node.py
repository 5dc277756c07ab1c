"""Everything known of one node, line by line. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from textual.content import Content

from backends.analysis.health.problems import Assessment, ProblemKind
from backends.analysis.moves.placement import find_stranded
from backends.model.cluster import Cluster, HypervisorState, Node
from backends.model.findings import Code, Report
from backends.model.text import bytes_text, moment_text, percent_text
from widgets.base.content import heading, marked, styled
from widgets.base.facts import completed_text, failures_of, field, keyed, problems_of
from widgets.base.marks import MARKS, NODE_MARKS, Tone, last_known, resting_mark
from widgets.base.text import escape_control

_TOLD_ELSEWHERE = frozenset({ProblemKind.NODE, ProblemKind.SOURCE, ProblemKind.FAILURE})


def node_lines(
    cluster: Cluster, node: Node, assessment: Assessment, chart: Iterable[Content] = ()
) -> Iterator[Content]:
    yield styled(node.name, Tone.STRONG)
    if resting := assessment.health.describe_resting(node.name):
        yield marked(resting_mark(resting))
        return
    dc = styled("  DC" if node.is_dc else "", Tone.ACCENT)
    mark = NODE_MARKS[node.state]
    yield Content.assemble(marked(last_known(mark) if cluster.stale_pacemaker() else mark), dc)
    yield from problems_of(assessment.health.nodes.get(node.name, ()), _TOLD_ELSEWHERE)
    yield Content("")
    yield field("kind", node.kind.value)
    yield field("id", node.id)
    if not cluster.report:
        yield field("cores", node.cpus)
        yield field("CPU", percent_text(node.cpu_percent).strip())
        used, total = node.memory_used_bytes, node.memory_bytes
        left = None if used is None or total is None else total - used
        yield field("memory", f"{bytes_text(used)} of {bytes_text(total)}")
        yield field("", f"{bytes_text(left)} left")
    if (count := cluster.count_vms(node.name)) is not None:
        yield field("VMs", count)
    for domain in node.unmanaged_domains:
        yield field("no resource", f"{domain.name}, {bytes_text(domain.memory_bytes)}")
    yield from _if_lost(cluster, node)
    marks = {"standby": node.standby, "maintenance": node.maintenance, "unclean": node.unclean}
    if any(marks.values()):
        yield field("marked", ", ".join(word for word, is_set in marks.items() if is_set))
    if node.rolling_reboot:
        who = escape_control(node.rolling_reboot)
        yield styled(f"⚠ to be rebooted: rolling reboot by {who}", Tone.WARN)
    yield from chart
    if not cluster.report:
        yield from _hypervisor(node, cluster.taken_at)
    for stale in cluster.stale:
        if stale.node == node.name:
            since = moment_text(stale.since, cluster.taken_at)
            yield styled(
                f"⚠ {stale.source} has not responded since {since}: {stale.reason}", Tone.WARN
            )
    yield from failures_of(cluster, None, node.name)
    if node.standby:
        yield Content("")
        yield keyed("b", "take it out of standby, and move its VMs back")
    elif node.can_host:
        yield Content("")
        yield keyed("e", "evacuate it, then put it into standby")
    yield from _fencing(cluster, node, assessment.report)


def _if_lost(cluster: Cluster, node: Node) -> Iterator[Content]:
    """Whether its VMs would find memory on the other nodes."""
    if cluster.report or not node.can_host or not cluster.count_vms(node.name):
        return
    unplaced = find_stranded(cluster, node)
    if unplaced is None:
        yield field("if it fails", "cannot tell whether its VMs fit elsewhere")
    elif unplaced:
        names = ", ".join(map(escape_control, unplaced))
        text = styled(f"not enough memory elsewhere for {names}", Tone.WARN)
        yield Content.assemble(field("if it fails", ""), text)
    else:
        yield field("if it fails", "the other nodes have enough memory")


def _fencing(cluster: Cluster, node: Node, report: Report | None) -> Iterator[Content]:
    """Which device would fence it, as the doctor found, and when it was fenced."""
    yield from heading("Fencing")
    found = [] if report is None else report.findings
    of_it = [f for f in found if f.code is Code.FENCING and f.node in (None, node.name)]
    if not of_it:
        yield styled("? not examined yet", Tone.MUTED)
    for finding in of_it:
        mark = MARKS[finding.state]
        yield styled(f"{mark.glyph} {finding.seen}", mark.tone)
    for entry in cluster.fencing:
        if entry.node == node.name:
            done = completed_text(entry, cluster.taken_at)
            yield styled(f"{entry.action}: {entry.status} {done}")


def _hypervisor(node: Node, now: float) -> Iterator[Content]:
    yield from heading("libvirt")
    hypervisor = node.hypervisor
    if hypervisor.state is HypervisorState.UP:
        yield styled("✔ responding", Tone.OK)
        yield field("libvirt", hypervisor.libvirt)
        yield field("QEMU", hypervisor.emulator)
        if hypervisor.daemons.stopped:
            yield field("stopped", ", ".join(hypervisor.daemons.stopped))
        return
    since = f", since {moment_text(hypervisor.since, now)}" if hypervisor.since else ""
    word = "unreachable" if hypervisor.state is HypervisorState.DOWN else "unknown"
    yield styled(f"⚠ {word}{since}", Tone.WARN)
    if hypervisor.reason:
        yield styled(f"  {hypervisor.reason}", Tone.MUTED)
