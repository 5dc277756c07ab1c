"""Runs a shutdown that has time: it ends early rather than harm a guest or fence a node."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial

from backends.model.cluster import Cluster
from backends.model.errors import ClusterStopped, Refused, VmferryError, WorkflowFailed
from backends.model.fencings import list_new_fencings
from backends.model.plan import Command
from backends.model.shutdown import START_CLUSTER
from backends.model.text import all_of, some_of, with_reason
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import is_calm
from backends.operations.supervising.lifecycle import supervise
from backends.operations.workflows.power import edits, nodes
from backends.operations.workflows.power.deadline.domain_states import list_destroyed
from backends.operations.workflows.power.journal import journaled
from backends.operations.workflows.power.shutdown.guests import list_forced, plan_resume
from backends.operations.workflows.power.shutdown.node_survey import (
    Survey,
    list_still_updating,
    survey_nodes,
)
from backends.operations.workflows.power.shutdown.obstacles import EarlyEnd, Obstacle
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.power.shutdown.preconditions import (
    describe_active,
    describe_update,
    list_active_services,
    list_active_vms,
    list_servers,
    why_cannot_begin,
    why_harmful,
)

OVERTAKEN = "another shutdown may already be running; if the nodes stay on, repeat the shutdown"
"""The advice if Pacemaker ends meanwhile. Starting it, as is usual, could fence a node."""
_KIND = "shutdown-cluster"
_IDLE_S = 30.0
"""What an idle cluster has not begun to stop after this long will not stop."""


async def shut_down_carefully(
    options: ShutdownOptions, planned: Sequence[Command], run: Run
) -> None:
    """Carry out a shutdown without a deadline, which ends early rather than harm a guest.
    `planned`: the commands for which it needs permission."""
    shutdown = _Shutdown(options, planned, run)
    try:
        await shutdown.carry_out()
    except VmferryError as error:
        if isinstance(error, ClusterStopped) or shutdown.has_lost_pacemaker:
            raise WorkflowFailed(shutdown.describe_failure(error), fix=OVERTAKEN) from error
        if not run.cluster.shutdown and not isinstance(error, WorkflowFailed):
            raise
        raise WorkflowFailed(
            shutdown.describe_failure(error),
            fix=f"{error.fix or 'resolve that'}, then repeat the shutdown; "
            f"to revert it, run `{START_CLUSTER}`",
        ) from error


class _Shutdown:
    """One run of a shutdown. Each step finds out what is left to do, so it can be repeated."""

    def __init__(self, options: ShutdownOptions, planned: Sequence[Command], run: Run) -> None:
        self._options, self._commands = options, planned
        self._run = run
        self._until = options.depth.name.lower()
        self._before = run.cluster
        self._forced: list[str] = []
        self._progress = EarlyEnd.AMONG_GUESTS

    @property
    def has_lost_pacemaker(self) -> bool:
        """Whether Pacemaker has ended during a shutdown, before this run came to stop it."""
        now = self._run.cluster
        if self._before.stale_pacemaker() or self._progress >= EarlyEnd.AFTER_STORAGE:
            return False
        return bool(now.shutdown and now.stale_pacemaker())

    def describe_failure(self, error: VmferryError) -> str:
        """Say how far the shutdown has got, why it has ended, and what harm was done."""
        what = with_reason(f"the shutdown ended early, {self._progress.text}", error.text)
        return "; ".join((what, *self._list_harm()))

    def _list_harm(self) -> list[str]:
        """Return a clause for each node that was fenced, and one for the guests forced off."""
        new = list_new_fencings(self._before.fencing, self._run.cluster.fencing)
        fenced = sorted({each.node for each in new if each.status == "success"})
        harm = [f"{name} was fenced during the shutdown" for name in fenced]
        if self._forced:
            harm.append(f"{all_of(self._forced)} had to be forced off, without a clean shutdown")
        return harm

    async def carry_out(self) -> None:
        """Stop guests, storage, Pacemaker and nodes, as far as the operator has asked."""
        run, depth = self._run, self._options.depth
        if obstacle := why_cannot_begin(run.cluster, depth, has_writes=False):
            raise Refused(obstacle.text)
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
            self._progress = EarlyEnd.AFTER_PACEMAKER
            result = "all guests, storage and Pacemaker have stopped"
        if depth is Depth.NODES:
            names = [each.node for each in survey.nodes]
            await self._power_off(names, await list_still_updating(run.backend, survey.updating))
            result += f", and {all_of(names)} {'are' if names[1:] else 'is'} powering off"
        if enabled:
            result += f"; Pacemaker may start at boot on {all_of(enabled)}, and fence a slow node"
        result = "; ".join((result, *self._list_harm()))
        result += "".join(f"; {name} did not respond" for name in survey.absent)
        run.say(Stage.DONE, f"{result}. To start the cluster again, run `{START_CLUSTER}`")

    async def _stop_resources(self, run: Run) -> Survey:
        """Stop the guests, then the storage, and save the nodes' state in the CIB, as far as the
        operator has asked. Return the last survey of the nodes."""
        owner, depth = run.life.owner, self._options.depth
        await self._stop_guests(run)
        survey = await _require_no_guests(run)
        if depth is Depth.GUESTS:
            return survey
        self._progress = EarlyEnd.AFTER_GUESTS
        _require_none(survey.leases, "leave the lockspace with `sanlock client rem_lockspace`")
        self._progress = EarlyEnd.AMONG_STORAGE
        await _stop(
            run.allowing(()),
            partial(edits.stop_services, owner=owner, until=self._until),
            list_active_services,
        )
        survey = await _require_no_guests(run)
        _require_none(survey.lockspaces, "unmount or deactivate that on all nodes")
        servers = list_servers(survey, self._options)
        _require_none(servers, "prepare the storage as its manual says, add --storage-prepared")
        self._progress = EarlyEnd.AFTER_STORAGE
        if depth >= Depth.PACEMAKER:
            for command in edits.mark_nodes(run.cluster, survey.nodes, owner, until=self._until):
                await run.allowing(()).change(command, Stage.PREPARING)
            _require_still_stopped(run.cluster)
        return survey

    async def _stop_guests(self, run: Run) -> None:
        """Resume the paused guests, stop all VMs, and note which ones were forced off."""
        write = partial(edits.stop_vms, owner=run.life.owner, until=self._until)
        if plan_resume(run.cluster) or run.cluster.migrations:
            await run.wait_for_migrations()  # A guest may arrive paused.
            await _require_harmless(run, write)
            resumes = plan_resume(run.cluster)
            await nodes.try_round(run, [resumes[vm] for vm in resumes if vm in run.stoppable])
        try:
            await _stop(run, write, list_active_vms)
        finally:
            # The operation history ends with Pacemaker.
            self._forced = list_forced(self._before, run.cluster)
        # The agent also cuts the power at once if libvirt refuses to shut a guest down.
        destroyed = await asyncio.gather(*(self._list_destroyed(e.name) for e in run.cluster.nodes))
        self._forced = sorted(set(self._forced).union(*destroyed))

    async def _list_destroyed(self, node: str) -> list[str]:
        """Return the VMs of this node that libvirt's log shows as forced off."""
        vms = {vm.domain or vm.id: vm.id for vm in self._before.vms if node in vm.nodes}
        if not vms:
            return []
        return [vms[name] for name in await list_destroyed(self._run.backend, node, vms)]

    async def _power_off(self, names: Sequence[str], updating: Sequence[str]) -> None:
        """Power off all nodes, even if that fails for one: nothing runs on them any more. A node
        that is `updating` stays on, since it might not boot with half an update."""
        run, command = self._run, self._options.command
        due = [name for name in names if name not in updating]
        groups, own = await nodes.order_nodes(run.backend, due)
        spared = [f"{describe_update(name)}, which stays on" for name in updating]
        failures: list[str] = []
        for group in groups:
            if own in group:
                last = (
                    f"vmferry will exit when {own} powers off. "
                    f"To start the cluster again, run `{START_CLUSTER}`"
                )
                run.say(Stage.CHANGING, "; ".join((*failures, *spared, *self._list_harm(), last)))
            steps = (nodes.power_off(run, name, command, waits=name != own) for name in group)
            failures += filter(None, await asyncio.gather(*steps))
        if failures:
            _require_none([*failures, *spared], "check the command that powers a node off")
        _require_none(spared, "wait for the update to finish")


