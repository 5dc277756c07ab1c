"""Makes one VM fit to migrate in a single write, or takes that back. Neither stops a guest.

After the write, it brings the VM's config file up to date with the running guest.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.health.leftovers import require_readable
from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.op_history import calls
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.format import End
from backends.journal.intents import FitIntent
from backends.model.change import AlreadySo
from backends.model.cluster import VM, Cluster, VMState
from backends.model.commands import constraint_commands, edit_marks
from backends.model.errors import CommandFailed, NotPermitted, Refused, VmferryError, WorkflowFailed
from backends.model.findings import Code, Report
from backends.model.plan import Action, ActionKind, Command
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import (
    Briefing,
    Context,
    Level,
    Proposal,
    Remark,
    Work,
    describe_actions,
)
from backends.operations.planning.series import Series, draft_series
from backends.operations.planning.spec import OperationSpec, PastAction
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import require_vm
from backends.operations.workflows.fixes.definition import DefinitionUpdate, plan_update
from backends.pacemaker.cib.edits import edited
from backends.pacemaker.cib.reversal import (
    are_same,
    differ_in_parameters,
    list_reversals,
    list_settings,
)

_MOST_TARGETS = 3
"""How the reason begins for which a plan for several VMs skips one that is set up already."""


class Fit(Struct, frozen=True):
    """The plan to set one VM up for live migration, and to update its definitions."""

    intent: FitIntent
    obstacle: str | None = None
    """Why the VM cannot migrate live even afterwards."""
    remaining: tuple[Remark, ...] = ()
    """What the operator has to fix by hand."""
    update: DefinitionUpdate = DefinitionUpdate()

    @property
    def has_obstacle(self) -> bool:
        """Return whether the VM cannot migrate live even after this fix, or its definition cannot
        be updated."""
        return bool(self.obstacle or self.update.obstacle)

    @property
    def is_needless(self) -> bool:
        """Return whether the VM is in order, so that there is nothing to change."""
        return not (self.intent.edits or self.update.commands or self.has_obstacle)


async def propose_fit(context: Context, name: str, *, as_running: bool = False) -> Proposal[Fit]:
    """Propose the settings that let a VM migrate live. The proposal is refused if nothing is
    missing. Raises `Unknown` and `Refused`."""
    return await complete(await _draft_fit(context, name, as_running=as_running))


async def propose_fits(context: Context, vms: Sequence[str], *, as_running: bool = False) -> Series:
    """Propose the settings that let several VMs migrate live, for one VM after the other."""
    draft_one = partial(_draft_part, as_running=as_running)
    return await complete(await draft_series(context, vms, draft_one, "Fix {0}", "fixing {0}"))


async def _draft_part(context: Context, name: str, *, as_running: bool) -> Proposal[Fit]:
    """Draft the fix of one VM among several. If the VM is skipped, its refusal gets the whole
    explanation, since the plan shows nothing else of it."""
    draft = await _draft_fit(context, name, as_running=as_running)
    plan = draft.plan
    if plan.is_needless:
        rest = f"; `vmferry fix {name}` lists what else to do" if plan.remaining else ""
        why = AlreadySo.about(name, f"needs no changes to its settings{rest}")
        return replace(draft, refusal=why)
    if draft.refusal and plan.obstacle:
        return replace(draft, refusal=f"{draft.refusal}; {plan.obstacle}")
    return draft


async def _draft_fit(context: Context, name: str, *, as_running: bool = False) -> Proposal[Fit]:
    """Examine a VM, and draft the changes of its settings and definitions that it needs."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.operations.workflows.fixes.shortcomings import plan_fitting

    backend = context.backend
    vm, cib = _require_at_rest(backend.cluster, name), await backend.configuration()
    fitting = await plan_fitting(backend, cib, vm)
    edits = edit_marks.together("fit", (*fitting.settings, *fitting.constraints))
    targets = fitting.context.targets(name)
    obstacle = fitting.obstacle or await _ask_scheduler(backend, vm, edits, targets)
    path = fitting.context.configuration.resources[name].config or ""
    update = await _plan_update(backend, vm, path, fitting.report, as_running=as_running)
    remaining = (*map(Remark, update.kept), *fitting.remaining)
    intent = await run_in_thread(_make_intent, cib, vm, edits)
    intent = replace(intent, definition=path if update.commands else None)
    title = f"Set up {name} for live migration"
    if update.commands and not edits:
        title = f"Update the definition of {name}"
    draft = await _draft_from_plan(
        context, Fit(intent, obstacle, remaining, update), title, "Apply"
    )
    unseen = () if vm.node else (f"the disks and devices of {name}, which is not running",)
    return replace(
        draft,
        briefing=replace(
            draft.briefing,
            warnings=(*fitting.warnings, *update.warnings),
            not_checked=(*fitting.not_checked, *unseen),
        ),
    )


