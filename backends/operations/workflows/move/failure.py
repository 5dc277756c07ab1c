"""What a move that did not end as planned tells the operator. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from backends.analysis.moves.outcome import MoveOutcome, is_preferred_on, why_closed
from backends.analysis.op_history import runs_on_after_failure
from backends.analysis.states import standing_text
from backends.journal.intents import MoveIntent
from backends.model.cluster import Cluster
from backends.model.errors import WorkflowFailed
from backends.model.fencings import list_new_fencings
from backends.model.keys import own_key
from backends.model.text import some_of


def explain_failed_move(
    before: Cluster,
    cluster: Cluster,
    intent: MoveIntent,
    end: MoveOutcome,
    beside: Sequence[str] = (),
) -> WorkflowFailed:
    """Return the error for a failed move, which says where the VM is, what became of its guest, and
    what to do next. `before`: the cluster when the move was sent. `beside`: other VMs whose
    migrations have failed."""
    vm = cluster.vm(intent.vm)
    now = standing_text(vm) if vm is not None else f"{intent.vm} is no longer in the configuration"
    # A fencing deletes the failed actions of its node, but not what is recorded.
    why = (
        f"to see what happened, press {own_key('w')} on the board or run `vmferry why {intent.vm}`"
    )
    is_kept = vm is not None and is_preferred_on(vm, intent.target)
    fate = "was kept" if is_kept else "was removed"
    match end:
        case MoveOutcome.REBOOTED:
            what = f"the guest was restarted: {now}"
            fix = f"{why}; its constraint {fate}"
        case MoveOutcome.MOVED:
            what = f"the VM migrated live, although a restart was expected: {now}"
            fix = "no action is needed"
        case MoveOutcome.UNPROVEN:
            what = (
                f"{now}, but its operation history was cleaned up during the move, so it is not "
                "known whether it was restarted"
            )
            fix = "check the uptime of the guest"
        case MoveOutcome.BLOCKED:
            runs_on = (runs_on_after_failure(vm) if vm is not None else None) or intent.source
            what = f"the move failed: {now}"
            fix = (
                f"its guest keeps running on {runs_on}. Recover {intent.vm}, which does not "
                f"restart its guest. Until then, cli-prefer-{intent.vm} stays in place"
            )
        case MoveOutcome.DISTURBED:
            what = f"{now} and was not restarted; {end.value}"
            fix = "check who else is moving it"
        case MoveOutcome.ENDANGERED if beside:
            what = f"{now} and was not restarted; the migration of {some_of(beside)} failed"
            fix = f"`vmferry why {beside[0]}` shows the cause"
        case MoveOutcome.ENDANGERED:
            what = f"{now} and was not restarted; the cluster changed during the migration"
            fix = "there is nothing to clean up; try the move again"
        case MoveOutcome.FORGOTTEN:
            what = f"{now} and was not restarted; {end.value}"
            fix = "there is nothing to clean up; try the move again"
        case MoveOutcome.CALLED_OFF:
            what, fix = _explain_call_off(cluster, intent, beside, now)
        case MoveOutcome.IGNORED:
            what = f"Pacemaker did not carry out the move: {now}"
            fix = f"`vmferry move {intent.vm} {intent.target} --dry-run` shows what prevents it"
        case _:
            what = f"the move {end.value}: {now}"
            fix = f"{why}; its constraint {fate}"
    return WorkflowFailed(what + _describe_fencing(before, cluster, intent), fix=fix)


def _explain_call_off(
    cluster: Cluster, intent: MoveIntent, beside: Sequence[str], state: str
) -> tuple[str, str]:
    """Return why Pacemaker has dropped a move, and what to do. `state` describes the VM."""
    vm = cluster.vm(intent.vm)
    if vm is not None and vm.node not in (None, intent.source):
        return f"somebody else has moved it in the meantime: {state}", "no action is needed"
    if beside:
        what = f"the move was cancelled because {some_of(beside)} had to move first: {state}"
        return what, f"`vmferry why {beside[0]}` shows the cause"
    what = "the move was cancelled"
    if vm is not None and (cause := why_closed(cluster, vm, intent.target)):
        what += f" because {cause}"
    return f"{what}: {state}", "no action is needed"


def _describe_fencing(before: Cluster, cluster: Cluster, intent: MoveIntent) -> str:
    """Say whether the source was fenced during the move, as after a failed stop, and which other
    guests that has killed."""
    fenced = list_new_fencings(before.fencing, cluster.fencing)
    if not any(f.node == intent.source and f.status == "success" for f in fenced):
        return ""
    others = [vm.id for vm in before.vms if vm.node == intent.source and vm.id != intent.vm]
    ended = f", which also took down {some_of(others)}" if others else ""
    return f"; {intent.source} was fenced during the move{ended}"
