"""Plans a shutdown of the cluster: guests, then storage, then Pacemaker, then the nodes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain

from backends.aio.threads import run_in_thread
from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.commands import power_commands
from backends.model.errors import ClusterStopped
from backends.model.overview import Fate, Row
from backends.model.plan import Action, ActionKind, Command
from backends.model.power import SHUTDOWN_RUN
from backends.model.replace import replace
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import Context, Proposal, Remark, Stakes, Traits, Work
from backends.operations.sending.marks import new_owner
from backends.operations.sending.run import Run
from backends.operations.workflows.power import edits, nodes
from backends.operations.workflows.power.deadline.policy import is_cut_off
from backends.operations.workflows.power.journal import DOING
from backends.operations.workflows.power.shutdown import preconditions, prediction
from backends.operations.workflows.power.shutdown.duration import estimate_duration
from backends.operations.workflows.power.shutdown.guests import plan_resume
from backends.operations.workflows.power.shutdown.node_survey import Survey, survey_nodes
from backends.operations.workflows.power.shutdown.obstacles import EarlyEnd, Kind, Obstacle
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.power.shutdown.plan import (
    ShutdownPlan,
    describe_steps,
    describe_time,
    describe_unhandled,
    list_warnings,
)
from backends.operations.workflows.power.shutdown.run import OVERTAKEN, shut_down_carefully

ShutdownProposal = Proposal[ShutdownPlan]
_STEPS_AS_NEEDED = (
    "until each guest is off, its stop operation gets all the available time, and on-fail=block",
    "besides the commands below, vmferry uses virsh on any guest that needs it",
)


async def propose_shutdown(context: Context, options: ShutdownOptions) -> ShutdownProposal:
    """Plan what is left of the shutdown. With a deadline, the plan has no refusal. Raises what
    `Backend.simulate` raises."""
    try:
        return await _propose(context, options)
    except ClusterStopped as error:
        raise ClusterStopped(error.what, where=error.where, fix=OVERTAKEN) from error


def draft_shutdown(context: Context, plan: ShutdownPlan) -> ShutdownProposal:
    """Return the bare proposal of a shutdown, with its title and confirmation word, without asking
    any node."""
    return Proposal(
        context=context,
        plan=plan,
        run=_run,
        name="",
        title="Shut down the cluster",
        label="Shut down",
        doing=DOING[SHUTDOWN_RUN],
        work=Work(version=context.backend.cluster.version),
        traits=Traits(stops_cluster=True, power_run=SHUTDOWN_RUN),
        stakes=Stakes(hazard="shut down the cluster", words=("SHUTDOWN",)),
    )


def add_obstacles(plan: ShutdownPlan, obstacles: Iterable[Obstacle]) -> ShutdownPlan:
    """Return the plan with these obstacles too, and with what its deadline does about them."""
    added = prediction.apply_deadline(obstacles, plan.options)
    return replace(plan, obstacles=(*plan.obstacles, *added))


async def _propose(context: Context, options: ShutdownOptions) -> ShutdownProposal:
    """Survey the nodes, plan each step of the shutdown, and return the proposal."""
    backend = context.backend
    survey = await survey_nodes(backend)
    cluster = backend.cluster
    draft = draft_shutdown(context, ShutdownPlan(options, bool(survey.servers)))
    plan = add_obstacles(draft.plan, prediction.list_obstacles(cluster, survey, options))
    plan, actions = await _plan_stops(backend, cluster, plan)
    if plan.early_end is EarlyEnd.REFUSED:
        return replace(draft, plan=plan, refusal=plan.obstacles[-1].text)
    stopped = _list_stopped(cluster, survey, plan, actions)
    plan = await _add_duration(backend, plan, stopped)
    order, own = await _order_power_offs(backend, survey, plan)
    later = _plan_later_steps(cluster, survey, plan, order)
    plan = replace(plan, commands=(*plan_resume(cluster).values(), *plan.commands, *later))
    following = await _list_following(backend, cluster) if actions else []
    steps = describe_steps(cluster, survey, plan, order, following, has_guests=bool(stopped))
    warnings = [*list_warnings(cluster, plan, stopped)]
    if own is not None:
        warnings.append(f"vmferry runs on {own}, so it will power that node off last, and exit")
    draft = replace(
        draft,
        plan=plan,
        work=replace(
            draft.work,
            commands=plan.commands,
            actions=tuple(each for each in actions if each.kind is not ActionKind.MIGRATE),
        ),
        table=replace(draft.table, rows=tuple(_list_rows(cluster, survey, plan, stopped))),
        briefing=replace(
            draft.briefing,
            effects=(*describe_unhandled(plan), *map(Remark, steps)),
            forecast=tuple(describe_time(plan)),
            warnings=tuple(warnings),
            steps=() if options.within_s is None else _STEPS_AS_NEEDED,
        ),
        stakes=replace(draft.stakes, stopped=stopped, requested=stopped),
    )
    return await _complete(draft)


async def _list_following(backend: Backend, cluster: Cluster) -> list[str]:
    """Return the services that Pacemaker stops as soon as it stops the VMs."""
    services = [each.id for each in edits.list_services_to_stop(cluster)]
    vms = {vm.id for vm in edits.list_due_vms(cluster)}
    return await run_in_thread(edits.list_following, await backend.configuration(), services, vms)


async def _complete(draft: ShutdownProposal) -> ShutdownProposal:
    """Run the common checks on the draft. With a deadline, a refusal becomes a warning."""
    proposal = await complete(draft)
    if proposal.refusal is None:
        return proposal if draft.plan.options.within_s is None else _waive_consent(proposal)
    plan = add_obstacles(draft.plan, [Obstacle(Kind.HARMFUL_STOP, proposal.refusal)])
    if plan.options.within_s is None:
        return replace(
            proposal, plan=plan, briefing=replace(proposal.briefing, effects=(), forecast=())
        )
    return replace(
        draft,
        plan=plan,
        briefing=replace(draft.briefing, warnings=(proposal.refusal, *draft.briefing.warnings)),
    )


def _waive_consent(proposal: ShutdownProposal) -> ShutdownProposal:
    """Turn the guests' losses of state into warnings that need no confirmation. This is for a
    shutdown with a deadline, where the power cut would cause them anyway."""
    plan = add_obstacles(proposal.plan, list_losses(proposal))
    losses = (f"{e}; {e.handling}" for e in plan.obstacles if e.kind is Kind.STATE_LOSS)
    warnings = (*losses, *proposal.briefing.warnings)
    return replace(
        proposal,
        plan=plan,
        briefing=replace(proposal.briefing, warnings=warnings),
        stakes=replace(proposal.stakes, losses=(), needs_unchecked=False),
    )


def list_losses(proposal: ShutdownProposal) -> list[Obstacle]:
    """Return an obstacle for each loss of a guest's state that the proposal has found."""
    return [
        Obstacle(Kind.STATE_LOSS, each.summary, (each.guest,)) for each in proposal.stakes.losses
    ]


