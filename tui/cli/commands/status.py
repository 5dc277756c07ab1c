"""`vmferry status`: the cluster state, printed once."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import click

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.causes import Errors
from backends.analysis.health.leftovers import (
    advise_on_reboot,
    advise_on_record,
    as_it_stands,
    describe_record,
)
from backends.analysis.health.problems import Assessment, Health, HealthInputs, Problem, ProblemKind
from backends.analysis.health.sightings import sighting_text
from backends.analysis.hosts import list_missed_sources, needs_libvirt
from backends.analysis.moves.mobility import Mobility, MobilityKind
from backends.analysis.op_history import in_words_where
from backends.analysis.power.text import list_stages
from backends.analysis.states import has_vanished
from backends.model.cluster import VM, Cluster, Node, NodeState, StaleSource, VMState
from backends.model.failures import word_failure
from backends.model.fencings import get_local_time
from backends.model.record import Life
from backends.model.replace import replace
from backends.model.text import UNKNOWN, all_of, bytes_text, moment_text, percent_text
from tui.cli.context import run, takes_hosts
from tui.cli.formats.cluster import status_document
from tui.cli.formats.migration import progress_words
from tui.cli.options import Command
from tui.cli.output import Cell, Tone, emit, say, table
from tui.cli.present import require_pacemaker, tell
from tui.cli.session import Session
from tui.session.facts import collect_facts, with_moves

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
_MOVES = {MobilityKind.UNKNOWN: "not checked", MobilityKind.STAYS: UNKNOWN}


@click.command(
    cls=Command,
    examples={
        "vmferry status alpha": "Show the cluster that alpha belongs to",
        """vmferry status --json | jq '.vms[] | select(.state == "failed") | .id'""": (
            "List the VMs that have failed"
        ),
    },
)
@click.option("--moves", is_flag=True, help="Also check whether each VM can migrate live.")
@click.option("--json", "as_json", is_flag=True, help="Print the result as one JSON document.")
@takes_hosts
def status(session: Session, moves: bool, as_json: bool) -> int:
    """Print the current problems, followed by the nodes, VMs and migrations."""
    backend = session.connect(replace(session.prepare(), is_brief=True))
    backend.accepts_shutdown = True
    cluster, known = run(_query(backend, moves=moves))
    assessment = Assessment(judge_health(cluster, known), known.mobilities)
    if as_json:
        emit(status_document(cluster, assessment))
        require_pacemaker(cluster)
        return 0
    if problems := _list_problems(cluster, assessment.health):
        tell(assessment.health, problems, cluster.taken_at)
        say("")
    if (power := assessment.health.power) is not None:
        for stage in list_stages(cluster, power):
            say(f"{stage.status.glyph} {stage.name:<10} {stage.text}")
        say("")
    _show_missing_logins(backend.list_missing_ssh_lines())
    require_pacemaker(cluster)  # The tables would show a saved CIB as the present.
    _show(cluster, assessment, known.errors, moves=moves)
    if not moves and cluster.vms:
        say("")
        say("`vmferry status --moves` also checks which VMs can migrate live.", Tone.QUIET)
    return 0


async def _query(backend: Backend, *, moves: bool) -> tuple[Cluster, HealthInputs]:
    async with backend:
        cluster, known = await collect_facts(backend, await backend.settled())
        return cluster, await with_moves(backend, known) if moves else known


def _show_missing_logins(lines: Sequence[str]) -> None:
    if lines:
        say("# Put this at the top of ~/.ssh/config, and adjust it until `ssh NODE` works.")
        for line in (*lines, ""):
            say(line)


def _list_problems(cluster: Cluster, health: Health) -> list[Problem]:
    """Return the board's problems, with only the first of the sources that share a reason."""
    problems: list[Problem] = []
    for problem in health.urgent:
        reasons = (each.reason for each in cluster.stale if each.node == problem.node)
        is_repeated = any(_is_told(reason, problems) for reason in reasons)
        if not (problem.kind is ProblemKind.SOURCE and is_repeated):
            problems.append(problem)
    return problems


def _is_told(reason: str, problems: Sequence[Problem]) -> bool:
    return any(problem.reason == reason for problem in problems)


def headline(cluster: Cluster) -> str:
    """Quorum, DC, fencing and maintenance of the cluster in one line."""
    quorum = {True: "quorum", False: "NO QUORUM", None: "quorum unknown"}[cluster.quorum]
    fencing = {True: "fencing on", False: "FENCING OFF", None: "fencing unknown"}
    words = [quorum, f"DC {cluster.dc or UNKNOWN}", fencing[cluster.fencing_enabled]]
    if cluster.maintenance:
        words.append("MAINTENANCE")
    return f"{cluster.name or 'cluster'}: {', '.join(words)}"


def staleness(cluster: Cluster, told: Sequence[Problem] = ()) -> Iterator[str]:
    """One sentence for each reason why sources of the cluster state do not answer."""
    by_cause: dict[tuple[str, str], list[StaleSource]] = {}
    for stale in list_missed_sources(cluster):
        by_cause.setdefault((stale.source, stale.reason), []).append(stale)
    for (source, reason), group in by_cause.items():
        nodes = ", ".join(stale.node for stale in group if stale.node)
        since = moment_text(min(stale.since for stale in group), cluster.taken_at)
        why = "" if _is_told(reason, told) else f": {reason}"
        yield f"! {source}{nodes and f' on {nodes}'} has not responded since {since}{why}"