async def _plan_update(
    backend: Backend, vm: VM, path: str, report: Report, *, as_running: bool
) -> DefinitionUpdate:
    """Plan to update the VM's stored definitions if they differ from its running guest, or with
    `as_running`. If that is impossible, return an empty update with the reason."""
    drift = [each.seen for each in report.affecting(vm.id) if each.code is Code.DRIFT]
    if not drift and not as_running:
        return DefinitionUpdate()

    def give_up(why: str) -> DefinitionUpdate:
        """Return an empty update, with this reason as its obstacle."""
        seen = drift[0] if drift else f"{path} may be outdated"
        return DefinitionUpdate(obstacle=f"{seen}; vmferry cannot update it: {why}")

    try:
        update = await plan_update(backend, vm, path, as_running=as_running)
    except Refused as error:
        return give_up(error.what)
    if any(each.node in report.restricted_nodes for each in update.commands):
        return give_up("that needs root or sudo on the nodes")
    if drift and not (update.commands or update.kept or update.obstacle):
        return give_up("that has to be done with `virsh edit`")
    return update


def _require_at_rest(cluster: Cluster, name: str) -> VM:
    """Return the VM. Raises `Refused` if it is orphaned, migrating, or has another operation's
    temporary settings, which would be mistaken for its own."""
    vm = require_vm(cluster, name)
    if vm.orphan:
        raise Refused(f"{name} is no longer in the configuration")
    require_readable(cluster, name)
    in_use = {each.resource for each in cluster.records if not each.is_left_constraint}
    if cluster.migration(name) or name in in_use:
        fix = "wait for it to finish; `vmferry status` shows whether it was abandoned"
        raise Refused(f"another operation on {name} has not finished", fix=fix)
    return vm


def _require_no_restart(vm: VM, intent: FitIntent) -> None:
    """Refuse to change the parameters of an active VM. A simulation would miss the restart of a VM
    in maintenance mode, which only comes when that ends."""
    if vm.state is not VMState.STOPPED and differ_in_parameters(intent.before, intent.after):
        what = f"Pacemaker would stop the guest of {vm.id}, because its parameters would change"
        raise Refused(what, fix=f"try again while {vm.id} is stopped")


def _make_intent(cib: bytes, vm: VM, edits: tuple[Command, ...]) -> FitIntent:
    """Return what the journal keeps of these edits: the settings before and after, and the undo."""
    changed = edited(cib, edits)
    return FitIntent(
        vm=vm.id,
        calls=calls(vm),
        edits=edits,
        before=list_settings(cib, vm.id),
        after=list_settings(changed, vm.id),
        undo=edit_marks.together("fit", list_reversals(cib, changed, vm.id)),
    )


