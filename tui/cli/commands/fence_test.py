"""`vmferry fence-test`: does the fence device really cut the power to a node?"""

from __future__ import annotations

from functools import partial

import click

from backends.operations.states import require_node
from backends.operations.workflows.fence_test import propose_fence_test
from tui.cli.completion import names_of
from tui.cli.options import Command
from tui.cli.output import say
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import node_subject
from tui.cli.session import Session


@click.command(
    "fence-test",
    cls=Command,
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
    each node was last fenced. Run the test from another machine: on NODE itself, vmferry ends with
    the power cut and cannot check the result.
    """
    return invoke(session, given, "fence-test", partial(_test, node))


async def _test(node: str, cli: Invocation) -> None:
    require_node(cli.backend.cluster, node)
    await cli.prepare()
    say(f"checking whether {node} may lose its power", err=True)
    proposal, subject = await propose_fence_test(cli.context, node), node_subject(cli.backend, node)
    message = f"interrupted: nothing is proven. `vmferry status` shows whether {node} is back"
    await cli.offer(proposal, {"node": node}, subject, left_behind=lambda _: message)
