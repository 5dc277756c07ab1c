"""`vmferry status`: the cluster state, printed once."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import click

from backends.analysis.health.sightings import advise_on_sighting, describe_sighting, sighting_text
from backends.analysis.op_history import in_words_where
from backends.model.cluster import VM, Cluster, Node, NodeState, StaleSource, VMState
from backends.model.text import UNKNOWN, bytes_text, clock_text, moment_text, percent_text
from tui.cli.context import run, takes_hosts
from tui.cli.formats.cluster import status_document
from tui.cli.options import Command
from tui.cli.output import Cell, Tone, emit, say, table
from tui.cli.runner.progress import progress_words
from tui.cli.session import Session

if TYPE_CHECKING:
    from backends.backend import Backend

_NODE_TONE = {
    NodeState.ONLINE: Tone.GOOD,
    NodeState.UNCLEAN: Tone.BAD,
    NodeState.OFFLINE: Tone.BAD,
}
_VM_TONE = {
    VMState.RUNNING: Tone.GOOD,
    VMState.MIGRATING: Tone.STRONG,
    VMState.STOPPED: Tone.QUIET,
    VMState.FAILED: Tone.BAD,
    VMState.BLOCKED: Tone.BAD,
}
_MOVES = {True: "live", False: "reboot", None: UNKNOWN}


@click.command(
    cls=Command,
    short_help="Show nodes, VMs and migrations.",
    examples={
        "vmferry status alpha": "The cluster that alpha belongs to",
        """vmferry status --json | jq '.vms[] | select(.state == "failed") | .id'""": "Failed VMs",
    },
)
@click.option("--json", "as_json", is_flag=True, help="One JSON document on stdout.")
@takes_hosts
def status(session: Session, as_json: bool) -> int:
    """Show nodes, VMs and migrations once."""
    cluster = run(_query(session.connect(session.prepare())))
    if as_json:
        emit(status_document(cluster))
    else:
        _show(cluster)
    return 0


async def _query(backend: Backend) -> Cluster:
    async with backend:
        return await backend.settled()


def headline(cluster: Cluster) -> str:
    """Quorum, DC, fencing and maintenance of the cluster in one line."""
    quorum = {True: "quorum", False: "NO QUORUM", None: "quorum unknown"}[cluster.quorum]
    fencing = {True: "fencing on", False: "FENCING OFF", None: "fencing unknown"}
    words = [quorum, f"DC {cluster.dc or UNKNOWN}", fencing[cluster.fencing_enabled]]
    if cluster.maintenance:
        words.append("MAINTENANCE")
    return f"{cluster.name or 'cluster'}: {', '.join(words)}"


def staleness(cluster: Cluster) -> Iterator[str]:
    """One sentence for each reason why sources of the cluster state do not answer."""
    by_cause: dict[tuple[str, str], list[StaleSource]] = {}
    for stale in cluster.stale:
        by_cause.setdefault((stale.source, stale.reason), []).append(stale)
    for (source, reason), group in by_cause.items():
        nodes = ", ".join(stale.node for stale in group if stale.node)
        since = clock_text(min(stale.since for stale in group))
        yield f"! {source}{nodes and f' on {nodes}'} has not answered since {since}: {reason}"


def _show(cluster: Cluster) -> None:
    say(headline(cluster), Tone.STRONG)
    for vm in cluster.vms:
        if vm.found_on:
            say(f"! {describe_sighting(vm)}: {advise_on_sighting(cluster, vm)}", Tone.BAD)
    for sentence in staleness(cluster):
        say(sentence, Tone.WARNING)
    say("")
    _show_nodes(cluster)
    say("")
    _show_vms(cluster)
    for title, lines in (
        ("Domains that Pacemaker does not manage", list(_unmanaged_domains(cluster))),
        ("Migrations", list(_migrations(cluster))),
        ("Failures", list(_failures(cluster))),
        ("Fencing", list(_fencing(cluster))),
    ):
        if lines:
            say("")
            say(title, Tone.QUIET)
            for line in lines:
                say(line)


def _show_nodes(cluster: Cluster) -> None:
    header = (
        Cell("NODE"),
        Cell("STATE"),
        Cell("CPU", right=True),
        Cell("MEMORY USED", right=True),
        Cell("OF", right=True),
        Cell("VMS", right=True),
        Cell("LIBVIRT"),
    )
    table(header, [_node_row(cluster, node) for node in cluster.nodes])


def _node_row(cluster: Cluster, node: Node) -> tuple[Cell, ...]:
    libvirt = node.hypervisor
    tone = Tone.WARNING if libvirt.is_silent else None
    is_explained = any(stale.reason == libvirt.reason for stale in cluster.stale)
    reason = None if is_explained else libvirt.reason
    return (
        Cell(node.name),
        Cell(_node_state(node), _NODE_TONE.get(node.state)),
        Cell(percent_text(node.cpu_percent), right=True),
        Cell(bytes_text(node.memory_used_bytes), right=True),
        Cell(bytes_text(node.memory_bytes), right=True),
        Cell(str(sum(node.name == vm.node for vm in cluster.vms)), right=True),
        Cell(": ".join(filter(None, (libvirt.state.value, reason))), tone),
    )


def _node_state(node: Node) -> str:
    due = f", rolling reboot by {node.rolling_reboot}" if node.rolling_reboot else ""
    return f"{node.state.value}{' (DC)' if node.is_dc else ''}{due}"


def _show_vms(cluster: Cluster) -> None:
    header = (
        Cell("VM"),
        Cell("NODE"),
        Cell("STATE"),
        Cell("VCPUS", right=True),
        Cell("MEMORY", right=True),
        Cell("CPU", right=True),
        Cell("MOVES"),
        Cell("NOTES"),
    )
    table(header, [_vm_row(vm) for vm in cluster.vms])


def _vm_row(vm: VM) -> tuple[Cell, ...]:
    return (
        Cell(vm.id),
        Cell(vm.node or "–"),
        Cell(vm.state.value, _VM_TONE.get(vm.state, Tone.WARNING)),
        Cell(str(vm.vcpus or UNKNOWN), right=True),
        Cell(bytes_text(vm.memory_bytes), right=True),
        Cell(percent_text(vm.cpu_percent), right=True),
        Cell(_MOVES[vm.live_migration.possible]),
        Cell(", ".join(_notes(vm))),
    )


def _notes(vm: VM) -> Iterator[str]:
    if vm.found_on:
        yield sighting_text(vm)
    if vm.orphan:
        yield "no longer in the configuration"
    if vm.failed:
        yield "failed"
    if not vm.managed:
        yield "unmanaged"
    if vm.maintenance:
        yield "maintenance"
    if len(vm.nodes) > 1:
        yield f"on {in_words_where(vm)}"
    if vm.domain and vm.domain != vm.id:
        yield f"domain {vm.domain}"
    for constraint in vm.constraints:
        yield f"constraint {constraint.id}"


def _unmanaged_domains(cluster: Cluster) -> Iterator[str]:
    for node in cluster.nodes:
        for domain in node.unmanaged_domains:
            yield f"{domain.name} on {node.name}  {bytes_text(domain.memory_bytes)}"


def _migrations(cluster: Cluster) -> Iterator[str]:
    for migration in cluster.migrations:
        way = f"{migration.source} → {migration.target or UNKNOWN}"
        yield f"{migration.vm}  {way}  {progress_words(migration)}"


def _failures(cluster: Cluster) -> Iterator[str]:
    for failure in cluster.failures:
        reason = f": {failure.reason}" if failure.reason else ""
        yield f"{failure.task} of {failure.resource} on {failure.node} (rc {failure.rc}){reason}"


def _fencing(cluster: Cluster) -> Iterator[str]:
    for fencing in cluster.fencing:
        when = f" {fencing.completed} (the node's time)" if fencing.completed else ""
        if fencing.at is not None:
            when = f" {moment_text(fencing.at, cluster.taken_at)}"
        yield f"{fencing.action} of {fencing.node}: {fencing.status}{when}"