async def _plan_stops(
    backend: Backend, cluster: Cluster, plan: ShutdownPlan
) -> tuple[ShutdownPlan, Sequence[Action]]:
    """Return the plan with the CIB writes that stop VMs and storage, and any obstacles to them.
    Also return Pacemaker's predicted actions."""
    depth, owner = plan.attempts, new_owner("", "TIME")
    until, by_itself = plan.options.depth.name.lower(), plan.options.within_s is not None
    writes = edits.stop_vms(cluster, owner, until=until, starts_by_itself=by_itself)
    if depth >= Depth.STORAGE:
        writes += edits.stop_services(cluster, owner, until=until, starts_by_itself=by_itself)
    if obstacle := preconditions.why_cannot_begin(
        cluster, plan.options.depth, has_writes=bool(writes)
    ):
        plan = add_obstacles(plan, [obstacle])
        if (
            plan.early_end is EarlyEnd.REFUSED
            or obstacle.kind is Kind.NO_PACEMAKER
            or is_cut_off(cluster)
        ):
            return replace(plan, can_write=False), ()
    actions = await predict_side_effects(backend, writes) if writes else ()
    blocked = prediction.list_blocked(cluster, actions, plan.obstacles)
    plan = add_obstacles(plan, (each for each in blocked if each.concerns(plan.options.depth)))
    if plan.attempts < Depth.STORAGE <= depth:
        return await _plan_stops(backend, cluster, plan)  # A blocked VM keeps the storage.
    if why := preconditions.why_harmful(cluster, actions):
        plan = add_obstacles(plan, [Obstacle(Kind.HARMFUL_STOP, why)])
    return replace(plan, commands=writes), actions


