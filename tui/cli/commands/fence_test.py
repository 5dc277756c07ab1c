"""`vmferry fence-test`: does the fence device really cut the power to a node?"""

from __future__ import annotations

from functools import partial

import click

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.plan import Command as ClusterCommand
from backends.operations.core.steps import Progress, ProgressCallback, require_node
from backends.operations.fence_test import plan_fence_test, prove_fencing
from tui.cli.completion import names_of
from tui.cli.context import run
from tui.cli.formats.cluster import command_document
from tui.cli.options import Command
from tui.cli.output import Tone, say
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import Subject, node_state_words
from tui.cli.session import Session


@click.command(
    "fence-test",
    cls=Command,
    short_help="Prove that the fence device cuts the power to an empty node.",
    examples={
        "vmferry evacuate alpha && vmferry fence-test alpha": "Empty alpha, then cut its power",
    },
)
@click.argument("node", shell_complete=names_of("nodes"))
@takes_change_options(yes="Do not ask.")
def fence_test(session: Session, given: ChangeOptions, node: str) -> int:
    """Have the cluster fence NODE, and check by its boot id that it has really lost power.

    NODE has to be empty and in standby. Refused while a guest runs there, or if the others would
    have no quorum without it. Afterwards NODE is still in standby. `vmferry audit` shows when
    each node was last fenced.
    """
    run(_test(*given.connect(session, "fence-test"), node, given))
    return 0


async def _test(
    backend: Backend, printer: ProgressPrinter, node: str, given: ChangeOptions
) -> None:
    async with backend:
        journal = Journal.default()
        require_node(backend.cluster, node)
        await finish_interrupted(backend, journal, printer, yes=given.yes, dry_run=given.dry_run)
        command = await plan_fence_test(backend, node)
        say(f"the power to {node} is cut, without a shutdown", Tone.BAD, err=given.err)
        say(f"  $ {command}  (on {command.node})", Tone.QUIET, err=given.err)
        printer.print_json("plan", {"node": node, "commands": [command_document(command)]})
        if given.dry_run:
            return

        def state() -> dict[str, object]:
            known = backend.cluster.node(node)
            fresh = known is not None and backend.cluster.stale_pacemaker() is None
            return {"state": known.state.value if known is not None and fresh else None}

        subject = Subject({"node": node}, state, lambda: node_state_words(backend, node))
        workflow = partial(_confirm_and_test, backend, node, command, journal, given)
        await run_workflow(printer, subject, workflow, partial(_interrupted, node))


async def _confirm_and_test(
    backend: Backend,
    node: str,
    command: ClusterCommand,
    journal: Journal,
    given: ChangeOptions,
    report: ProgressCallback,
) -> None:
    await given.consent(node, (), f"Cut the power to {node}?")
    await prove_fencing(backend, node, command, journal, report)


def _interrupted(node: str, last: Progress | None) -> str:
    if last is None:
        return "interrupted: nothing was changed"
    return f"interrupted: nothing is proven. `vmferry status` shows whether {node} is back"
