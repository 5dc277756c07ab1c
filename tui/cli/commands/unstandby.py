"""`vmferry unstandby`: let a node run VMs again."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import click
from msgspec import Struct

from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.preconditions import ending_standby
from backends.analysis.stops import limits_of, stopped_guests
from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.cluster import Cluster, Node
from backends.model.errors import VmferryError
from backends.model.plan import Action, Command
from backends.operations.core.steps import Progress, ProgressCallback, require_node
from backends.operations.evacuation.run import last_evacuees
from backends.operations.unstandby import (
    end_standby,
    plan_return_moves,
    predict_end_of_standby,
    require_endable,
)
from tui.cli.completion import names_of
from tui.cli.context import run
from tui.cli.formats.cluster import action_document, command_document
from tui.cli.options import Command as CliCommand
from tui.cli.output import Tone, say
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import Subject, node_state_words
from tui.cli.session import Session


@click.command(
    cls=CliCommand,
    short_help="End the standby of a node, so that it runs VMs again.",
    examples={
        "vmferry unstandby alpha --dry-run": "Show which VMs would come back by themselves",
        "vmferry unstandby alpha": "Use alpha again after its maintenance",
    },
)
@click.argument("node", shell_complete=names_of("nodes"))
@takes_change_options()
def unstandby(session: Session, given: ChangeOptions, node: str) -> int:
    """End the standby of NODE, so that it can run VMs again.

    Shows which VMs Pacemaker would move back by itself, and asks first. Then it lists the others
    that were on NODE before it was evacuated, and can migrate back live.

    Other tools call this uncordon, or the end of maintenance mode.
    """
    run(_unstandby(*given.connect(session, "unstandby"), node, given))
    return 0


async def _unstandby(
    backend: Backend, printer: ProgressPrinter, name: str, given: ChangeOptions
) -> None:
    async with backend:
        journal = Journal.default()
        require_node(backend.cluster, name)
        await finish_interrupted(backend, journal, printer, yes=given.yes, dry_run=given.dry_run)
        node = require_node(backend.cluster, name)
        if not node.standby:
            printer.print_json("done", {"node": name, **_state(backend, name, ())})
            printer.print_text(f"{name} is not in standby: nothing to do")
            return
        require_endable(backend.cluster, name)
        plan = await _plan(backend, node, journal)
        _show(backend.cluster, plan, err=given.err)
        printer.print_json("plan", _document(plan))
        if given.dry_run:
            return
        subject = Subject(
            {"node": name},
            partial(_state, backend, name, plan.moved),
            partial(node_state_words, backend, name),
        )
        workflow = partial(_confirm_and_end_standby, backend, plan, journal, given)
        await run_workflow(printer, subject, workflow, partial(_left_behind, name))
        await _offer_return(backend, name, journal, printer)


class _Plan(Struct, frozen=True):
    node: str
    actions: tuple[Action, ...]
    """What Pacemaker does by itself once the standby has ended."""
    reboots: tuple[str, ...]
    were_here: tuple[str, ...]
    """The VMs that left the node when it was evacuated, and do not come back by themselves."""
    commands: tuple[Command, ...]

    @property
    def moved(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*(a.resource for a in self.actions), *self.were_here)))


async def _plan(backend: Backend, node: Node, journal: Journal) -> _Plan:
    actions = await predict_end_of_standby(backend, node.name)
    cluster = backend.cluster
    returning = {action.resource for action in actions}
    away = [
        evacuee.vm
        for evacuee in last_evacuees(journal, cluster, node.name)
        if (vm := cluster.vm(evacuee.vm)) is not None and vm.node not in (None, node.name)
    ]
    return _Plan(
        node=node.name,
        actions=actions,
        reboots=stopped_guests(cluster, actions),
        were_here=tuple(vm for vm in away if vm not in returning),
        commands=tuple(with_history_cleared([ending_standby(node)], cluster, actions)),
    )


async def _confirm_and_end_standby(
    backend: Backend,
    plan: _Plan,
    journal: Journal,
    given: ChangeOptions,
    report: ProgressCallback,
) -> None:
    await given.consent(plan.node, plan.reboots, f"End the standby of {plan.node}?")
    await end_standby(backend, plan.node, journal, report, confirmed=plan.reboots)


async def _offer_return(
    backend: Backend, node: str, journal: Journal, printer: ProgressPrinter
) -> None:
    """Name the VMs that were on the node before, and can migrate back live."""
    try:
        moves = await plan_return_moves(backend, node, journal)
    except VmferryError as error:
        printer.print_text(f"which VMs could migrate back is not known: {error}")
        return
    for move in moves:
        printer.print_text(f"{move.vm} was there before: `vmferry migrate {move.vm} {node}`")


def _left_behind(node: str, last: Progress | None) -> str:
    if last is None:
        return "interrupted: nothing was changed"
    return (
        f"interrupted: `vmferry status` shows whether {node} is still in standby. vmferry finishes "
        "this the next time you open the board or run a command that changes this cluster"
    )


def _show(cluster: Cluster, plan: _Plan, *, err: bool) -> None:
    say(f"{plan.node}: ending its standby", Tone.STRONG, err=err)
    for action in plan.actions:
        tone = Tone.BAD if action.resource in plan.reboots else None
        say(f"  Pacemaker will then {action}", tone, err=err)
    if not plan.actions:
        say("  no VM moves by itself", Tone.GOOD, err=err)
    if plan.were_here:
        say(f"  staying where they are: {', '.join(plan.were_here)}", err=err)
    for limit in limits_of(cluster, plan.reboots):
        say(f"  warning: {limit}", Tone.WARNING, err=err)
    for command in plan.commands:
        say(f"  $ {command}", Tone.QUIET, err=err)


def _document(plan: _Plan) -> dict[str, object]:
    return {
        "node": plan.node,
        "actions": list(map(action_document, plan.actions)),
        "reboots": list(plan.reboots),
        "were_here": list(plan.were_here),
        "commands": list(map(command_document, plan.commands)),
    }


def _state(backend: Backend, name: str, vms: Sequence[str]) -> dict[str, object]:
    """The current state of the node and of these VMs as JSON fields; `None` if not known."""
    cluster = backend.cluster
    node = cluster.node(name) if cluster.stale_pacemaker() is None else None
    known = [vm for vm in map(cluster.vm, vms) if vm is not None]
    return {
        "state": node.state.value if node else None,
        "vms": [{"vm": vm.id, "state": vm.state.value, "node": vm.node} for vm in known],
    }
