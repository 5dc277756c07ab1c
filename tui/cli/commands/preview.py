"""`vmferry preview`: what Pacemaker would do."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence

import click

from backends.aio.race import cancel
from backends.analysis.moves.verdict import make_plan
from backends.audit.impact import audit_plan
from backends.backend import Backend
from backends.doctor.advice import adjust_plan
from backends.doctor.examine import examine
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.findings import Report
from backends.model.names import find_vm
from backends.model.plan import Command as Sent
from backends.model.plan import Plan, VerdictKind
from backends.model.replace import replace
from backends.model.text import span_text
from backends.operations.core.protection import protections, with_on_fail_block
from tui.cli.completion import names_of
from tui.cli.context import run, takes_hosts
from tui.cli.exits import ExitCode
from tui.cli.formats.cluster import plan_document
from tui.cli.options import Command
from tui.cli.output import Tone, emit, say
from tui.cli.session import Session

_TONE = {
    VerdictKind.LIVE: Tone.GOOD,
    VerdictKind.SIDE_EFFECTS: Tone.WARNING,
    VerdictKind.RETURNS: Tone.WARNING,
    VerdictKind.NO_ROOM: Tone.WARNING,
    VerdictKind.FAILS: Tone.BAD,
    VerdictKind.REBOOT: Tone.BAD,
    VerdictKind.REFUSED: Tone.BAD,
}


@click.command(
    cls=Command,
    short_help="Show what moving a VM would do.",
    examples={
        "vmferry preview web1 bravo": "Whether web1 would move to bravo without a reboot",
    },
)
@click.argument("vm", shell_complete=names_of("vms"))
@click.argument("node", shell_complete=names_of("nodes"))
@click.option("--json", "as_json", is_flag=True, help="One JSON document on stdout.")
@takes_hosts
def preview(session: Session, vm: str, node: str, as_json: bool) -> int:
    """Show what moving VM to NODE would do. Nothing is changed.

    The cluster's own scheduler predicts it, and the doctor checks whether the migration can work.
    """
    plan = run(_preview(session.connect(session.prepare()), vm, node))
    if as_json:
        emit(plan_document(plan))
    else:
        show_plan(plan)
    return plan_exit_code(plan)


def plan_exit_code(plan: Plan) -> ExitCode:
    """The exit code of a plan that is only shown."""
    return ExitCode.REFUSED if plan.verdict.kind is VerdictKind.REFUSED else ExitCode.DONE


async def _preview(backend: Backend, vm: str, node: str) -> Plan:
    async with backend:
        _, advised = await plan_with_advice(backend, find_vm(backend.cluster, vm).id, node)
        return advised


async def plan_with_advice(
    backend: Backend, vm: str, node: str, *, protect: bool = False, keep: bool = False
) -> tuple[Plan, Plan]:
    """The scheduler's plan, and the same plan with the doctor's findings; computed in parallel.

    `protect`: set `on-fail=block` first, where it is not set; `keep`: keep the constraint of the
    move. Raises what `Backend.plan` raises.
    """
    examination = asyncio.create_task(report_or_error(backend))
    try:
        plan = await backend.plan([vm], node, keep=keep)
        if plan.verdict.kind is VerdictKind.REFUSED:
            return plan, plan
        cluster = backend.cluster
        moving = [vm for vm in map(cluster.vm, plan.vms) if vm is not None]
        sent = protections(moving) if protect else ()
        if protect:
            plan, cluster = _protected(plan, cluster, sent)
        stopped, losses = await asyncio.gather(
            backend.stopped_by_failures(plan, sent), audit_plan(backend, plan)
        )
        plan = losses.added_to(replace(plan, warnings=(*plan.warnings, *stopped)))
        report = await examination
    finally:
        await cancel(examination)
    if isinstance(report, VmferryError):
        return plan, replace(plan, warnings=(*plan.warnings, no_report_warning(report)))
    return plan, adjust_plan(cluster, plan, report, time.time())


def _protected(plan: Plan, cluster: Cluster, sent: Sequence[Sent]) -> tuple[Plan, Cluster]:
    """The plan and the cluster with `on-fail=block` set first, so that no failure stops
    the guest."""
    cluster = with_on_fail_block(cluster, plan.vms)
    plan = make_plan(cluster, plan.verdict, keep=plan.keep)
    steps = (*(command.purpose for command in sent), *plan.steps)
    return replace(plan, steps=steps, commands=(*sent, *plan.commands)), cluster


async def report_or_error(backend: Backend) -> Report | VmferryError:
    """The doctor's report, or the error that prevented it. Callers can go on without a report."""
    try:
        return await examine(backend)
    except VmferryError as error:
        return error


def no_report_warning(error: VmferryError) -> str:
    """A warning that the doctor could not examine the cluster, with the reason."""
    return f"the doctor could not examine the cluster: {error}"


def show_plan(plan: Plan, *, err: bool = False) -> None:
    """Print the plan with the exact commands."""
    kind = plan.verdict.kind
    say(f"{', '.join(plan.vms)} → {plan.node}: {plan.verdict.title}", _TONE[kind], err=err)
    for reason in plan.verdict.reasons:
        say(f"  because: {reason}" if kind is VerdictKind.REFUSED else f"  {reason}", err=err)
    for number, step in enumerate(plan.steps, start=1):
        say(f"  {number}. {step}", err=err)
    for improvement in plan.improvements:
        say(f"  {improvement}", Tone.GOOD, err=err)
    for warning in plan.warnings:
        say(f"  warning: {warning}", Tone.WARNING, err=err)
    if plan.reboots:
        say(f"  REBOOTS: {', '.join(plan.verdict.reboots)}", Tone.BAD, err=err)
    if plan.commands and plan.deadline_s is not None:
        say(f"  timeout of the migration: {span_text(plan.deadline_s)}", err=err)
    for command in plan.commands:
        where = f" (on {command.node})" if command.node else ""
        say(f"  $ {command}{where}", Tone.QUIET, err=err)
