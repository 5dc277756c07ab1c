"""End the standby of a node."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence
from functools import partial

from backends.aio.limits import stretch
from backends.analysis.moves.batches import with_history_cleared
from backends.analysis.preconditions import ending_standby, standby_unended
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.journal.intents import UnstandbyIntent
from backends.model.audit import PlannedMoves
from backends.model.cluster import Cluster
from backends.model.errors import Refused, WorkflowFailed
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import (
    AnyProposal,
    Briefing,
    Context,
    Proposal,
    Remark,
    Traits,
    Work,
    describe_actions,
)
from backends.operations.planning.spec import OperationSpec, Order
from backends.operations.progress import Stage
from backends.operations.sending.marks import why_reserved
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import why_unpredictable
from backends.operations.states import require_node, wait_until_settled
from backends.operations.workflows.former_vms import FormerVMs, find_former_vms

NOTICED_WITHIN_S = 30.0


async def propose_unstandby(context: Context, node: str) -> Proposal[FormerVMs]:
    """Propose to end a node's standby. The plan has the former VMs that do not come back by
    themselves. Raises what `require_endable` raises."""
    cluster = context.backend.cluster
    require_endable(cluster, node)
    if reason := why_reserved(require_node(cluster, node)):
        raise Refused(reason)
    commands = ending_standby(require_node(cluster, node))
    actions = await predict_end_of_standby(context.backend, node)
    returning = {action.resource for action in actions}
    former = await find_former_vms(context, node)
    staying = tuple(vm for vm in former.away if vm not in returning)
    effects = list(describe_actions(cluster, actions))
    if staying:
        effects.append(Remark(f"VMs that will not move back: {', '.join(staying)}"))
    draft = Proposal(
        context=context,
        plan=replace(former, away=staying),
        run=_run,
        goal=partial(_list_unmet, node),
        name=node,
        title=f"Take {node} out of standby",
        label="End standby",
        doing=f"taking {node} out of standby",
        work=Work(
            commands=with_history_cleared(commands, cluster, actions),
            actions=actions,
            audited=PlannedMoves({}, commands),
            version=cluster.version,
        ),
        traits=Traits(has_checklist=True),
        briefing=Briefing(effects=tuple(effects)),
        refusal=why_unpredictable(cluster, actions),
    )
    return await complete(draft)


def _list_unmet(node: str, cluster: Cluster) -> list[str]:
    """Return a complaint for the last line if the node is in standby after all."""
    if require_node(cluster, node).standby:
        return [f"{node} is in standby again"]
    return []


async def _run(proposal: AnyProposal, run: Run) -> None:
    """End the standby as confirmed."""
    await end_standby(run, proposal.name, confirmed=proposal.stakes.stopped)


async def predict_end_of_standby(backend: Backend, node: str) -> tuple[Action, ...]:
    """Return what Pacemaker would do by itself after the end of the standby."""
    return await predict_side_effects(backend, ending_standby(require_node(backend.cluster, node)))


async def end_standby(run: Run, node: str, *, confirmed: Collection[str] = ()) -> None:
    """End the standby of a node. `confirmed`: the VMs whose restart the operator has confirmed.

    Raises `Unknown`; `Refused` before anything was sent; `WorkflowFailed` afterwards.
    """
    if run.cluster.migrations:
        await run.wait_for_migrations()
    backend, cluster = run.backend, run.cluster
    require_endable(cluster, node)
    predicted = await predict_end_of_standby(backend, node)
    if stopped := _name_unconfirmed_stops(cluster, predicted, confirmed):
        raise Refused(f"Pacemaker would immediately restart {stopped}", where=node)
    needed = with_history_cleared(ending_standby(require_node(cluster, node)), cluster, predicted)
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
        raise Refused("it is being fenced", where=node, fix="wait until the fencing has finished")
    if reason := standby_unended(cluster, known):
        raise Refused(reason.reason, fix=reason.fix)
    if leaving := [each.vm for each in cluster.migrations if each.source == node]:
        raise Refused(
            f"a migration from this node is running ({', '.join(leaving)}), and ending standby "
            "could restart its guest",
            fix="wait until the migration has finished",
            where=node,
        )


def _name_unconfirmed_stops(
    cluster: Cluster, predicted: Sequence[Action], confirmed: Collection[str]
) -> str:
    """Return the names of the VMs whose guests would be stopped without a confirmation."""
    return ", ".join(sorted(set(stopped_guests(cluster, predicted)) - set(confirmed)))


async def finish_end_standby(run: Run, intent: UnstandbyIntent) -> None:
    """End the standby if it has not ended yet, and wait for the VMs that go back by themselves.

    A later run does not begin a restart that was confirmed, since whoever confirmed it may be gone.
    Raises `WorkflowFailed` if the end of the standby would cause such a restart, or if a VM that
    goes back by itself cannot be prepared for that.
    """
    node = intent.node

    def list_commands(cluster: Cluster) -> list[Command]:
        """Return the commands that end the node's standby, or none if that has ended."""
        known = cluster.node(node)
        return [*ending_standby(known)] if known is not None and known.standby else []

    try:
        actions = await run.change(list_commands, Stage.MOVING)
    except Refused as error:
        run.entry.close("its standby was not ended")
        raise WorkflowFailed(
            f"it stays in standby: {error.what}",
            where=node,
            fix="try again and review the new plan",
        ) from error
    if not await run.until(lambda now: not list_commands(now), within_s=NOTICED_WITHIN_S):
        run.entry.close("its standby did not end")
        raise WorkflowFailed(
            f"it is still in standby {stretch(NOTICED_WITHIN_S):.0f} s after the command to end it",
            where=node,
            fix=f"check what keeps it there: crm_standby --node {shlex.quote(node)} --query",
        )
    if starting := sorted({action.primitive for action in actions}):
        run.say(Stage.FOLLOWING, f"waiting for {some_of(starting)}")
    await wait_until_settled(run.backend, {action.resource for action in actions})
    await run.wait_for_migrations()
    run.entry.close("taken back")
    run.say(Stage.DONE, f"{node} is out of standby")


UNSTANDBY = OperationSpec(
    UnstandbyIntent,
    lambda intent: f"taking {intent.node} out of standby",
    finish_end_standby,
    Order.NODES,
    undo="evacuate the node again instead",
)
