"""Plans a shutdown of the cluster: guests, then storage, then Pacemaker, then the nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain

from msgspec import Struct

from backends.analysis.stops import stopped_guests
from backends.model import commands
from backends.model.cluster import Cluster
from backends.model.plan import ActionKind, Command
from backends.model.replace import replace
from backends.model.shutdown import START_CLUSTER
from backends.model.text import all_of, some_of
from backends.operations.core.completion import complete
from backends.operations.core.marks import new_owner
from backends.operations.core.proposal import Context, Level, Proposal, Remark
from backends.operations.core.run import Run
from backends.operations.core.simulation import predict_side_effects
from backends.operations.power import edits, nodes
from backends.operations.power.careful import shut_down_carefully
from backends.operations.power.checks import (
    describe_active,
    list_active_services,
    list_active_vms,
    list_servers,
    mark_nodes,
    why_harmful,
    why_not_now,
)
from backends.operations.power.journal import DOING
from backends.operations.power.obstacles import Survey, survey_nodes
from backends.operations.power.options import Depth, ShutdownOptions


class ShutdownPlan(Struct, frozen=True):
    options: ShutdownOptions
    serves_storage: bool
    """Whether the nodes serve storage that the operator has to prepare."""
    commands: tuple[Command, ...] = ()
    """With edits in place of patches, for the check of permissions."""


async def propose_shutdown(context: Context, options: ShutdownOptions) -> Proposal[ShutdownPlan]:
    """Plan what is left of the shutdown. Raises what `Backend.simulate` raises."""
    backend, owner = context.backend, new_owner("", "TIME")
    survey = await survey_nodes(backend)
    cluster = backend.cluster
    draft = Proposal(
        context=context,
        plan=ShutdownPlan(options, bool(survey.servers)),
        run=_run,
        name="",
        title="Shut down the cluster",
        label="Shut down",
        doing=DOING["shutdown-cluster"],
        hazard="shut down the cluster",
        words=("SHUTDOWN",),
        version=cluster.version,
        stops_cluster=True,
    )
    depth, obstacles = _limit_depth(cluster, survey, options)
    writes = edits.stop_vms(cluster, owner)
    if depth >= Depth.STORAGE:
        writes += edits.stop_services(cluster, owner)
    if refusal := why_not_now(cluster, has_writes=bool(writes)):
        return replace(draft, refusal=refusal)
    actions = await predict_side_effects(backend, writes) if writes else ()
    if refusal := why_harmful(cluster, actions):
        return replace(draft, refusal=refusal)
    groups, own = await nodes.order_nodes(backend, [each.node for each in survey.nodes])
    order, later = [*chain(*groups)], list[Command]()
    if depth >= Depth.PACEMAKER:
        later += mark_nodes(survey.nodes, cluster)
        later += nodes.plan_disabling(cluster, survey.nodes)
        later += chain(*nodes.plan_stop(cluster, survey.nodes))
    if depth is Depth.NODES:
        later += (commands.power_off_node(name, options.command) for name in order)
    running = (vm.id for vm in edits.list_due_vms(cluster) if vm.node)
    stopped = tuple(dict.fromkeys((*running, *stopped_guests(cluster, actions))))
    end = f"The shutdown will end after the {depth.name.lower()}"
    draft = replace(
        draft,
        plan=replace(draft.plan, commands=(*writes, *later)),
        commands=(*writes, *later),
        actions=tuple(each for each in actions if each.kind is not ActionKind.MIGRATE),
        stopped=stopped,
        requested=stopped,
        effects=(
            *(Remark(f"{each}. {end}", Level.HARM) for each in obstacles),
            *map(Remark, _describe_steps(cluster, survey, depth, order)),
        ),
        warnings=tuple(_list_warnings(cluster, survey, own if depth is Depth.NODES else None)),
    )
    return await complete(draft)


async def _run(proposal: Proposal[ShutdownPlan], run: Run) -> None:
    plan = proposal.plan
    await shut_down_carefully(plan.options, plan.commands, run.allowing(proposal.stopped))


def _limit_depth(
    cluster: Cluster, survey: Survey, options: ShutdownOptions
) -> tuple[Depth, Sequence[str]]:
    """Return how far the shutdown is expected to get, and what will end it there."""
    left = (vm.id for vm in cluster.vms if edits.why_unstoppable(cluster, vm))
    obstacles = [*describe_active(cluster, left), *survey.other_guests]
    if options.depth is Depth.GUESTS or (obstacles := [*obstacles, *survey.leases]):
        return Depth.GUESTS, obstacles
    unmanaged = (e.id for e in edits.list_services(cluster) if e.roles and not e.managed)
    obstacles = [*describe_active(cluster, unmanaged), *list_servers(survey, options)]
    return Depth.STORAGE if obstacles else options.depth, obstacles


def _describe_steps(
    cluster: Cluster, survey: Survey, depth: Depth, order: Sequence[str]
) -> Iterator[str]:
    if list_active_vms(cluster):
        yield "the guests shut down in the order of their constraints, and none migrates"
    if depth >= Depth.STORAGE and (services := list_active_services(cluster)):
        yield f"once no guest runs, Pacemaker stops {some_of(services)}"
    if depth >= Depth.PACEMAKER:
        yield "Pacemaker stops on all nodes, and then corosync"
        if any(each.was_enabled for each in survey.nodes):
            yield "Pacemaker is disabled at boot until the start, so that no late node is fenced"
    if depth is Depth.NODES:
        yield f"vmferry powers off {all_of(order)}"
    yield f"the cluster remembers what ran where, for `{START_CLUSTER}`"


def _list_warnings(cluster: Cluster, survey: Survey, own: str | None) -> Iterator[str]:
    if migrating := [each.vm for each in cluster.migrations]:
        yield f"the shutdown first waits for the migration of {some_of(migrating)}"
    for name in survey.absent:
        yield f"{name} does not answer, and is left out"
    if own is not None:
        yield f"vmferry runs on {own}, and will end when it powers that node off last"
