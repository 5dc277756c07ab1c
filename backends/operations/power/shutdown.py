"""Shut the cluster down: guests, then storage, then Pacemaker, then the nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain

from msgspec import Struct

from backends.analysis.stops import stopped_guests, why_fenced
from backends.model import commands
from backends.model.cluster import Cluster
from backends.model.errors import Refused, VmferryError, WorkflowFailed
from backends.model.fencings import list_new_fencings
from backends.model.plan import Action, ActionKind, Command
from backends.model.replace import replace
from backends.model.shutdown import START_CLUSTER, NodeMark
from backends.model.text import all_of, some_of, with_reason
from backends.operations.core.completion import complete
from backends.operations.core.marks import new_owner
from backends.operations.core.proposal import Context, Level, Proposal, Remark
from backends.operations.core.run import Run
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import Stage, is_calm
from backends.operations.power import edits, nodes
from backends.operations.power.journal import DOING, journaled
from backends.operations.power.obstacles import Survey, survey_nodes
from backends.operations.power.options import Depth, ShutdownOptions
from backends.operations.rescue.supervision import supervise

_KIND = "shutdown-cluster"
_IDLE_S = 30.0
"""What an idle cluster has not begun to stop after this long will not stop."""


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
        doing=DOING[_KIND],
        hazard="shut down the cluster",
        words=("SHUTDOWN",),
        version=cluster.version,
        stops_cluster=True,
    )
    depth, obstacles = _limit_depth(cluster, survey, options)
    writes = edits.stop_vms(cluster, owner)
    if depth >= Depth.STORAGE:
        writes += edits.stop_services(cluster, owner)
    if refusal := _why_not_now(cluster, has_writes=bool(writes)):
        return replace(draft, refusal=refusal)
    actions = await predict_side_effects(backend, writes) if writes else ()
    if refusal := _why_harmful(cluster, actions):
        return replace(draft, refusal=refusal)
    groups, own = await nodes.order_nodes(backend, [each.node for each in survey.nodes])
    order, later = [*chain(*groups)], list[Command]()
    if depth >= Depth.PACEMAKER:
        later += _mark_nodes(survey.nodes, cluster)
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


def _limit_depth(
    cluster: Cluster, survey: Survey, options: ShutdownOptions
) -> tuple[Depth, Sequence[str]]:
    """Return how far the shutdown is expected to get, and what will end it there."""
    left = (vm.id for vm in cluster.vms if edits.why_unstoppable(cluster, vm))
    obstacles = [*_describe_active(cluster, left), *survey.other_guests]
    if options.depth is Depth.GUESTS or (obstacles := [*obstacles, *survey.leases]):
        return Depth.GUESTS, obstacles
    unmanaged = (e.id for e in edits.list_services(cluster) if e.roles and not e.managed)
    obstacles = [*_describe_active(cluster, unmanaged), *_list_servers(survey, options)]
    return Depth.STORAGE if obstacles else options.depth, obstacles


def _list_servers(survey: Survey, options: ShutdownOptions) -> Sequence[str]:
    return () if options.is_storage_prepared else survey.servers


def _why_not_now(cluster: Cluster, *, has_writes: bool) -> str | None:
    silence = cluster.stale_pacemaker()
    if silence is not None and (has_writes or not cluster.shutdown):
        return f"Pacemaker does not answer on any node ({silence.reason})"
    if has_writes and cluster.maintenance:
        return "the cluster is in maintenance mode, so Pacemaker would stop nothing"
    if has_writes and cluster.quorum is False and cluster.no_quorum_policy != "ignore":
        return "the cluster has no quorum, so other nodes might keep running the VMs"
    return None


def _why_harmful(cluster: Cluster, actions: Sequence[Action]) -> str | None:
    """Return why the stops are refused, if they would fence a node or move or start a VM."""
    for each in actions:
        is_placed = cluster.vm(each.resource) and each.target and not each.is_blocked
        if each.kind is ActionKind.FENCE or (is_placed and not cluster.migration(each.resource)):
            return f"Pacemaker would {each}{f' ({each.reason})' if each.reason else ''}"
    return why_fenced(cluster, stopped_guests(cluster, actions))


def _describe_steps(
    cluster: Cluster, survey: Survey, depth: Depth, order: Sequence[str]
) -> Iterator[str]:
    if _list_active_vms(cluster):
        yield "the guests shut down in the order of their constraints, and none migrates"
    if depth >= Depth.STORAGE and (services := _list_active_services(cluster)):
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


def _list_active_vms(cluster: Cluster) -> list[str]:
    return [vm.id for vm in cluster.vms if vm.nodes or vm.id in cluster.busy_resources]


def _list_active_services(cluster: Cluster) -> list[str]:
    return [each.id for each in edits.list_services(cluster) if each.roles or each.pending]


def _describe_active(cluster: Cluster, names: Iterable[str]) -> Iterator[str]:
    by_reason: dict[str | None, list[str]] = {}
    for name in names:
        vm, service = cluster.vm(name), cluster.resource(name)
        why = edits.why_unstoppable(cluster, vm) if vm else None
        by_reason.setdefault(
            "it is unmanaged" if service and not service.managed else why, []
        ).append(name)
    for why, group in by_reason.items():
        listed = some_of(group)
        yield f"{listed} cannot be stopped ({why})" if why else f"{listed} did not stop"


def _mark_nodes(marks: Sequence[NodeMark], cluster: Cluster) -> list[Command]:
    known = {each.node for each in cluster.shutdown.nodes}
    due = () if cluster.stale_pacemaker() else (each for each in marks if each.node not in known)
    return [*map(commands.mark_for_shutdown, due)]


async def _run(proposal: Proposal[ShutdownPlan], run: Run) -> None:
    shutdown = _Shutdown(proposal, run)
    try:
        await shutdown.carry_out()
    except VmferryError as error:
        if not run.cluster.shutdown and not isinstance(error, WorkflowFailed):
            raise
        raise WorkflowFailed(
            with_reason(f"the shutdown has ended early{shutdown.progress}", error.text),
            fix=f"{error.fix or 'resolve that'}, then repeat the shutdown; "
            f"`{START_CLUSTER}` reverts it",
        ) from error


class _Shutdown:
    """One run of a shutdown. Each step finds out what is left to do, so it can be repeated."""

    def __init__(self, proposal: Proposal[ShutdownPlan], run: Run) -> None:
        self._options, self._commands = proposal.plan.options, proposal.plan.commands
        self._run = run.allowing(proposal.stopped)
        self._earlier_fencing = run.cluster.fencing
        self.progress = ""
        """How far it has got, for the message of a failure."""

    async def carry_out(self) -> None:
        run, depth = self._run, self._options.depth
        if run.cluster.stale_pacemaker() is None:
            await run.require_permission(self._commands)
        async with supervise(run):
            with journaled(run, _KIND) as part:
                survey = await self._stop_resources(part)
        result = (
            "all guests have stopped"
            if depth is Depth.GUESTS
            else "all guests and storage have stopped"
        )
        enabled: list[str] = []
        if depth >= Depth.PACEMAKER:
            enabled = await nodes.try_round(run, nodes.plan_disabling(run.cluster, survey.nodes))
            await nodes.send_rounds(run, nodes.plan_stop(run.cluster, survey.nodes))
            self.progress, result = (
                ", after Pacemaker",
                "all guests, storage and Pacemaker have stopped",
            )
        if depth is Depth.NODES:
            await self._power_off(names := [each.node for each in survey.nodes])
            result += f", and {all_of(names)} {'are' if names[1:] else 'is'} powering off"
        if enabled:
            result += f"; Pacemaker may start at boot on {all_of(enabled)}, and fence a late node"
        new = list_new_fencings(self._earlier_fencing, run.cluster.fencing)
        for name in sorted({each.node for each in new if each.status == "success"}):
            result += f"; {name} was fenced meanwhile"
        result += "".join(f"; {name} did not answer" for name in survey.absent)
        run.say(Stage.DONE, f"{result}. `{START_CLUSTER}` starts the cluster again")

    async def _stop_resources(self, run: Run) -> Survey:
        owner, depth = run.life.owner, self._options.depth
        await _stop(run, partial(edits.stop_vms, owner=owner), _list_active_vms)
        self.progress = ", before the storage"
        survey = await _require_no_guests(run)
        if depth is Depth.GUESTS:
            return survey
        _require_none(survey.leases, "leave the lockspace with `sanlock client rem_lockspace`")
        self.progress = ", after the guests"
        await _stop(
            run.allowing(()), partial(edits.stop_services, owner=owner), _list_active_services
        )
        survey = await _require_no_guests(run)
        _require_none(survey.lockspaces, "unmount or deactivate that on all nodes")
        servers = _list_servers(survey, self._options)
        _require_none(servers, "follow the storage's manual, add --storage-prepared")
        self.progress = ", after the storage"
        if depth >= Depth.PACEMAKER:
            for command in _mark_nodes(survey.nodes, run.cluster):
                await run.allowing(()).change(command, Stage.PREPARING)
            _require_still_stopped(run.cluster)
        return survey

    async def _power_off(self, names: Sequence[str]) -> None:
        """Power off all nodes, even if that fails for one: nothing runs on them any more."""
        run, command = self._run, self._options.command
        groups, own = await nodes.order_nodes(run.backend, names)
        failures: list[str] = []
        for group in groups:
            if own in group:
                last = f"vmferry ends with {own}. `{START_CLUSTER}` starts the cluster again"
                run.say(Stage.CHANGING, "; ".join((*failures, last)))
            steps = (nodes.power_off(run, name, command, waits=name != own) for name in group)
            failures += filter(None, await asyncio.gather(*steps))
        _require_none(failures, "check the command that powers a node off")


async def _stop(
    run: Run, write: Callable[[Cluster], edits.Write], list_active: Callable[[Cluster], list[str]]
) -> None:
    """Disable resources, and wait until they have stopped. Raises `VmferryError`."""

    async def check() -> None:
        actions = await predict_side_effects(run.backend, write(run.cluster))
        if why := _why_not_now(run.cluster, has_writes=True) or _why_harmful(run.cluster, actions):
            raise Refused(why)

    if write(run.cluster):
        await run.change(write, Stage.CHANGING, check=check)
    elif run.cluster.stale_pacemaker() and not list_active(run.cluster):
        return
    if active := list_active(run.cluster):
        run.say(Stage.FOLLOWING, f"waiting for {some_of(active)} to stop")
    while not await run.until(
        lambda now: is_calm(now) and not list_active(now), within_s=_IDLE_S, idle=True
    ):
        before, active = active, list_active(run.cluster)
        if len(active) >= len(before) or all(_is_left(run.cluster, name) for name in active):
            unclean = (f"{each.name} is unclean" for each in run.cluster.nodes if each.unclean)
            _require_none(
                [*unclean, *_describe_active(run.cluster, active)], "see `vmferry status`"
            )


def _is_left(cluster: Cluster, name: str) -> bool:
    vm = cluster.vm(name)
    return vm is not None and edits.why_unstoppable(cluster, vm) is not None


async def _require_no_guests(run: Run) -> Survey:
    survey = await survey_nodes(run.backend)
    known = (f"{vm} still runs on {node}" for vm, node in survey.guests.items())
    _require_none([*known, *survey.other_guests], "make sure that no guest runs there")
    _require_none([] if survey.nodes else ["no node answers"], "check the network")
    _require_still_stopped(run.cluster)
    return survey


def _require_still_stopped(cluster: Cluster) -> None:
    if enabled := [vm.id for vm in cluster.vms if not vm.is_disabled]:
        raise WorkflowFailed(f"somebody has enabled {some_of(enabled)} meanwhile")


def _require_none(obstacles: Sequence[str], fix: str) -> None:
    if obstacles:
        raise WorkflowFailed("; ".join(obstacles), fix=fix)
