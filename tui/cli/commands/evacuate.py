"""`vmferry evacuate`: empty a node."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

import click

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.cluster import Cluster, NodeState
from backends.model.errors import Refused, VmferryError, WorkflowFailed
from backends.model.replace import replace
from backends.model.text import all_of, bytes_text, span_text
from backends.operations.core.steps import Progress, ProgressCallback
from backends.operations.evacuation.plan import audited_evacuation, objection, plan_evacuation
from backends.operations.evacuation.rules import (
    EvacuatedVM,
    EvacuationPlan,
    EvacuationWay,
    Outcome,
    on_node,
)
from backends.operations.evacuation.run import Evacuation
from tui.cli.commands.preview import no_report_warning, report_or_error
from tui.cli.completion import names_of
from tui.cli.context import run
from tui.cli.formats.cluster import action_document, command_document
from tui.cli.options import Command
from tui.cli.output import Tone, say
from tui.cli.runner.consent import ask, can_ask
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import Subject
from tui.cli.session import Session

_TONE = {
    Outcome.LIVE: Tone.GOOD,
    Outcome.REBOOT: Tone.BAD,
    Outcome.STOP: Tone.BAD,
    Outcome.STAY: Tone.WARNING,
}


@click.command(
    cls=Command,
    short_help="Move all VMs away from a node.",
    examples={
        "vmferry evacuate alpha --dry-run": "Show where each VM would go, and change nothing",
        "vmferry evacuate alpha --yes && ssh alpha reboot": "Reboot alpha once it is empty",
    },
)
@click.argument("node", shell_complete=names_of("nodes"))
@click.option("--standby", is_flag=True, help="Set standby at once instead of moving VM by VM.")
@click.option(
    "--protect",
    is_flag=True,
    help="Set on-fail=block first, so that a failed migration does not reboot the guest.",
)
@click.option(
    "--at-once",
    type=click.IntRange(min=1),
    metavar="N",
    help="How many VMs with on-fail=block migrate in parallel. "
    "Default: the cluster's migration-limit, or 2.",
)
@takes_change_options(yes="Do not ask. VMs that cannot migrate live stay and are listed.")
def evacuate(
    session: Session,
    given: ChangeOptions,
    node: str,
    standby: bool,
    protect: bool,
    at_once: int | None,
) -> int:
    """Move all VMs away from NODE, live where possible, and put it into standby.

    Shows where each VM goes and which would be rebooted, and asks first. A VM that would be
    rebooted stays unless you confirm it separately; if one stays, the node is not in standby, and
    the exit code is 1. Only VMs with on-fail=block migrate in parallel, since a timeout is more
    likely when they share the network. Ctrl-C detaches; running migrations continue.

    Other tools call this drain, cordon or maintenance mode. `vmferry unstandby` ends it.
    """
    backend, printer = given.connect(session, "evacuate")
    way = EvacuationWay.STANDBY if standby else EvacuationWay.VM_BY_VM
    make_plan = partial(_plan, backend, node, protect=protect, at_once=at_once)
    run(_evacuate(backend, printer, node, way, make_plan, given))
    return 0


async def _evacuate(
    backend: Backend,
    printer: ProgressPrinter,
    node: str,
    way: EvacuationWay,
    make_plan: Callable[[], Awaitable[EvacuationPlan]],
    given: ChangeOptions,
) -> None:
    async with backend:
        journal = Journal.default()
        objection(backend.cluster, node)  # raises `Unknown` if there is no such node
        await finish_interrupted(backend, journal, printer, yes=given.yes, dry_run=given.dry_run)
        if _is_empty(backend.cluster, node):
            printer.print_json("done", {"node": node, "state": NodeState.STANDBY.value, "vms": []})
            printer.print_text(f"{node} is in standby and empty: nothing to do")
            return
        plan = await audited_evacuation(backend, await make_plan(), way)
        _show(plan, way, allow_reboot=given.allow_reboot, err=given.err)
        document = _document(plan, way, allow_reboot=given.allow_reboot)
        printer.print_json("plan", document)
        if given.dry_run:
            if reason := objection(backend.cluster, node):
                raise Refused(reason, where=node)
            return
        workflow = partial(_confirm_and_evacuate, backend, plan, way, journal, given)
        subject = Subject(
            {"node": node},
            partial(_state_fields, backend, plan),
            partial(_standing_words, backend, node),
        )
        await run_workflow(printer, subject, workflow, partial(_left_behind, backend, node))


async def _confirm_and_evacuate(
    backend: Backend,
    plan: EvacuationPlan,
    way: EvacuationWay,
    journal: Journal,
    given: ChangeOptions,
    report: ProgressCallback,
) -> None:
    """Ask for confirmation, evacuate the node, and check that it is empty.

    Raises `ActFailed` if a VM stays, even if the operator chose that: for scripts, exit code 0
    means that the node may be switched off.
    """
    node, stopped = plan.node, plan.interrupted(way)
    if stopped and given.yes and not given.allow_reboot and way is EvacuationWay.STANDBY:
        raise Refused(
            f"--yes does not cover the reboot of {', '.join(stopped)}",
            where=node,
            fix="add --allow-reboot, or leave out --standby; nothing was changed",
        )
    await given.consent(node, (), f"Evacuate {node} {way.value}?")
    confirmed = given.allow_reboot or (not given.yes and await _confirmed(node, way, stopped))
    evacuation = Evacuation(backend, plan, way, journal, allow_reboot=confirmed)
    await evacuation.run(report)
    if still := _still_there(backend, node):
        raise WorkflowFailed(
            f"{still} {'stay' if ', ' in still else 'stays'} on {node}, which is not in standby",
            where=node,
            fix="repair the replication first: see `vmferry doctor`"
            if plan.forbidding_standby(way)
            else "--allow-reboot also moves what is left, with a restart",
        )


def _left_behind(backend: Backend, node: str, last: Progress | None) -> str:
    if last is None:
        return "interrupted: nothing was changed"
    return (
        f"interrupted: running migrations continue, but no other VM leaves {node}; "
        f"{_standing_words(backend, node)}. vmferry cleans up the next time you open the board or "
        "run a command that changes this cluster"
    )


async def _plan(
    backend: Backend, node: str, *, protect: bool, at_once: int | None
) -> EvacuationPlan:
    """The plan with the doctor's findings, or with a warning if the doctor could not examine the
    cluster."""
    report, _ = await asyncio.gather(report_or_error(backend), backend.settled())
    if isinstance(report, VmferryError):
        plan = await plan_evacuation(backend, node, protect=protect)
        plan = replace(plan, warnings=(*plan.warnings, no_report_warning(report)))
    else:
        plan = await plan_evacuation(backend, node, report, protect=protect)
    return plan if at_once is None else replace(plan, at_once=at_once)


async def _confirmed(node: str, way: EvacuationWay, stopped: tuple[str, ...]) -> bool:
    """Ask separately whether guests may be stopped: a plain yes does not cover that."""
    if not stopped or not can_ask():
        return False
    them = "them" if len(stopped) > 1 else "it"
    leave = "" if way is EvacuationWay.STANDBY else f", or Enter to leave {them} there"
    names = ", ".join(stopped)
    given = await ask(f"{names} would be stopped. Type {node} to accept that{leave}: ") == node
    if not given and way is EvacuationWay.STANDBY:
        raise Refused("not confirmed", where=node, fix="nothing was changed")
    return given


def _show(plan: EvacuationPlan, way: EvacuationWay, *, allow_reboot: bool, err: bool) -> None:
    count = f"{len(plan.vms)} VM{'s' * (len(plan.vms) != 1)}"
    say(f"{plan.node}, {way.value}: {count}", Tone.STRONG, err=err)
    for leaving in plan.vms:
        say(f"  {_in_words(leaving, way)}", _TONE[leaving.fate(way)], err=err)
    stopped = plan.interrupted(way)
    if stopped and not allow_reboot and way is EvacuationWay.VM_BY_VM:
        stay = "they stay" if len(stopped) > 1 else "it stays"
        words = (
            f"unless you confirm the restart of {all_of(stopped)}, {stay}, and {plan.node} is not "
            "put into standby"
        )
        say(f"  {words}", Tone.WARNING, err=err)
    for action in plan.also:
        say(f"  also: {action}", err=err)
    for load in plan.loads(way):
        needed, free = bytes_text(load.needed_bytes), bytes_text(load.free_bytes)
        words = f"{load.node}: {needed} needed, {free} free"
        say(f"  {words}", Tone.WARNING if load.fits is not True else None, err=err)
    for warning in plan.all_warnings(way):
        say(f"  warning: {warning}", Tone.WARNING, err=err)
    if plan.eta_s is not None:
        say(f"  takes about {span_text(plan.eta_s)}", err=err)
    for command in plan.commands(way, allow_reboot=allow_reboot):
        say(f"  $ {command}", Tone.QUIET, err=err)


def _in_words(leaving: EvacuatedVM, way: EvacuationWay) -> str:
    target = leaving.goes_to(way)
    where = f" → {target}" if target else ""
    fate = leaving.fate(way)
    why = f": {leaving.why}" if leaving.why and fate is not Outcome.LIVE else ""
    return f"{leaving.vm} {fate.value}{where}{why}"


def _document(plan: EvacuationPlan, way: EvacuationWay, *, allow_reboot: bool) -> dict[str, object]:
    return {
        "node": plan.node,
        "way": way.value,
        "vms": [
            {
                "vm": leaving.vm,
                "fate": leaving.fate(way).value,
                "target": leaving.goes_to(way),
                "why": leaving.why,
            }
            for leaving in plan.vms
        ],
        "also": [action_document(action) for action in plan.also],
        "memory": [
            {"node": load.node, "needed_bytes": load.needed_bytes, "free_bytes": load.free_bytes}
            for load in plan.loads(way)
        ],
        "warnings": list(plan.all_warnings(way)),
        "eta_s": plan.eta_s,
        "commands": [
            command_document(command) for command in plan.commands(way, allow_reboot=allow_reboot)
        ],
    }


def _is_empty(cluster: Cluster, name: str) -> bool:
    node = cluster.node(name)
    standby = node is not None and node.state is NodeState.STANDBY
    return standby and not on_node(cluster, name)


def _still_there(backend: Backend, name: str) -> str:
    """The VMs that stay because their reboot was not confirmed; empty if the node is in standby."""
    node = backend.cluster.node(name)
    if node is None or node.standby:
        return ""
    return ", ".join(vm.id for vm in on_node(backend.cluster, name))


def _state_fields(backend: Backend, plan: EvacuationPlan) -> dict[str, object]:
    """The current state of the node and its VMs as JSON fields; `None` if not known."""
    cluster = backend.cluster
    known = cluster.node(plan.node) if cluster.stale_pacemaker() is None else None
    vms = [vm for vm in (cluster.vm(leaving.vm) for leaving in plan.vms) if vm is not None]
    return {
        "state": known.state.value if known else None,
        "vms": [{"vm": vm.id, "state": vm.state.value, "node": vm.node} for vm in vms],
    }


def _standing_words(backend: Backend, node: str) -> str:
    cluster = backend.cluster
    if cluster.stale_pacemaker() is not None:
        return f"the state of {node} is not known"
    still = ", ".join(vm.id for vm in on_node(cluster, node))
    return f"still on {node}: {still}" if still else f"nothing is left on {node}"
