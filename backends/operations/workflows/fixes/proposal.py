"""Proposes the doctor's fixes: now, or when each VM stops the next time."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from backends.journal.intents import FixIntent
from backends.model.cluster import Cluster
from backends.model.errors import Refused
from backends.model.plan import Action
from backends.model.replace import replace
from backends.model.text import some_of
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
from backends.operations.planning.spec import OperationSpec
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import why_unpredictable
from backends.operations.workflows.fixes.catalog import (
    VmFix,
    When,
    guests_stopped,
    in_short,
    warn_of_pcs,
)
from backends.operations.workflows.fixes.deferred import waits
from backends.operations.workflows.fixes.run import apply_fix, finish_fix

_MOST_LISTED = 3
_LATER = (
    "The fix is applied the next time the VM is stopped. vmferry must be running then. Pending "
    "fixes are listed, and can be cancelled, in the doctor view."
)


class Fixes(Struct, frozen=True):
    """The fixes to apply, and when."""

    fixes: tuple[VmFix, ...]
    when: When = When.NOW


async def propose_fixes(context: Context, fixes: Sequence[VmFix]) -> Proposal[Fixes]:
    """Propose the doctor's fixes. If they cover several VMs, fixes that stop a guest are deferred
    until its next stop. Raises `Refused`."""
    cluster = context.backend.cluster
    if not fixes:
        fix = "run the commands that the doctor shows"
        raise Refused("vmferry cannot fix any of this itself", fix=fix)
    if migrating := [each.vm for each in fixes if cluster.migration(each.vm)]:
        raise Refused(f"{migrating[0]} is migrating, and a change now could reboot its guest")
    commands = tuple(command for each in fixes for command in each.commands)
    actions = await predict_side_effects(context.backend, commands)
    if reason := why_unpredictable(cluster, actions):
        raise Refused(reason)
    vms = some_of([*dict.fromkeys(each.vm for each in fixes)])
    changes = [in_short(each.commands) for each in fixes] if len(fixes) <= _MOST_LISTED else [vms]
    draft = Proposal(
        context=context,
        plan=Fixes(tuple(fixes)),
        run=_run_fixes,
        name=fixes[0].vm,
        title=f"Fix {vms}",
        label="Apply",
        doing=f"fixing {vms}",
        work=Work(commands=commands, version=cluster.version),
        briefing=Briefing(effects=tuple(map(Remark, changes)), warnings=warn_of_pcs(commands)),
    )
    at_once = await complete(_draft_for_now(draft, cluster, actions))
    if not at_once.stakes.stopped:
        return at_once
    later = await complete(_draft_for_next_stop(draft, at_once.stakes.stopped))
    return later if len(fixes) > 1 else replace(at_once, label="Now, with a reboot", fallback=later)


def _draft_for_now(
    draft: Proposal[Fixes], cluster: Cluster, actions: tuple[Action, ...]
) -> Proposal[Fixes]:
    """Return the draft with what happens if its fixes are applied at once."""
    stopped: list[str] = []
    for fix in draft.plan.fixes:
        stopped += guests_stopped(cluster, fix, actions)
    briefing = draft.briefing
    # Do not say that nothing happens if a fix is known to restart its VM.
    if actions or not stopped:
        briefing = briefing.plus(effects=describe_actions(cluster, actions))
    return replace(
        draft,
        work=replace(draft.work, actions=actions),
        briefing=briefing,
        stakes=replace(draft.stakes, stopped=tuple(stopped)),
    )


def _draft_for_next_stop(draft: Proposal[Fixes], stopped: Sequence[str]) -> Proposal[Fixes]:
    """Return the draft with its fixes deferred until each VM's next stop, because they would stop
    these guests now."""
    several = len(draft.plan.fixes) > 1
    effects = [
        Remark(f"Applying the fix now stops the guest of {some_of(stopped)}.", Level.HARM),
        Remark(_LATER),
    ]
    if several:
        effects.append(Remark("To apply a fix now, with a restart, select only its VM."))
    return replace(
        draft,
        plan=replace(draft.plan, when=When.AT_NEXT_STOP),
        label="At their next stops" if several else "At its next stop",
        briefing=draft.briefing.plus(effects=effects),
    )


async def _run_fixes(proposal: Proposal[Fixes], run: Run) -> None:
    """Apply the fixes in order, and stop at the first failure."""
    fixes, when, reboot = proposal.plan.fixes, proposal.plan.when, bool(proposal.stakes.stopped)
    shown = proposal.work.actions if len(fixes) == 1 else None
    for fix in fixes:
        await apply_fix(run, fix, when, allow_reboot=reboot, shown=shown)
    if len(fixes) > 1:
        result = "fixed" if when is When.NOW else "will be fixed at their next stop"
        run.say(Stage.DONE, f"{len(fixes)} VMs {result}")


def _describe_fix(intent: FixIntent) -> str:
    """Say what this journal entry does, as in "fixing web1 (force_stop=true on web1)"."""
    when = f" {intent.when}" if waits(intent) else ""
    return f"fixing {intent.vm}{when} ({in_short(intent.commands)})"


FIX = OperationSpec(FixIntent, _describe_fix, finish_fix)