async def _ask_scheduler(
    backend: Backend, vm: VM, edits: Sequence[Command], targets: Sequence[str]
) -> str | None:
    """Simulate moves of the VM after these edits, and return why Pacemaker would still restart it
    instead of migrating it; `None` if it would not."""
    able = [node.name for node in backend.cluster.nodes if node.can_host and node.name in targets]
    obstacle = None
    for node in able[:_MOST_TARGETS]:
        for action in await backend.simulate([*edits, constraint_commands.move(vm.id, node)]):
            if (action.resource, action.kind) == (vm.id, ActionKind.MIGRATE):
                return None
            if (action.resource, action.kind) == (vm.id, ActionKind.MOVE):
                obstacle = action.reason or "it depends on a resource that cannot migrate"
    return obstacle


async def _draft_from_plan(context: Context, plan: Fit, title: str, label: str) -> Proposal[Fit]:
    """Ask the scheduler about a fix or its undo, and draft it. It is refused if a guest would
    stop."""
    cluster, intent = context.backend.cluster, plan.intent
    _require_no_restart(require_vm(cluster, intent.vm), intent)
    actions = await predict_side_effects(context.backend, intent.edits)
    refusal = why_harmful(cluster, actions)
    if not (intent.edits or plan.update.commands):
        refusal = plan.update.obstacle or f"there is no automatic fix for {intent.vm}"
    return Proposal(
        context=context,
        plan=plan,
        run=_run_fit,
        name=intent.vm,
        title=title,
        label=label,
        doing=_describe_fit(intent),
        work=Work(
            commands=(*with_history_cleared(intent.edits, cluster, actions), *plan.update.commands),
            actions=actions,
            version=cluster.version,
        ),
        briefing=Briefing(
            effects=(*describe_actions(cluster, actions), *_describe_plan(plan)),
        ),
        refusal=refusal,
    )


def why_harmful(cluster: Cluster, actions: Sequence[Action]) -> str | None:
    """Return a refusal that names the guests which these actions would stop; `None` if they stop
    none."""
    stopped = stopped_guests(cluster, actions)
    return f"Pacemaker would stop the guest of {all_of(stopped)}" if stopped else None


def _describe_plan(plan: Fit) -> Iterator[Remark]:
    """Yield the lines of the plan: the changes, the diff, and what remains to be done."""
    yield from (Remark(each.purpose) for each in (*plan.intent.edits, *plan.update.commands))
    yield from map(Remark, plan.update.diff)
    if plan.update.obstacle and (plan.intent.edits or plan.update.commands):
        yield Remark(plan.update.obstacle, Level.CAUTION)
    if plan.obstacle:
        yield Remark(f"{plan.intent.vm} still cannot migrate live: {plan.obstacle}", Level.CAUTION)
    yield from plan.remaining


async def _run_fit(proposal: Proposal[Fit], run: Run) -> None:
    """Write the confirmed settings, and then update the VM's definitions."""
    intent, obstacle, update = proposal.plan.intent, proposal.plan.obstacle, proposal.plan.update

    async def require_unchanged() -> None:
        """Raise `Refused` if the VM is busy, would be restarted, or has other settings by now."""
        _require_no_restart(_require_at_rest(run.cluster, intent.vm), intent)
        if not await _has_settings(run.backend, intent.vm, intent.before, intent.after):
            what = f"the settings of {intent.vm} have changed since the plan was made"
            raise Refused(what, fix="review the new plan")

    await run.require_permission(intent.edits)
    with run.begin(intent) as part:
        try:
            if intent.edits:
                await part.change(lambda _: intent.edits, Stage.FIXING, check=require_unchanged)
        except Refused, CommandFailed, NotPermitted:
            part.entry.close("not written", End.REJECTED)
            raise
        if update.commands:
            await _update_definitions(part, intent, update)
        part.entry.close("written")
        part.say(Stage.DONE, _describe_result(proposal.plan), partial=bool(obstacle))