def _list_stopped(
    cluster: Cluster, survey: Survey, plan: ShutdownPlan, actions: Sequence[Action]
) -> tuple[str, ...]:
    """Return the VMs whose guests the shutdown will stop."""
    names = [vm.id for vm in edits.list_due_vms(cluster) if vm.node]
    names += stopped_guests(cluster, actions)
    if plan.options.within_s is not None:
        names += (vm.id for vm in cluster.vms if vm.node or vm.id in survey.guests)
    return tuple(dict.fromkeys(names))


def _list_rows(
    cluster: Cluster, survey: Survey, plan: ShutdownPlan, stopped: Sequence[str]
) -> Iterable[Row]:
    """Yield the overview's row for each VM that stops."""
    blocked = plan.list_names(Kind.UNSTOPPABLE_VM) if plan.early_end else []
    for vm in filter(None, map(cluster.vm, stopped)):
        why = "only once its stop is no longer blocked" if vm.id in blocked else ""
        yield Row(vm.id, Fate.STOPS, vm.node or survey.guests.get(vm.id), why=why)


async def _add_duration(
    backend: Backend, plan: ShutdownPlan, stopped: Sequence[str]
) -> ShutdownPlan:
    """Return the plan with its longest duration, and an obstacle if its deadline is too short."""
    cluster, within_s = backend.cluster, plan.options.within_s
    guests = {vm.id: vm.nodes for vm in cluster.vms if vm.id in stopped}
    guests |= {vm.id: vm.nodes for vm in cluster.vms if vm.nodes and vm.is_disabled}
    if within_s is not None:
        guests |= dict.fromkeys(plan.list_names(Kind.GUEST_WITHOUT_RESOURCE), ())
    services = {
        each.id: dict(each.roles) for each in edits.list_services_to_stop(cluster) if each.roles
    }
    cib = await backend.configuration()
    duration = await run_in_thread(estimate_duration, cib, cluster, guests, services)
    return add_obstacles(
        replace(plan, duration=duration), prediction.judge_time(duration, within_s)
    )


def _list_left_on(plan: ShutdownPlan, *kinds: Kind) -> set[str]:
    """Return the nodes that stay on because of unhandled obstacles of these kinds."""
    return {node for each in plan.unhandled if each.kind in kinds for node in each.nodes}


async def _order_power_offs(
    backend: Backend, survey: Survey, plan: ShutdownPlan
) -> tuple[list[str], str | None]:
    """Return the nodes that will be powered off, and the one of them that vmferry runs on."""
    if plan.attempts is not Depth.NODES:
        return [], None
    left_on = _list_left_on(plan, Kind.NO_LOGIN, Kind.SILENT_NODE, Kind.UPDATE)
    names = [each.node for each in survey.nodes if each.node not in left_on]
    groups, own = await nodes.order_nodes(backend, names)
    return [*chain(*groups)], own


def _plan_later_steps(
    cluster: Cluster, survey: Survey, plan: ShutdownPlan, order: Sequence[str]
) -> list[Command]:
    """Return the commands that save the nodes' state in the CIB, disable and stop the cluster
    services, and power off."""
    if plan.attempts < Depth.PACEMAKER:
        return []
    out_of_reach = _list_left_on(plan, Kind.NO_LOGIN, Kind.SILENT_NODE)
    marks = [each for each in survey.nodes if each.node not in out_of_reach]
    owner = new_owner("", "TIME")
    until, by_itself = plan.options.depth.name.lower(), plan.options.within_s is not None
    marked = marks if plan.can_write else []
    return [
        *edits.mark_nodes(cluster, marked, owner, until=until, starts_by_itself=by_itself),
        *nodes.plan_disabling(cluster, marks if plan.disables_pacemaker else []),
        *chain(*nodes.plan_stop(cluster, marks)),
        *(power_commands.power_off_node(name, plan.options.command) for name in order),
    ]


async def _run(proposal: ShutdownProposal, run: Run) -> None:
    """Carry out a confirmed shutdown that has no deadline."""
    plan = proposal.plan
    await shut_down_carefully(plan.options, plan.commands, run.allowing(proposal.stakes.stopped))
