"""End the standby of a node, and offer to move its VMs back."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Sequence
from functools import partial

from msgspec import Struct

from backends.aio.limits import stretch
from backends.aio.threads import run_in_thread
from backends.analysis.constraints import deliberate_bans
from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.moves.placement import NO_PAGES, Demand, group_vms, place
from backends.analysis.preconditions import ending_standby, standby_unended
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.history.protocol import HasHistory
from backends.journal.intents import UnstandbyIntent
from backends.model.audit import PlannedMoves
from backends.model.cluster import Cluster
from backends.model.errors import Refused, WorkflowFailed
from backends.model.overview import Fate, Row
from backends.model.plan import Action, Command, Verdict, VerdictKind
from backends.model.text import some_of
from backends.operations.core.completion import advise, complete, with_report
from backends.operations.core.marks import why_reserved
from backends.operations.core.proposal import (
    AnyProposal,
    Context,
    Proposal,
    Remark,
    describe_actions,
)
from backends.operations.core.run import Run
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.spec import OperationSpec, Order
from backends.operations.core.steps import (
    Stage,
    require_node,
    require_vm,
    settled,
)
from backends.operations.core.waiter import why_unpredictable
from backends.operations.evacuation.run import last_evacuees
from backends.operations.move.proposal import MoveOptions, MoveProposal, propose_moves
from backends.operations.move.targets import preview_targets, reject_moves, why_harmful

NOTICED_WITHIN_S = 30.0


class NothingReturns(Refused):
    """The VMs that are still away stay there for ordinary reasons, and not because of a fault."""


class _Returns(Struct, frozen=True):
    verdicts: dict[str, Verdict]
    """Of the VMs that go back."""
    staying: dict[str, str]
    """Why each of the others stays."""
    has_faults: bool


async def propose_unstandby(context: Context, node: str) -> Proposal[tuple[str, ...]]:
    """Its plan: the evacuated VMs that do not come back by themselves. Raises what
    `require_endable` raises."""
    cluster = context.backend.cluster
    require_endable(cluster, node)
    if reason := why_reserved(require_node(cluster, node)):
        raise Refused(reason)
    command = ending_standby(require_node(cluster, node))
    actions = await predict_end_of_standby(context.backend, node)
    returning = {action.resource for action in actions}
    staying = tuple(vm for vm in vms_away(context, node) if vm not in returning)
    draft = Proposal(
        context=context,
        plan=staying,
        run=_run,
        goal=lambda now: [f"{node} is in standby again"] * require_node(now, node).standby,
        name=node,
        title=f"End the standby of {node}",
        label="End standby",
        has_checklist=True,
        doing=f"ending the standby of {node}",
        commands=with_history_cleared([command], cluster, actions),
        main_commands=(command,),
        actions=actions,
        audited=PlannedMoves({}, (command,)),
        version=cluster.version,
        refusal=why_unpredictable(cluster, actions),
        effects=(
            *describe_actions(cluster, actions),
            *([Remark(f"staying where they are: {', '.join(staying)}")] if staying else ()),
        ),
    )
    return await complete(draft)


async def _run(proposal: AnyProposal, run: Run) -> None:
    await end_standby(run, proposal.name, confirmed=proposal.stopped)


async def predict_end_of_standby(backend: Backend, node: str) -> tuple[Action, ...]:
    """What Pacemaker would do by itself after the end of the standby."""
    return await predict_side_effects(
        backend, [ending_standby(require_node(backend.cluster, node))]
    )


async def end_standby(run: Run, node: str, *, confirmed: Collection[str] = ()) -> None:
    """End the standby of a node. `confirmed`: the VMs whose restart the operator has confirmed.

    Raises `Unknown`; `Refused` before anything was sent; `WorkflowFailed` afterwards.
    """
    if run.cluster.migrations:
        await run.wait_for_migrations()
    backend, cluster = run.backend, run.cluster
    require_endable(cluster, node)
    predicted = await predict_end_of_standby(backend, node)
    if stopped := _unconfirmed_stops(cluster, predicted, confirmed):
        raise Refused(f"Pacemaker would immediately stop and start {stopped}", where=node)
    needed = with_history_cleared([ending_standby(require_node(cluster, node))], cluster, predicted)
    await run.require_permission(needed)
    intent = UnstandbyIntent(node=node, confirmed=tuple(confirmed))
    with run.begin(intent) as part:
        await finish_end_standby(part.allowing(confirmed), intent)


def require_endable(cluster: Cluster, node: str) -> None:
    """Raises `Unknown` or `Refused` if the standby of this node cannot be ended now."""
    known = require_node(cluster, node)
    if not known.standby:
        raise Refused("it is not in standby", where=node)
    if any((each.node, each.status) == (node, "pending") for each in cluster.fencing):
        raise Refused("it is being fenced", where=node, fix="wait until that has ended")
    if reason := standby_unended(cluster, known):
        raise Refused(reason.reason, fix=reason.fix)
    if leaving := [each.vm for each in cluster.migrations if each.source == node]:
        raise Refused(
            f"a migration from there is running ({', '.join(leaving)}), and the end of the standby "
            "could restart its guest",
            fix="wait until it has ended",
            where=node,
        )


def _unconfirmed_stops(
    cluster: Cluster, predicted: Sequence[Action], confirmed: Collection[str]
) -> str:
    """The names of the VMs whose guests would be stopped without a confirmation."""
    return ", ".join(sorted(set(stopped_guests(cluster, predicted)) - set(confirmed)))


async def finish_end_standby(run: Run, intent: UnstandbyIntent) -> None:
    """End the standby if it has not ended yet, and wait for the VMs that go back by themselves.

    A later run does not begin a restart that was confirmed, since whoever confirmed it may be gone.
    Raises `WorkflowFailed` if the end of the standby would cause such a restart, or if a VM that
    goes back by itself cannot be prepared for that.
    """
    node = intent.node

    def list_commands(cluster: Cluster) -> list[Command]:
        known = cluster.node(node)
        return [ending_standby(known)] if known is not None and known.standby else []

    try:
        actions = await run.change(list_commands, Stage.MOVING)
    except Refused as error:
        run.entry.close("its standby was not ended")
        raise WorkflowFailed(
            f"it stays in standby: {error.what}",
            where=node,
            fix="try again to end the standby, and review the new plan",
        ) from error
    if not await run.until(lambda now: not list_commands(now), within_s=NOTICED_WITHIN_S):
        raise WorkflowFailed(
            f"it is still in standby {stretch(NOTICED_WITHIN_S):.0f} s after the command to end it",
            where=node,
            fix=f"check what keeps it there: crm_standby --node {shlex.quote(node)} --query",
        )
    if starting := sorted({action.primitive for action in actions}):
        run.say(Stage.FOLLOWING, f"waiting for {some_of(starting)}")
    await settled(run.backend, {action.resource for action in actions})
    await run.wait_for_migrations()
    run.entry.close("taken back")
    run.say(Stage.DONE, f"{node} is out of standby")


def vms_away(context: Context, node: str, also: Iterable[str] = ()) -> tuple[str, ...]:
    """The VMs that were on the node before it was evacuated, and run elsewhere. `also`: others
    that were there, as before a failover."""
    cluster = context.backend.cluster
    evacuated = (each.vm for each in last_evacuees(context.journal, cluster, node))
    vms = filter(None, map(cluster.vm, dict.fromkeys((*evacuated, *also))))
    return tuple(vm.id for vm in vms if vm.node not in (None, node))


async def find_displaced(backend: Backend, node: str) -> tuple[str, ...]:
    """Return the VMs that the node's failure or standby has driven away, by Pacemaker's records."""
    # Imported here, so that the board appears before the history is loaded.
    from backends.history.displaced import read_displaced

    return await read_displaced(backend.record, node) if isinstance(backend, HasHistory) else ()


async def find_returns(context: Context, node: str, also: Iterable[str] = ()) -> dict[str, Verdict]:
    """Return the verdicts of those of `vms_away` that can migrate back live, and fit together."""
    if not vms_away(context, node, also):
        return {}
    return (await _plan_returns(await with_report(context), node, also)).verdicts


async def _plan_returns(context: Context, node: str, also: Iterable[str]) -> _Returns:
    backend, cluster = context.backend, context.backend.cluster
    verdicts = await preview_targets(backend, dict.fromkeys(vms_away(context, node, also), node))
    staying = {
        vm: "; ".join(advised.reasons) or "it cannot migrate live"
        for vm, verdict in verdicts.items()
        if (advised := advise(context, verdict)).kind is not verdict.kind
        or verdict.reboots
        or verdict.returns_to
        or not verdict.kind.is_live
    }
    edited = {*context.edits.left_out, *context.edits.targets}
    going = [vm for vm in verdicts if vm not in staying and vm not in edited]
    groups = group_vms(
        [a.resource for a in verdicts[vm].actions if a.target == node and cluster.vm(a.resource)]
        for vm in going
    )
    demands = [Demand(tuple(filter(None, map(cluster.vm, each))), (node,)) for each in groups]
    pages = context.report.huge_pages if context.report else NO_PAGES
    misfits = (await run_in_thread(place, cluster, demands, pages)).misfits
    staying |= {vm: f"{node} has no memory left for it" for vm in going if vm in misfits}
    targets = {vm: node for vm in going if vm not in staying}
    staying |= await reject_moves(backend, targets, partial(why_harmful, cluster))
    returning = {vm: each for vm, each in verdicts.items() if vm not in staying}
    has_faults = any(_is_kept_by_fault(context, vm, each) for vm, each in verdicts.items())
    return _Returns(returning, staying, has_faults)


def _is_kept_by_fault(context: Context, name: str, verdict: Verdict) -> bool:
    """Return whether something keeps the VM away besides its configuration or a lack of memory."""
    vm = require_vm(context.backend.cluster, name)
    if verdict.node in deliberate_bans(vm) or vm.live_migration.possible is False:
        return False
    advised = advise(context, verdict)
    return advised.kind is VerdictKind.REFUSED or bool(advised.expected_failures)


async def propose_return(context: Context, node: str, also: Sequence[str] = ()) -> MoveProposal:
    """Propose to move the node's former VMs back. Raises `Refused` if none can return."""
    context = await with_report(context, awaits_jobs=True)
    returns = await _plan_returns(context, node, also)
    verdicts, staying = returns.verdicts, returns.staying
    if not verdicts:
        why = next((f". {vm} stays ({why})" for vm, why in staying.items()), "")
        error = Refused if returns.has_faults else NothingReturns
        raise error(f"no VM can move back to {node} any more{why}")
    cluster = context.backend.cluster
    rows = [
        Row(vm, Fate.STAYS, require_vm(cluster, vm).node, why=why) for vm, why in staying.items()
    ]
    title, options = f"Move VMs back to {node}", MoveOptions(are_optional=True)
    return await propose_moves(context, title, [*verdicts.values()], options, rows=rows)


UNSTANDBY = OperationSpec(
    UnstandbyIntent,
    lambda intent: f"ending the standby of {intent.node}",
    finish_end_standby,
    Order.NODES,
    undo="evacuate the node again instead",
)
