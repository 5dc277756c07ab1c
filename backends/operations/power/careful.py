"""Runs a shutdown that has time: it ends early rather than harm a guest or fence a node."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial

from backends.model.cluster import Cluster
from backends.model.errors import Refused, VmferryError, WorkflowFailed
from backends.model.fencings import list_new_fencings
from backends.model.plan import Command
from backends.model.shutdown import START_CLUSTER
from backends.model.text import all_of, some_of, with_reason
from backends.operations.core.run import Run
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.steps import Stage, is_calm
from backends.operations.power import edits, nodes
from backends.operations.power.checks import (
    describe_active,
    list_active_services,
    list_active_vms,
    list_servers,
    mark_nodes,
    why_harmful,
    why_not_now,
)
from backends.operations.power.journal import journaled
from backends.operations.power.obstacles import Survey, survey_nodes
from backends.operations.power.options import Depth, ShutdownOptions
from backends.operations.rescue.supervision import supervise

_KIND = "shutdown-cluster"
_IDLE_S = 30.0
"""What an idle cluster has not begun to stop after this long will not stop."""


async def shut_down_carefully(
    options: ShutdownOptions, planned: Sequence[Command], run: Run
) -> None:
    """Carry out the shutdown. `planned`: the commands for which it needs permission."""
    shutdown = _Shutdown(options, planned, run)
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

    def __init__(self, options: ShutdownOptions, planned: Sequence[Command], run: Run) -> None:
        self._options, self._commands = options, planned
        self._run = run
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
        await _stop(run, partial(edits.stop_vms, owner=owner), list_active_vms)
        self.progress = ", before the storage"
        survey = await _require_no_guests(run)
        if depth is Depth.GUESTS:
            return survey
        _require_none(survey.leases, "leave the lockspace with `sanlock client rem_lockspace`")
        self.progress = ", after the guests"
        await _stop(
            run.allowing(()), partial(edits.stop_services, owner=owner), list_active_services
        )
        survey = await _require_no_guests(run)
        _require_none(survey.lockspaces, "unmount or deactivate that on all nodes")
        servers = list_servers(survey, self._options)
        _require_none(servers, "follow the storage's manual, add --storage-prepared")
        self.progress = ", after the storage"
        if depth >= Depth.PACEMAKER:
            for command in mark_nodes(survey.nodes, run.cluster):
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
        if why := why_not_now(run.cluster, has_writes=True) or why_harmful(run.cluster, actions):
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
            _require_none([*unclean, *describe_active(run.cluster, active)], "see `vmferry status`")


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