async def _require_harmless(run: Run, write: Callable[[Cluster], edits.Write]) -> None:
    """Raise `Refused` if the cluster cannot stop resources now, or if the write would fence a node,
    or move or start a VM."""
    actions = await predict_side_effects(run.backend, write(run.cluster))
    if obstacle := why_cannot_begin(run.cluster, Depth.GUESTS, has_writes=True):
        raise Refused(obstacle.text)
    if why := why_harmful(run.cluster, actions):
        raise Refused(why)


async def _stop(
    run: Run, write: Callable[[Cluster], edits.Write], list_active: Callable[[Cluster], list[str]]
) -> None:
    """Disable resources, and wait until they have stopped. Raises `VmferryError`."""
    if write(run.cluster):
        await run.change(write, Stage.CHANGING, check=partial(_require_harmless, run, write))
    elif run.cluster.stale_pacemaker() and not list_active(run.cluster):
        return
    if active := list_active(run.cluster):
        run.say(Stage.FOLLOWING, f"waiting for {some_of(active)} to stop")
    while not await run.until(
        lambda now: is_calm(now) and not list_active(now), within_s=_IDLE_S, idle=True
    ):
        before, active = active, list_active(run.cluster)
        if len(active) >= len(before) or all(
            _is_unstoppable_vm(run.cluster, name) for name in active
        ):
            unclean = (f"{each.name} is unclean" for each in run.cluster.nodes if each.unclean)
            _require_none([*unclean, *describe_active(run.cluster, active)], "see `vmferry status`")


def _is_unstoppable_vm(cluster: Cluster, name: str) -> bool:
    """Return whether this is a VM that Pacemaker cannot stop."""
    vm = cluster.vm(name)
    return vm is not None and edits.why_unstoppable(cluster, vm) is not None


async def _require_no_guests(run: Run) -> Survey:
    """Survey the nodes, and raise `WorkflowFailed` unless it is certain that no guest runs."""
    survey = await survey_nodes(run.backend)
    known = (f"{vm} is running on {node}" for vm, node in survey.guests.items())
    _require_none([*known, *survey.other_guests], "make sure that no guest is running there")
    _require_none([] if survey.nodes else ["no node is responding"], "check the network")
    _require_still_stopped(run.cluster)
    return survey


def _require_still_stopped(cluster: Cluster) -> None:
    """Raise `WorkflowFailed` if a VM has been enabled again."""
    if enabled := [vm.id for vm in cluster.vms if not vm.is_disabled]:
        raise WorkflowFailed(f"someone enabled {some_of(enabled)} during the shutdown")


def _require_none(obstacles: Sequence[Obstacle | str], fix: str) -> None:
    """Raise `WorkflowFailed` with these obstacles, if there are any."""
    if obstacles:
        raise WorkflowFailed("; ".join(map(str, obstacles)), fix=fix)
