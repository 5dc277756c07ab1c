"""`vmferry resources`: all resources of the cluster as a tree."""

from __future__ import annotations

import click

from backends.analysis.resource_tree import ResourceState, TreeItem, resource_tree
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.fencings import get_local_time
from backends.model.resources import ResourceSettings
from backends.model.text import moment_text
from backends.pacemaker.cib.resource_settings import parse_resource_settings
from tui.cli.commands.status import headline
from tui.cli.context import run, takes_hosts
from tui.cli.formats.resources import resources_document
from tui.cli.options import Command
from tui.cli.output import Cell, Tone, emit, say, table
from tui.cli.session import Session

_TONES = {
    ResourceState.RUNNING: Tone.GOOD,
    ResourceState.STOPPED: Tone.QUIET,
    ResourceState.FAILED: Tone.BAD,
    ResourceState.BLOCKED: Tone.BAD,
}


@click.command(
    cls=Command,
    examples={
        "vmferry resources alpha": "Print groups, clones, VMs and fence devices as a tree",
        "vmferry resources --json | jq '.options'": "List the cluster options that were changed",
    },
)
@click.option("--json", "as_json", is_flag=True, help="Print the result as one JSON document.")
@takes_hosts
def resources(session: Session, as_json: bool) -> int:
    """Print all resources as a tree of groups, clones, bundles and VMs. Each is shown with its
    state, nodes, failures and dependencies.

    The tree is followed by the fencing history, and by the cluster options that differ from their
    defaults.
    """
    cluster, settings = run(_query(session.connect(session.prepare())))
    tree = resource_tree(cluster, settings)
    if as_json:
        emit(resources_document(cluster, settings, tree))
        return 0
    say(headline(cluster), Tone.STRONG)
    say("")
    _show_tree(cluster, tree)
    _show_fencing(cluster)
    _show_options(settings)
    return 0


async def _query(backend: Backend) -> tuple[Cluster, ResourceSettings]:
    async with backend:
        return await backend.settled(), parse_resource_settings(await backend.configuration())


def _show_tree(cluster: Cluster, tree: tuple[TreeItem, ...]) -> None:
    header = (Cell("RESOURCE"), Cell("STATE"), Cell("ON"), Cell("NOTES"))
    rows: list[tuple[Cell, ...]] = []
    for depth, item in (each for top in tree for each in top.walk()):
        notes = "; ".join(item.notes(cluster.taken_at))
        rows.append(
            (
                Cell("  " * depth + item.id),
                Cell(item.state.value, _TONES.get(item.state, Tone.WARNING)),
                Cell(item.where or "–"),
                Cell(notes or item.description, Tone.WARNING if notes else Tone.QUIET),
            )
        )
        for need in item.needs:
            text = "  " * (depth + 1) + f"{need.text} {need.other}"
            rows.append((Cell(text, Tone.QUIET), Cell(""), Cell(""), Cell("")))
    table(header, rows)


def _show_fencing(cluster: Cluster) -> None:
    if cluster.fencing:
        say("")
        say("Fencing", Tone.QUIET)
    for event in cluster.fencing:
        at = event.at
        when = get_local_time(event) or "" if at is None else moment_text(at, cluster.taken_at)
        say(f"{event.action} of {event.node}: {event.status} {when}".rstrip())


def _show_options(settings: ResourceSettings) -> None:
    if settings.options:
        say("")
        say("Cluster options that differ from their defaults", Tone.QUIET)
    for option in settings.options:
        default = f" (default {option.default})" if option.default is not None else ""
        say(f"{option.name}={option.value}{default}: {option.meaning}")
