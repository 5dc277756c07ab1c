"""`vmferry rolling-reboot`: reboot the nodes one after the other, while their VMs keep running."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from functools import partial

import click
from msgspec import Struct

from backends.backend import Backend
from backends.journal.store import Journal, JournalEntry
from backends.model.errors import Refused, WorkflowFailed
from backends.model.reboot import Pause
from backends.model.replace import replace
from backends.operations.core.steps import Progress, ProgressCallback
from backends.operations.reboot.outdated import outdated as outdated_nodes
from backends.operations.reboot.plan import plan_rolling_reboot
from backends.operations.reboot.progress import GIVE_UP, GO_ON, standing, unfinished_reboot
from backends.operations.reboot.remaining import commands_to_end, plan_rest
from backends.operations.reboot.rules import RollingRebootPlan
from backends.operations.reboot.run import continue_rolling_reboot, end_rolling_reboot
from backends.operations.reboot.run import rolling_reboot as reboot_all
from tui.cli.completion import names_of
from tui.cli.context import run, takes_session
from tui.cli.formats.reboot import plan_document, show_commands, show_plan, show_rest
from tui.cli.options import DRY_RUN, Command
from tui.cli.output import Tone, say
from tui.cli.runner.consent import ask, can_ask
from tui.cli.runner.options import ChangeOptions
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.runner.resume import finish_interrupted
from tui.cli.runner.run import run_workflow
from tui.cli.runner.subject import Subject
from tui.cli.session import Session

_PAUSES = {
    "before": (Pause.BEFORE,),
    "after": (Pause.AFTER,),
    "each": (Pause.BEFORE, Pause.AFTER),
}
_SUBJECT = "rolling reboot"


class _RebootOptions(Struct, frozen=True):
    nodes: tuple[str, ...]
    outdated: bool
    command: tuple[str, ...]
    pauses: tuple[Pause, ...]
    restarted: tuple[str, ...]
    shut_down: tuple[str, ...]
    protect: bool


@click.command(
    "rolling-reboot",
    cls=Command,
    short_help="Reboot the nodes one by one while their VMs keep running.",
    examples={
        "vmferry rolling-reboot --dry-run": "Show the order, and which VM goes where",
        "vmferry rolling-reboot bravo charlie": "Reboot two nodes, the DC last",
        "vmferry rolling-reboot --outdated": "Reboot the nodes that have a new kernel or QEMU",
        "vmferry rolling-reboot --restart db1 --yes": "Accept that db1 cannot migrate live",
        "vmferry rolling-reboot --no-reboot": "Empty each node in turn, and wait for manual work",
        "vmferry rolling-reboot --continue": "Continue after a pause or a failure",
    },
)
@click.argument("nodes", metavar="[NODE]...", nargs=-1, shell_complete=names_of("nodes"))
@click.option(
    "--outdated",
    is_flag=True,
    help="Only nodes where the installed kernel or QEMU is newer than the running one.",
)
@click.option(
    "--reboot",
    "command",
    default="reboot",
    show_default=True,
    metavar="COMMAND",
    help="Runs on each node, as root, to reboot it.",
)
@click.option("--no-reboot", is_flag=True, help="Do not reboot: pause for manual work.")
@click.option(
    "--pause",
    type=click.Choice(list(_PAUSES)),
    help="Pause before each reboot (once the node is empty), after it, or both.",
)
@click.option(
    "--restart",
    "restarted",
    multiple=True,
    metavar="VM",
    shell_complete=names_of("vms"),
    help="If VM cannot migrate live: restart it elsewhere, and again when it returns. Repeatable.",
)
@click.option(
    "--shut-down",
    multiple=True,
    metavar="VM",
    shell_complete=names_of("vms"),
    help="If VM cannot migrate live: shut it down until its node is back. Repeatable.",
)
@click.option(
    "--protect",
    is_flag=True,
    help="Set on-fail=block until the rolling reboot ends: if a migration fails, its guest keeps "
    "running.",
)
@click.option(
    "--allow-reboot", is_flag=True, help="The same as --restart for each VM that needs it."
)
@click.option("--continue", "go_on", is_flag=True, help="Continue after a pause or a failure.")
@click.option("--end", is_flag=True, help="Give up after a failure; the nodes stay as they are.")
@click.option("--yes", is_flag=True, help="Do not ask.")
@DRY_RUN
@click.option("--json", "as_json", is_flag=True, help="One JSON object per line on stdout.")
@takes_session
def rolling_reboot(
    session: Session,
    nodes: tuple[str, ...],
    outdated: bool,
    command: str,
    no_reboot: bool,
    pause: str | None,
    restarted: tuple[str, ...],
    shut_down: tuple[str, ...],
    protect: bool,
    allow_reboot: bool,
    go_on: bool,
    end: bool,
    yes: bool,
    dry_run: bool,
    as_json: bool,
) -> int:
    """Reboot the NODEs given, or all nodes, one after the other, the DC last.

    Each node is evacuated, put into standby and rebooted. A new boot id proves that it was
    rebooted; then its VMs return. Fencing and high availability stay on. A node with a VM that
    cannot migrate live is left out, unless --restart or --shut-down names that VM.

    Before each node, audit and doctor run again. If anything goes wrong, the rolling reboot stops
    there and leaves everything as it is. --continue resumes it, even after a lost connection.
    """
    others = (nodes, outdated, pause, no_reboot, restarted, shut_down, protect)
    if (go_on or end) and any(others):
        raise click.UsageError("--continue and --end take no NODE, and none of the other options")
    words = () if no_reboot else _words(command)
    given = ChangeOptions(yes, allow_reboot, dry_run, as_json)
    backend, printer = given.connect(session, "rolling-reboot")
    if go_on or end:
        run(_resume(backend, printer, given, end=end))
        return 0
    pauses = _PAUSES.get(pause or "", ())
    requested = _RebootOptions(nodes, outdated, words, pauses, restarted, shut_down, protect)
    run(_begin(backend, printer, requested, given))
    return 0


def _words(command: str) -> tuple[str, ...]:
    try:
        words = tuple(shlex.split(command))
    except ValueError as error:
        raise click.UsageError(f"--reboot: {error}") from None
    if not words:
        raise click.UsageError("--reboot needs a command; to reboot nothing, use --no-reboot")
    return words


async def _begin(
    backend: Backend, printer: ProgressPrinter, requested: _RebootOptions, given: ChangeOptions
) -> None:
    async with backend:
        journal = Journal.default()
        if unfinished_reboot(journal, backend.cluster) is not None:
            raise Refused(
                "an earlier rolling reboot has not ended",
                fix=f"`{GO_ON}` resumes it, `{GIVE_UP}` abandons it",
            )
        await finish_interrupted(backend, journal, printer, yes=given.yes, dry_run=given.dry_run)
        if requested.outdated:
            found = await outdated_nodes(backend, requested.nodes)
            for node, why in found.items():
                say(f"{node}: {why}", err=given.err)
            if not found:
                say("no node needs a reboot", err=given.err)
                printer.print_json("done", _subject(backend, journal).state())
                return
            requested = replace(requested, nodes=tuple(found))
        plan = await _plan(backend, requested)
        if plan.undecided and given.allow_reboot:
            others = (vm for vms in plan.undecided.values() for vm in vms)
            plan = await _plan(
                backend, replace(requested, restarted=(*requested.restarted, *others))
            )
        elif plan.undecided and not given.yes and not given.dry_run and can_ask():
            plan = await _plan(backend, await _decided(requested, plan.undecided))
        show_plan(plan, err=given.err)
        printer.print_json("plan", plan_document(plan))
        if not plan.turns:
            raise Refused("no node can be rebooted", fix="see above for the reasons")
        if given.dry_run:
            return
        workflow = partial(_confirm_and_reboot, backend, plan, journal, given)
        await run_workflow(printer, _subject(backend, journal), workflow, _interrupted)


async def _plan(backend: Backend, requested: _RebootOptions) -> RollingRebootPlan:
    return await plan_rolling_reboot(
        backend,
        requested.nodes,
        command=requested.command,
        pauses=requested.pauses,
        restarted=requested.restarted,
        shut_down=requested.shut_down,
        protect=requested.protect,
    )


async def _decided(
    requested: _RebootOptions, undecided: Mapping[str, Sequence[str]]
) -> _RebootOptions:
    """Ask what becomes of each VM that cannot migrate live."""
    for node, vms in undecided.items():
        for vm in vms:
            given = await ask(
                f"{vm} cannot migrate live. r: restart it elsewhere, and again when it returns; "
                f"s: shut it down until {node} is back; Enter: leave {node} out: "
            )
            if given.lower() == "r":
                requested = replace(requested, restarted=(*requested.restarted, vm))
            elif given.lower() == "s":
                requested = replace(requested, shut_down=(*requested.shut_down, vm))
    return requested


async def _confirm_and_reboot(
    backend: Backend,
    plan: RollingRebootPlan,
    journal: Journal,
    given: ChangeOptions,
    report: ProgressCallback,
) -> None:
    """Raises `WorkflowFailed` at the end if a node was left out: for scripts, exit code 0 means
    that all of them were rebooted."""
    names = ", ".join(plan.reboot.nodes)
    # The options have named each VM that is stopped.
    await replace(given, allow_reboot=True).consent(_SUBJECT, plan.stopped, f"Reboot {names}?")
    await reboot_all(backend, plan, journal, report)
    _require_all(backend, plan, journal)


def _require_all(backend: Backend, plan: RollingRebootPlan, journal: Journal) -> None:
    """Raises `WorkflowFailed` if it has ended and a node was left out."""
    if plan.left_out and unfinished_reboot(journal, backend.cluster) is None:
        raise WorkflowFailed(f"not rebooted, as planned: {', '.join(plan.left_out)}")


async def _resume(
    backend: Backend, printer: ProgressPrinter, given: ChangeOptions, *, end: bool
) -> None:
    async with backend:
        journal = Journal.default()
        found = unfinished_reboot(journal, backend.cluster)
        if found is None:
            raise Refused("you have no unfinished rolling reboot on this cluster")
        entry = journal.lock(found[0])
        if entry is None:
            raise Refused("another vmferry is carrying it out")
        try:
            await finish_interrupted(
                backend, journal, printer, yes=given.yes, dry_run=given.dry_run
            )
            say(f"{_SUBJECT}: {standing(backend.cluster, entry)}", Tone.STRONG, err=given.err)
            if end:
                show_commands(await commands_to_end(backend, entry), err=given.err)
                workflow = partial(_confirm_and_end, backend, entry, given)
            else:
                plan = await plan_rest(backend, journal, entry)
                show_rest(plan, err=given.err)
                printer.print_json("plan", plan_document(plan))
                workflow = partial(_confirm_and_continue, backend, plan, entry, journal, given)
            if given.dry_run:
                return
            await run_workflow(printer, _subject(backend, journal), workflow, _interrupted)
        finally:
            entry.release()


async def _confirm_and_end(
    backend: Backend, entry: JournalEntry, given: ChangeOptions, report: ProgressCallback
) -> None:
    await given.consent(_SUBJECT, (), "Abandon it, and leave the nodes as they are?")
    await end_rolling_reboot(backend, entry, report)


async def _confirm_and_continue(
    backend: Backend,
    plan: RollingRebootPlan,
    entry: JournalEntry,
    journal: Journal,
    given: ChangeOptions,
    report: ProgressCallback,
) -> None:
    """With --yes, problems that are new since the plan are not accepted: they end it again."""
    await given.consent(_SUBJECT, (), "Continue?")
    accepted = () if given.yes else tuple(each.key for each in plan.problems)
    await continue_rolling_reboot(backend, entry, journal, report, accepted=accepted)
    _require_all(backend, plan, journal)


def _interrupted(last: Progress | None) -> str:
    if last is None:
        return "interrupted: nothing was changed"
    return (
        "interrupted: everything stays as it is, and running migrations continue. "
        f"`{GO_ON}` resumes the rolling reboot"
    )


def _subject(backend: Backend, journal: Journal) -> Subject:
    """`due`: whether the node is still to be rebooted, or is not back in service."""

    def state() -> dict[str, object]:
        cluster = backend.cluster
        known = cluster.nodes if cluster.stale_pacemaker() is None else ()
        return {
            "finished": unfinished_reboot(journal, cluster) is None,
            "nodes": [
                {"node": n.name, "state": n.state.value, "due": n.rolling_reboot is not None}
                for n in known
            ],
        }

    def words() -> str:
        due = [node.name for node in backend.cluster.nodes if node.rolling_reboot is not None]
        return f"still to be rebooted: {', '.join(due)}" if due else "no node is marked any more"

    return Subject({}, state, words)
