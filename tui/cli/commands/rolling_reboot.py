"""`vmferry rolling-reboot`: reboot the nodes one after the other, while their VMs keep running."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

import click
from msgspec import Struct

from backends.backend import Backend
from backends.guest import identify_vms
from backends.journal.store import Journal
from backends.model.errors import Refused, WorkflowFailed
from backends.model.lists import VMList
from backends.model.reboot import Pause
from backends.model.replace import replace
from backends.model.text import all_of, some_of
from backends.operations.planning.proposal import Context, Level, Remark
from backends.operations.workflows.reboot.examination import Examination, find_problems
from backends.operations.workflows.reboot.journal import (
    GIVE_UP,
    GO_ON,
    describe_interruption,
    describe_stays,
    find_left_off,
    find_stays,
    find_unfinished_reboot,
    read_notes_of,
)
from backends.operations.workflows.reboot.outdated import find_outdated_nodes as outdated_nodes
from backends.operations.workflows.reboot.plan import RollingRebootPlan, sort_by_load
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import (
    RebootProposal,
    lock_reboot,
    propose_end,
    propose_reboot,
    propose_rest,
)
from tui.cli.completion import lists_of_vms, names_of
from tui.cli.context import takes_session
from tui.cli.documents.progress import RebootEnd
from tui.cli.formats.proposal import round_eta
from tui.cli.formats.reboot import plan_document, stays_document
from tui.cli.options import DRY_RUN, SEVERAL, Command
from tui.cli.output import say
from tui.cli.runner.consent import ask, can_ask
from tui.cli.runner.lists import read_list
from tui.cli.runner.options import (
    ALLOW_OVERFILL,
    ALLOW_STATE_LOSS,
    ALLOW_UNCHECKED,
    VERBOSE,
    ChangeOptions,
)
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import Subject
from tui.cli.session import Session

_TYPED = click.core.ParameterSource.COMMANDLINE
_PAUSES = {
    "before": (Pause.BEFORE,),
    "after": (Pause.AFTER,),
    "each": (Pause.BEFORE, Pause.AFTER),
}


class _RebootOptions(Struct, frozen=True):
    nodes: tuple[str, ...]
    outdated: bool
    command: tuple[str, ...]
    pauses: tuple[Pause, ...]
    restarted: tuple[str, ...]
    shut_down: tuple[str, ...]
    protect: bool
    failback: bool
    update: str | None
    """`None`: that of the configuration."""


@click.command(
    "rolling-reboot",
    cls=Command,
    examples={
        "vmferry rolling-reboot --dry-run": "Show the order, and which VM goes where",
        "vmferry rolling-reboot bravo charlie": "Reboot two nodes, the DC last",
        "vmferry rolling-reboot --update 'dnf -y upgrade'": "Update each node once it is empty",
        "vmferry rolling-reboot --outdated": "Reboot the nodes that have a new kernel or QEMU",
        "vmferry rolling-reboot --restart db1 --yes": "Reboot db1 if it cannot migrate live",
        "vmferry rolling-reboot --no-reboot": "Evacuate each node, and pause for manual work",
        "vmferry rolling-reboot --continue": "Continue after a pause or a failure",
    },
)
@click.argument("nodes", metavar="[NODE]...", nargs=-1, shell_complete=names_of("nodes"))
@click.option(
    "--outdated",
    is_flag=True,
    help="Reboot only the nodes where the installed kernel or QEMU is newer than the running one.",
)
@click.option(
    "--update",
    metavar="COMMAND",
    help="Run COMMAND on each evacuated node, in sh, as root and without input. If it fails, the "
    "node is not rebooted. The default is `update` in the configuration file.",
)
@click.option("--no-update", is_flag=True, help="Do not run the configured update command.")
@click.option(
    "--reboot",
    "command",
    default="reboot",
    show_default=True,
    metavar="COMMAND",
    help="The command that reboots a node. It runs as root.",
)
@click.option("--no-reboot", is_flag=True, help="Pause for manual work instead of rebooting.")
@click.option("--no-failback", is_flag=True, help="Do not move the VMs back, which copies less.")
@click.option(
    "--pause",
    type=click.Choice(list(_PAUSES)),
    help="Pause before each reboot (once the node is empty), after it, or both.",
)
@click.option(
    "--restart",
    "restarted",
    multiple=True,
    metavar=SEVERAL,
    shell_complete=lists_of_vms(),
    help="If VM cannot migrate live, reboot it on another node, and again to move it back. "
    "If no other node can run it, it stays off until its node is back.",
)
@click.option(
    "--shut-down",
    multiple=True,
    metavar=SEVERAL,
    shell_complete=lists_of_vms(),
    help="If VM cannot migrate live, shut it down until its node is back.",
)
@click.option(
    "--protect",
    is_flag=True,
    help="Set on-fail=block for each migration, even if the configuration file disables "
    "this. vmferry removes on-fail=block afterwards.",
)
@click.option("--allow-reboot", is_flag=True, help="Apply --restart to every VM that needs it.")
@click.option("--continue", "go_on", is_flag=True, help="Continue after a pause or a failure.")
@click.option(
    "--skip-update", is_flag=True, help="With --continue: do not retry the update that failed."
)
@click.option(
    "--end", is_flag=True, help="Give up after a failure, and leave the nodes as they are."
)
@click.option("--start", is_flag=True, help="With --end: start the VMs that were shut down.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@ALLOW_OVERFILL
@ALLOW_STATE_LOSS
@ALLOW_UNCHECKED
@VERBOSE
@DRY_RUN
@click.option("--json", "as_json", is_flag=True, help="Print JSON, one object per line.")
@takes_session
def rolling_reboot(
    session: Session,
    nodes: tuple[str, ...],
    outdated: bool,
    update: str | None,
    no_update: bool,
    skip_update: bool,
    command: str,
    no_reboot: bool,
    no_failback: bool,
    pause: str | None,
    restarted: tuple[str, ...],
    shut_down: tuple[str, ...],
    protect: bool,
    allow_reboot: bool,
    allow_overfill: bool,
    allow_state_loss: bool,
    allow_unchecked: bool,
    verbose: bool,
    go_on: bool,
    end: bool,
    start: bool,
    yes: bool,
    dry_run: bool,
    as_json: bool,
) -> int:
    """Reboot the given NODEs, or all nodes, one at a time. By default, the DC is rebooted last.

    Each node is evacuated, put into standby and rebooted. Once a new boot ID proves that the node
    has rebooted, its VMs move back. Fencing and high availability stay enabled. If a node has a VM
    that cannot migrate live, the node is skipped, unless you name that VM with --restart or
    --shut-down.

    With --update, each node is updated after it has been evacuated. The update keeps running if
    vmferry exits, and --continue reattaches to it.

    The checks of `vmferry audit` and `vmferry doctor` run again before each node. If anything goes
    wrong, the rolling reboot stops there and leaves everything as it is. Use --continue to resume
    it, even after a lost connection.

    If vmferry is running on one of the nodes, that node is rebooted last, after the DC. This ends
    vmferry, so run --continue on that node once it is back.
    """
    others = (nodes, outdated, pause, no_reboot, restarted, shut_down, protect, no_update)
    if (go_on or end) and (any(others) or no_failback):
        raise click.UsageError(
            "--continue and --end cannot be combined with a NODE, --outdated, --pause, "
            "--no-reboot, --no-failback, --restart, --shut-down, --protect or --no-update"
        )
    if start and not end:
        raise click.UsageError("--start needs --end")
    if skip_update and (end or not go_on):
        raise click.UsageError("--skip-update needs --continue")
    if update is not None and (no_update or end):
        raise click.UsageError("--update cannot be combined with --no-update or --end")
    if update is not None and not update.strip():
        raise click.UsageError("--update needs a command; to skip the update, use --no-update")
    words = () if no_reboot else _words(command)
    given = ChangeOptions(
        yes,
        allow_reboot,
        dry_run,
        as_json,
        allow_unchecked,
        verbose,
        allow_state_loss,
        allow_overfill,
    )
    if end:
        return invoke(session, given, "rolling-reboot", partial(_end, start=start))
    if go_on:
        is_typed = click.get_current_context().get_parameter_source("command") is _TYPED
        rest = partial(_continue, words if is_typed else (), update=update, skip_update=skip_update)
        return invoke(session, given, "rolling-reboot", rest)
    pauses = _PAUSES.get(pause or "", ())
    update = "" if no_update else update
    requested = _RebootOptions(
        nodes, outdated, words, pauses, restarted, shut_down, protect, not no_failback, update
    )
    return invoke(session, given, "rolling-reboot", partial(_begin, requested))


def _words(command: str) -> tuple[str, ...]:
    try:
        words = tuple(shlex.split(command))
    except ValueError as error:
        raise click.UsageError(f"--reboot: {error}") from None
    if not words:
        raise click.UsageError("--reboot needs a command; to skip the reboot, use --no-reboot")
    return words


async def _begin(requested: _RebootOptions, cli: Invocation) -> None:
    backend, journal, given = cli.backend, cli.context.journal, cli.given
    if find_unfinished_reboot(journal, backend.cluster) is not None:
        raise Refused(
            "an earlier rolling reboot is unfinished",
            fix=f"`{GO_ON}` resumes it, `{GIVE_UP}` abandons it",
        )
    restarted, shut_down = read_list(cli, requested.restarted), read_list(cli, requested.shut_down)
    requested = replace(
        requested,
        restarted=await identify_vms(backend, restarted.named),
        shut_down=await identify_vms(backend, shut_down.named),
    )
    await cli.prepare()
    if requested.update is None:
        requested = replace(requested, update=cli.target.update)
    if requested.outdated:
        reasons = await outdated_nodes(backend, requested.nodes)
        for node, why in reasons.items():
            say(f"{node}: {why}", err=given.err)
        if not reasons:
            cli.report_needless(_subject(backend, journal), "no node needs a reboot")
            return
        keeps_order = requested.failback or requested.nodes
        nodes = reasons if keeps_order else sort_by_load(await backend.settled(), reasons)
        requested = replace(requested, nodes=tuple(nodes))
    say("checking the nodes, and planning the moves", err=True)
    examination = await find_problems(backend)
    make = partial(_plan, cli.context, examination)
    plan = await make(requested)
    if plan.undecided and (restarted.tagged or shut_down.tagged):
        requested = _decide_by_tags(requested, plan.undecided, restarted, shut_down)
        plan = await make(requested)
    if plan.undecided and given.allow_reboot:
        others = (vm for vms in plan.undecided.values() for vm in vms)
        plan = await make(replace(requested, restarted=(*requested.restarted, *others)))
    elif plan.undecided and not given.yes and not given.dry_run and can_ask():
        plan = await make(await _decided(requested, plan))
    proposal = await propose_reboot(replace(cli.context, report=examination.report), plan)
    proposal = proposal.with_effects(*_list_choices(plan))
    await _offer(cli, proposal)


def _list_choices(plan: RollingRebootPlan) -> Iterator[Remark]:
    """Name the options that decide on the VMs that cannot migrate live."""
    undecided = (vm for vms in plan.undecided.values() for vm in vms)
    if movable := [vm for vm in undecided if vm not in plan.stranded]:
        vm = "VM" if movable[1:] else shlex.quote(movable[0])
        each = f" for each of {', '.join(movable)}" if movable[1:] else ""
        yield Remark(f"choose --restart {vm} or --shut-down {vm}{each}", Level.CAUTION)
    if plan.stranded:
        option = shlex.join(("--shut-down", ",".join(plan.stranded)))
        stops = f"{option} stops {all_of(plan.stranded)} for the reboot"
        yield Remark(f"{stops}, since no other node can take over", Level.CAUTION)


async def _plan(
    context: Context, examination: Examination, requested: _RebootOptions
) -> RollingRebootPlan:
    return await plan_rolling_reboot(
        context.backend,
        requested.nodes,
        command=requested.command,
        update=requested.update or "",
        pauses=requested.pauses,
        restarted=requested.restarted,
        shut_down=requested.shut_down,
        protect=requested.protect,
        failback=requested.failback,
        policy=context.policy,
        found=examination,
    )


def _decide_by_tags(
    requested: _RebootOptions,
    undecided: Mapping[str, Sequence[str]],
    restarted: VMList,
    shut_down: VMList,
) -> _RebootOptions:
    """Add the tagged VMs that cannot migrate live. The plan shows the others as live, so a tag
    gives no consent to stop them later."""
    for vms in undecided.values():
        for vm in vms:
            if vm in shut_down.members:
                requested = replace(requested, shut_down=(*requested.shut_down, vm))
            elif vm in restarted.members:
                requested = replace(requested, restarted=(*requested.restarted, vm))
    return requested


async def _decided(requested: _RebootOptions, plan: RollingRebootPlan) -> _RebootOptions:
    """Ask what becomes of each VM that cannot migrate live."""
    for node, vms in plan.undecided.items():
        for vm in vms:
            can_restart = vm not in plan.stranded
            question = f"No other node can run {vm}."
            if can_restart:
                question = (
                    f"{vm} cannot migrate live. r: reboot it elsewhere, and again when it returns;"
                )
            given = await ask(
                f"{question} s: shut it down until {node} is back; Enter: skip {node}: "
            )
            if given.lower() == "r" and can_restart:
                requested = replace(requested, restarted=(*requested.restarted, vm))
            elif given.lower() == "s":
                requested = replace(requested, shut_down=(*requested.shut_down, vm))
    return requested


def _report_if_over(cli: Invocation) -> bool:
    """Say so if nobody has a rolling reboot under way, and return whether that is the case."""
    cluster, journal = cli.backend.cluster, cli.context.journal
    if find_unfinished_reboot(journal, cluster) or any(
        node.rolling_reboot for node in cluster.nodes
    ):
        return False
    cli.report_needless(_subject(cli.backend, journal), "there is no unfinished rolling reboot")
    return True


async def _continue(
    command: tuple[str, ...], cli: Invocation, *, update: str | None, skip_update: bool
) -> None:
    """With --yes, problems that are new since the plan are not accepted: they end it again.

    With nothing left to continue, it is refused: a script's loop over the pauses ends by that.
    `command`: that of --reboot, which such a loop may repeat.
    """
    with lock_reboot(cli.context):
        await cli.prepare()
    proposal = await propose_rest(
        cli.context, accept_problems=not cli.given.yes, update=update, skip_update=skip_update
    )
    if command and command != proposal.plan.reboot.command:
        raise Refused(
            "--continue cannot change how the nodes are rebooted",
            fix=f"leave out --reboot, or run `{GIVE_UP}`, end the standby that it leaves with "
            "`vmferry unstandby NODE`, and begin again",
        )
    await _offer(cli, proposal)


async def _end(cli: Invocation, *, start: bool) -> None:
    if _report_if_over(cli):
        return
    with lock_reboot(cli.context):
        await cli.prepare()
    proposal = await propose_end(cli.context, start=start)
    if not start and (off := find_left_off(cli.context.journal, cli.backend.cluster)):
        hint = Remark(f"add --start to start {some_of(off)} again", Level.CAUTION)
        proposal = proposal.with_effects(hint)
    await _offer(cli, proposal)


async def _offer(cli: Invocation, proposal: RebootProposal) -> None:
    backend, journal, plan = cli.backend, cli.context.journal, proposal.plan

    def require_all() -> None:
        """For scripts, exit code 0 means that all nodes were rebooted, and that no fault keeps a VM
        away."""
        if find_unfinished_reboot(journal, backend.cluster) is not None:
            return
        notes = read_notes_of(journal, backend.cluster, plan.reboot.mark)
        stays = find_stays(backend.cluster, notes)
        clauses = []
        if plan.left_out:
            clauses.append(f"not rebooted, as planned: {', '.join(plan.left_out)}")
        elif any(each.is_fault for each in stays.values()):
            clauses.append("the rolling reboot has ended")
        else:
            return
        fix = None
        if stays:
            clauses.append(f"{all_of(describe_stays(stays))} did not return")
            homes = sorted({each.home for each in stays.values()})
            commands = all_of([f"`{shlex.join(('vmferry', 'failback', n))}`" for n in homes])
            fix = f"once that is possible, run {commands}"
        raise WorkflowFailed("; ".join(clauses), fix=fix)

    document = plan_document(plan, round_eta(proposal))
    subject = _subject(backend, journal, plan.reboot.mark)

    def standing() -> str:
        words = describe_interruption(journal, backend.cluster) or subject.words()
        return f"an update that is running continues; {words}" if plan.reboot.update else words

    await cli.offer(proposal, document, subject, standing=standing, require_complete=require_all)


def _subject(backend: Backend, journal: Journal, mark: str | None = None) -> Subject:
    """`mark`: that of the rolling reboot, if there is one."""

    def state() -> RebootEnd:
        cluster = backend.cluster
        known = cluster.nodes if cluster.stale_pacemaker() is None else ()
        notes = read_notes_of(journal, cluster, mark) if mark else ()
        return {
            "finished": find_unfinished_reboot(journal, cluster) is None,
            "nodes": [
                {"node": n.name, "state": n.state, "due": n.rolling_reboot is not None}
                for n in known
            ],
            "not_back": stays_document(find_stays(cluster, notes)),
        }

    def words() -> str:
        due = [node.name for node in backend.cluster.nodes if node.rolling_reboot is not None]
        return (
            f"still to be rebooted: {', '.join(due)}" if due else "no node is waiting for a reboot"
        )

    return Subject(None, state, words)