def _show(cluster: Cluster, assessment: Assessment, errors: Errors, *, moves: bool) -> None:
    say(headline(cluster), Tone.STRONG)
    for sentence in staleness(cluster, assessment.health.urgent):
        say(sentence, Tone.WARNING)
    say("")
    _show_nodes(cluster)
    say("")
    _show_vms(cluster, assessment, moves=moves)
    for title, lines in (
        ("Guests outside Pacemaker", list(_unmanaged_domains(cluster))),
        ("Migrations", list(_migrations(cluster))),
        ("vmferry operations", list(_operations(cluster))),
        ("Failures", list(_failures(cluster, errors))),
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
        Cell("TOTAL", right=True),
        Cell("VMS", right=True),
        Cell("LIBVIRT"),
    )
    table(header, [_node_row(cluster, node) for node in cluster.nodes])


def _node_row(cluster: Cluster, node: Node) -> tuple[Cell, ...]:
    count = cluster.count_vms(node.name)
    return (
        Cell(node.name),
        Cell(_node_state(node), _NODE_TONE.get(node.state)),
        Cell(percent_text(node.cpu_percent), right=True),
        Cell(bytes_text(node.memory_used_bytes), right=True),
        Cell(bytes_text(node.memory_bytes), right=True),
        Cell(UNKNOWN if count is None else str(count), right=True),
        _libvirt_cell(cluster, node),
    )


def _libvirt_cell(cluster: Cluster, node: Node) -> Cell:
    libvirt, state = node.hypervisor, node.hypervisor.state.value
    if libvirt.is_silent and not needs_libvirt(cluster, node):
        return Cell(f"{state}, not needed", Tone.QUIET)
    if libvirt.daemons.stopped and not libvirt.is_silent:
        return Cell(f"{state}, {all_of(libvirt.daemons.stopped)} stopped")
    tone = Tone.WARNING if libvirt.is_silent else None
    is_explained = any(stale.reason == libvirt.reason for stale in cluster.stale)
    reason = None if is_explained else libvirt.reason
    return Cell(": ".join(filter(None, (state, reason))), tone)


def _node_state(node: Node) -> str:
    due = f", rolling reboot by {node.rolling_reboot}" if node.rolling_reboot else ""
    health = f", health {node.health}" if node.health else ""
    return f"{node.state.value}{' (DC)' if node.is_dc else ''}{health}{due}"


def _show_vms(cluster: Cluster, assessment: Assessment, *, moves: bool) -> None:
    header = (
        Cell("VM"),
        Cell("NODE"),
        Cell("STATE"),
        Cell("VCPUS", right=True),
        Cell("MEMORY", right=True),
        Cell("CPU", right=True),
        *([Cell("MOVES")] if moves else []),
        Cell("NOTES"),
    )
    table(header, [_vm_row(vm, assessment.mobility_of(vm), moves=moves) for vm in cluster.vms])


def _vm_row(vm: VM, mobility: Mobility, *, moves: bool) -> tuple[Cell, ...]:
    notes = list(_notes(vm))
    if not moves and mobility.kind is MobilityKind.REBOOT:
        notes.append("a move would reboot it")
    state = VMState.UNKNOWN if vm.is_unidentified and vm.state is VMState.RUNNING else vm.state
    return (
        Cell(vm.id),
        Cell(vm.node or "–"),
        Cell(state.value, _VM_TONE.get(state, Tone.WARNING)),
        Cell(str(vm.vcpus or UNKNOWN), right=True),
        Cell(bytes_text(vm.memory_bytes), right=True),
        Cell(percent_text(vm.cpu_percent), right=True),
        *([Cell(_MOVES.get(mobility.kind, mobility.kind.value))] if moves else []),
        Cell(", ".join(notes)),
    )


def _notes(vm: VM) -> Iterator[str]:
    if vm.found_on:
        yield sighting_text(vm)
    if has_vanished(vm):
        yield "its guest is not running"
    if vm.pause_reason:
        yield f"paused ({vm.pause_reason})"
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
    if vm.is_unidentified:
        yield "domain unknown"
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


def _operations(cluster: Cluster) -> Iterator[str]:
    for record in cluster.records:
        advice = advise_on_record(cluster, record)
        step = f"; `{advice.command}` reverts it" if record.is_abandoned else ""
        if record.is_abandoned and (go_on := advise_on_reboot(cluster, record)):
            step += f", and `{go_on.command}` continues the unfinished rolling reboot"
        if record.unreadable and record.life is Life.ABANDONED:
            step = f"; {advice.text}"
        yield f"{describe_record(as_it_stands(cluster, record))}{step}"


def _failures(cluster: Cluster, errors: Errors) -> Iterator[str]:
    for failure in cluster.failures:
        what = f"{failure.task} of {failure.resource} on {failure.node} (rc {failure.rc})"
        yield word_failure(what, failure.resource, failure.reason, errors.get(failure))


def _fencing(cluster: Cluster) -> Iterator[str]:
    for fencing in cluster.fencing:
        completed = get_local_time(fencing)
        when = f" {completed} (the node's time)" if completed else ""
        if fencing.at is not None:
            when = f" {moment_text(fencing.at, cluster.taken_at)}"
        yield f"{fencing.action} of {fencing.node}: {fencing.status}{when}"
