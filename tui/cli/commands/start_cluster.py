"""`vmferry start-cluster`: start what `vmferry shutdown-cluster` has stopped."""

from __future__ import annotations

from functools import partial

import click

from backends.model.durations import duration_s
from backends.operations.power.start import (
    AT_ONCE,
    NOT_SHUT_DOWN,
    WAIT_S,
    StartOptions,
    propose_start,
)
from tui.cli.completion import names_of
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_harmless_options
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import cluster_subject
from tui.cli.session import Session

_INTERRUPTED = "interrupted: repeat the command to continue"


@click.command(
    "start-cluster",
    cls=Command,
    short_help="Start the cluster again, with the VMs that ran before.",
    examples={
        "vmferry start-cluster": "Wait for nodes and storage, then start the VMs",
        "vmferry start-cluster --without charlie": "Start although charlie does not boot",
    },
)
@click.option(
    "--at-once",
    type=click.IntRange(min=1),
    default=AT_ONCE,
    show_default=True,
    metavar="N",
    help="How many VMs start at the same time.",
)
@click.option(
    "--wait",
    default=f"{WAIT_S // 60}m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the nodes, and then for storage.",
)
@click.option(
    "--without",
    multiple=True,
    metavar="NAME",
    shell_complete=names_of("nodes"),
    help="Do not wait for this node or resource. Pacemaker fences a missing node. Repeatable.",
)
@takes_harmless_options
def start_cluster(
    session: Session, given: ChangeOptions, at_once: int, wait: str, without: tuple[str, ...]
) -> int:
    """Start the cluster after `vmferry shutdown-cluster`, whoever ran that.

    Waits until all nodes answer, and starts Pacemaker and the storage. Then it starts the VMs that
    ran before, on the same nodes, a few at a time. It can be interrupted and repeated.

    A VM that has to start on another node stays stopped if that has too little free memory, unless
    you add --allow-overfill.
    """
    options = StartOptions(at_once, duration_s(wait), without, given.allow_overfill)
    body, wait_s = partial(_start, options), 0 if given.dry_run else options.wait_s
    return invoke(session, given, "start-cluster", body, accepts_shutdown=True, wait_s=wait_s)


async def _start(options: StartOptions, cli: Invocation) -> None:
    if cli.backend.cluster.stale_pacemaker() is None:
        await cli.prepare()
    subject = cluster_subject(cli.backend)
    if not cli.backend.cluster.shutdown:
        cli.report_needless(subject, NOT_SHUT_DOWN)
        return
    proposal = await propose_start(cli.context, options)
    starts = [{"vm": vm, "node": node} for vm, node in proposal.plan.homes.items()]
    document = {"nodes": proposal.plan.nodes, "starts": starts}
    await cli.offer(proposal, document, subject, left_behind=lambda _: _INTERRUPTED)