def _describe_result(plan: Fit) -> str:
    """Return the last line of a fix whose commands have all been sent."""
    intent, update = plan.intent, plan.update
    if plan.obstacle:
        return f"{intent.vm} was changed, but still cannot migrate live: {plan.obstacle}"
    changed = "has its previous settings again" if intent.undoes else "is set up for live migration"
    if not update.commands:
        return f"{intent.vm} {changed}"
    updated = "now has an up-to-date definition"
    if update.kept or update.obstacle:
        updated += ", except for differences that may be manual edits"
    if intent.edits:
        return f"{intent.vm} {changed}, and {updated}"
    return f"{intent.vm} {updated}"


async def _update_definitions(run: Run, intent: FitIntent, update: DefinitionUpdate) -> None:
    """Update the VM's config files and libvirt's definition as confirmed. Raises `WorkflowFailed`
    if that fails, or if the guest or a file has changed since the plan."""
    try:
        vm = require_vm(run.cluster, intent.vm)
        now = await plan_update(run.backend, vm, update.path, as_running=update.as_running)
        if not {*now.commands} <= {*update.commands}:
            raise Refused("its guest or its file has changed since the plan was made")
        for command in now.commands:
            await run.on_node(command, Stage.FIXING)
    except VmferryError as error:
        run.entry.close("definition not updated")
        what = f"the definition of {intent.vm} may still be outdated: {error.text}"
        raise WorkflowFailed(what, fix=f"run `vmferry fix {intent.vm}` again") from error


async def _has_settings(backend: Backend, vm: str, *any_of: tuple[str, ...]) -> bool:
    """Return whether the VM's settings in the CIB equal one of these lists."""
    settings = await run_in_thread(list_settings, await backend.configuration(), vm)
    return any(are_same(settings, each) for each in any_of)


async def _finish_fit(run: Run, intent: FitIntent) -> None:
    """Report how far an interrupted fix has come, and close its entry. Nothing is sent, because the
    doctor's findings may be old."""
    is_unchanged = await _has_settings(run.backend, intent.vm, intent.before)
    if intent.definition is not None and not (intent.edits and is_unchanged):
        run.entry.close("interrupted")
        text = f"the update of the definition of {intent.vm} was interrupted"
        run.say(Stage.DONE, f"{text}; run `vmferry fix {intent.vm}` to finish it", partial=True)
    elif is_unchanged:
        run.entry.close("not written", End.REJECTED)
        run.say(Stage.DONE, f"{intent.vm} had not been changed yet, and stays as it is")
    else:
        run.entry.close("written")
        run.say(
            Stage.DONE, f"the settings of {intent.vm} have changed, so there is nothing left to do"
        )


def _plan_undo(_cluster: Cluster, intent: FitIntent, past: PastAction) -> PastAction:
    """Offer to restore the earlier settings. An update of a definition cannot be undone."""
    if not intent.edits:
        return replace(
            past, why_not="the previous definition lacks something that the running guest has"
        )
    return replace(past, propose=partial(_propose_undo, intent), edits=intent.undo)


async def _propose_undo(done: FitIntent, context: Context) -> Proposal[Fit]:
    """Propose to restore the settings from before a fix. Raises `Refused` if they have changed."""
    cluster = context.backend.cluster
    if not await _has_settings(context.backend, done.vm, done.after):
        raise Refused(
            f"the settings or constraints of {done.vm} have changed since its fix",
            fix="`vmferry undo --list` shows the commands, but they would overwrite those changes",
        )
    intent = FitIntent(
        vm=done.vm,
        calls=calls(_require_at_rest(cluster, done.vm)),
        edits=done.undo,
        before=done.after,
        after=done.before,
        undoes=done.at,
    )
    return await complete(
        await _draft_from_plan(context, Fit(intent), f"Undo the fix of {done.vm}", "Undo")
    )


def _describe_fit(intent: FitIntent) -> str:
    """Say what this journal entry does, as in "fixing web1"."""
    return f"undoing the fix of {intent.vm}" if intent.undoes else f"fixing {intent.vm}"


FIT = OperationSpec(FitIntent, _describe_fit, _finish_fit, undo=_plan_undo)
