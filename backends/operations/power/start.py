"""Start a cluster that was shut down: Pacemaker, then storage, then the VMs that ran."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.hosts import why_start_fails
from backends.backend import Backend
from backends.model import commands
from backends.model.cluster import VM, Cluster, VMState
from backends.model.consent import MigrationTerms
from backends.model.errors import Refused, Unknown, VmferryError, WorkflowFailed
from backends.model.overview import Fate, Row
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.shutdown import START_CLUSTER
from backends.model.text import all_of, some_of, span_text, with_reason
from backends.operations.core.completion import complete
from backends.operations.core.copies import rule_out_copies
from backends.operations.core.facts import Judgement, confirm_facts
from backends.operations.core.losses import find_losses, require_accepted
from backends.operations.core.overview import fit_rows
from backends.operations.core.proposal import Context, Proposal, Remark
from backends.operations.core.run import Check, Run
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.sizes import read_sizes
from backends.operations.core.steps import Stage, is_calm, settled
from backends.operations.power import edits, nodes, readiness
from backends.operations.power.disks import find_start_faults
from backends.operations.power.journal import DOING, journaled
from backends.operations.reboot.boot_id import boot_ids
from backends.operations.rescue.supervision import supervise

AT_ONCE = 3
WAIT_S = 900
NOT_SHUT_DOWN = "the cluster is not shut down"
_KIND = "start-cluster"
_NO_ROOM = "too little free memory"
_EXAMINE_EVERY_S = 10.0
_CALM_WITHIN_S = 30.0
_UP = (VMState.RUNNING, VMState.PAUSED, VMState.MIGRATING)


class StartOptions(Struct, frozen=True):
    at_once: int = AT_ONCE
    wait_s: float = WAIT_S
    """The limit of each wait: for the nodes, for Pacemaker, and for storage."""
    without: tuple[str, ...] = ()
    """The nodes and resources that are not waited for."""
    may_overfill: bool = False
    """Whether the operator has accepted it beforehand, also where the plan cannot foresee it."""


class StartPlan(Struct, frozen=True):
    options: StartOptions
    nodes: tuple[str, ...]
    homes: Mapping[str, str]
    """The VMs that ran before the shutdown, with their nodes."""
    commands: tuple[Command, ...] = ()
    """With edits in place of patches, for the check of permissions."""
    misfits: tuple[Row, ...] = ()
    """The VMs that stay stopped, because they would overfill another node than their own."""


async def propose_start(context: Context, options: StartOptions) -> Proposal[StartPlan]:
    """Plan what is left of the start. The scheduler and the nodes are asked before each step,
    because neither may be running yet. If VMs would overfill another node than their own, the
    fallback starts the others. Raises `Unknown`."""
    cluster = context.backend.cluster
    for name in options.without:
        if cluster.node(name) is None and cluster.resource(name) is None:
            raise Unknown(f"no node or storage resource {name!r} in this cluster")
    expected = (n for n in readiness.list_expected_nodes(cluster) if n not in options.without)
    plan = StartPlan(options, tuple(expected), edits.list_homes(cluster))
    targets = await _predict_targets(context.backend, plan)
    sized = await read_sizes(context.backend, targets)
    whole = await _propose(context, plan, targets, sized)
    if not whole.overfilled or whole.overview is None:
        return whole
    misfits = (replace(r, target=None) for r in whole.overview.rows if r.fate is Fate.NO_ROOM)
    part = await _propose(context, replace(plan, misfits=tuple(misfits)), targets, sized)
    # What still overfills a node has run there before, or is left out when its turn comes.
    part = replace(part, label="Start the others", overfilled=())
    return replace(whole, label="Start and overfill", fallback=part)


async def _predict_targets(backend: Backend, plan: StartPlan) -> dict[str, str | None]:
    """Return the node on which each due VM will start, or `None` if that is not known yet."""
    cluster, without = backend.cluster, plan.options.without
    homes = {vm: plan.homes[vm] for vm in _list_due(cluster, plan)}
    hosts = {node.name for node in cluster.nodes if node.can_host}
    hosts.update(readiness.list_outside(cluster, plan.nodes))
    displaced = [vm for vm, home in homes.items() if home in without or home not in hosts]
    targets: dict[str, str | None] = {**homes, **dict.fromkeys(displaced)}
    if displaced and not readiness.find_missing_members(cluster, plan.nodes):
        writes = (*edits.start_services(cluster), *edits.start_vms(homes, cluster))
        actions = await predict_side_effects(backend, writes)
        targets |= {a.resource: a.target for a in actions if a.revives and a.resource in displaced}
    return targets


async def _propose(
    context: Context, plan: StartPlan, targets: Mapping[str, str | None], sized: tuple[VM, ...]
) -> Proposal[StartPlan]:
    cluster, options = context.backend.cluster, plan.options
    needs = await run_in_thread(readiness.read_needs, await context.backend.configuration())
    left = {row.vm for row in plan.misfits}
    due = [vm for vm in _list_due(cluster, plan) if vm not in left]
    batches = readiness.plan_batches(due, needs, options.at_once)
    refusal = None if cluster.shutdown else NOT_SHUT_DOWN
    if cluster.maintenance and not cluster.stale_pacemaker():
        refusal = refusal or "the cluster is in maintenance mode, so Pacemaker would start nothing"
    planned = chain(
        *nodes.plan_start(cluster, readiness.list_outside(cluster, plan.nodes)),
        nodes.plan_enabling(cluster, plan.nodes),
        _unmark_nodes(cluster, plan.nodes),
        edits.start_services(cluster),
        *(edits.start_vms(batch, cluster) for batch in batches),
        edits.remove_marks(left, cluster),
    )
    plan = replace(plan, commands=() if refusal else tuple(planned))
    draft = Proposal(
        context=context,
        plan=plan,
        run=_run,
        goal=partial(_describe_down, plan.homes),
        name="",
        title="Start the cluster",
        label="Start",
        doing=DOING[_KIND],
        refusal=refusal,
        commands=plan.commands,
        effects=() if refusal else tuple(map(Remark, _describe_steps(cluster, plan))),
        warnings=tuple(_list_warnings(cluster, plan)),
        rows=() if refusal else tuple(_list_rows(cluster, plan, targets)),
        sized=sized,
        newcomers=tuple(vm for vm in due if targets.get(vm) != plan.homes[vm]),
        version=cluster.version,
    )
    return await complete(draft)


def _list_due(cluster: Cluster, plan: StartPlan) -> list[str]:
    return [name for name in edits.list_disabled(cluster) if name in plan.homes]


def _unmark_nodes(cluster: Cluster, names: Collection[str]) -> list[Command]:
    return [commands.unmark_for_shutdown(e.node) for e in cluster.shutdown.nodes if e.node in names]


def _list_rows(
    cluster: Cluster, plan: StartPlan, targets: Mapping[str, str | None]
) -> Iterator[Row]:
    disabled, misfits = edits.list_disabled(cluster), {row.vm: row for row in plan.misfits}
    for vm in cluster.vms:
        if vm.id in disabled and vm.id in plan.homes:
            target = targets.get(vm.id)
            why = _explain_displacement(plan, plan.homes[vm.id], target)
            yield misfits.get(vm.id) or Row(vm.id, Fate.STARTS, target=target, why=why)
        elif vm.is_disabled and vm.id not in disabled:
            yield Row(vm.id, Fate.STAYS, why="was stopped before the shutdown")


def _explain_displacement(plan: StartPlan, home: str, target: str | None) -> str:
    if target == home:
        return ""
    state = "is not waited for" if home in plan.options.without else "cannot run VMs now"
    choice = "" if target else ", so Pacemaker will choose the node"
    return f"{home} {state}{choice}"


def _describe_steps(cluster: Cluster, plan: StartPlan) -> Iterator[str]:
    yield str(cluster.shutdown)
    if outside := readiness.list_outside(cluster, plan.nodes):
        yield f"vmferry waits for {all_of(outside)}, and then starts Pacemaker there"
    if nodes.plan_enabling(cluster, plan.nodes):
        yield "Pacemaker is enabled at boot again"
    if services := [name for name in edits.list_disabled(cluster) if not cluster.vm(name)]:
        yield f"Pacemaker starts {some_of(services)} before the VMs"
    if _list_due(cluster, plan):
        yield f"the VMs start where they ran, {plan.options.at_once} at a time"


def _list_warnings(cluster: Cluster, plan: StartPlan) -> Iterator[str]:
    for name in readiness.list_outside(cluster, plan.options.without):
        is_unseen = cluster.stale_pacemaker() or not cluster.quorum
        fencing = f"Pacemaker will fence {name} if it is missing, and " if is_unseen else ""
        yield f"{fencing}the VMs of {name} will start elsewhere"
    for name, mark in edits.list_disabled(cluster).items():
        if not mark.nodes and cluster.vm(name):
            yield f"{name} was down but not disabled, so Pacemaker may start it at the end"


def _describe_down(names: Collection[str], cluster: Cluster) -> list[str]:
    down = [vm.id for vm in cluster.vms if vm.id in names and vm.state not in _UP]
    return [f"{some_of(down)} {'are' if down[1:] else 'is'} not running"] if down else []


async def _run(proposal: Proposal[StartPlan], run: Run) -> None:
    before = run.cluster.version
    try:
        with journaled(run, _KIND) as part:
            await _Start(proposal, part).carry_out()
    except VmferryError as error:
        is_unchanged = run.cluster.version == before and not isinstance(error, WorkflowFailed)
        if is_unchanged or not run.cluster.shutdown:
            raise
        raise WorkflowFailed(
            with_reason("the start is incomplete", error.text),
            fix=f"{error.fix or 'resolve that'}, then repeat `{START_CLUSTER}`",
        ) from error


class _Start:
    """One run of a start. Each step finds out what is left to do, so it can be repeated."""

    def __init__(self, proposal: Proposal[StartPlan], run: Run) -> None:
        self._run, self._backend, self._proposal = run, run.backend, proposal
        self._plan, self._options = proposal.plan, proposal.plan.options
        self._needs: readiness.Needs = {}
        self._started: set[str] = set()
        self._before = run.cluster
        """The state before the first VM started. A guest takes its memory only bit by bit."""
        self._sized = {vm.id: vm for vm in proposal.sized}

    async def carry_out(self) -> None:
        run, homes = self._run, self._plan.homes
        disabled = await self._start_nodes()
        if edits.list_homes(run.cluster).keys() - homes.keys():
            raise WorkflowFailed("the cluster remembers more VMs than the plan has shown")
        self._needs = await run_in_thread(readiness.read_needs, await self._backend.configuration())
        await self._change(edits.start_services)
        await self._wait_for(self._find_missing_services)
        left = await self._start_vms()
        await run.until(is_calm, within_s=_CALM_WITHIN_S, idle=True)
        await settled(self._backend, homes)
        await self._change(partial(self._remove_marks, left))
        by_reason: dict[str, list[str]] = {}
        for vm, why in left.items():
            by_reason.setdefault(why, []).append(vm)
        failures = [f"vmferry did not start {some_of(v)} ({why})" for why, v in by_reason.items()]
        if failures := [*failures, *_describe_down(homes.keys() - left, run.cluster)]:
            fix = "resolve that, or use `vmferry start VM`" if left else "see `vmferry status`"
            if _NO_ROOM in by_reason:
                fix = "make room, or accept that a node is overfilled"
            raise WorkflowFailed("; ".join(failures), fix=fix)
        if disabled:
            raise WorkflowFailed(
                f"Pacemaker could not be enabled at boot on {all_of(disabled)}",
                fix="check `systemctl status corosync pacemaker` there",
            )
        away = [vm.id for vm in run.cluster.vms if homes.get(vm.id, vm.node) != vm.node]
        moved = f" ({some_of(away)} on a different node)" if away else ""
        up = edits.count_vms([vm.id for vm in run.cluster.vms if vm.state in _UP])
        run.say(Stage.DONE, f"the cluster is running again with {up}{moved}")

    async def _start_nodes(self) -> list[str]:
        """Start Pacemaker. Return the nodes where enabling it failed, which keep their marks."""
        run, names = self._run, self._plan.nodes

        async def find_silent() -> list[str]:
            found = await boot_ids(self._backend, readiness.list_outside(run.cluster, names))
            return [name for name, answer in found.items() if answer is None]

        async def find_outside() -> list[str]:
            return readiness.find_missing_members(run.cluster, names)

        await self._wait_for(find_silent)
        outside = readiness.list_outside(run.cluster, names)
        await nodes.send_rounds(run, nodes.plan_start(run.cluster, outside))
        await self._wait_for(find_outside)
        await run.require_permission(self._plan.commands)
        disabled = await nodes.try_round(run, nodes.plan_enabling(run.cluster, names))
        await run.until(is_calm, within_s=_CALM_WITHIN_S, idle=True)
        for command in _unmark_nodes(run.cluster, {*names} - {*disabled}):
            await run.change(command, Stage.CLEARING)
        return disabled

    async def _find_missing_services(self) -> list[str]:
        cluster, without = self._run.cluster, self._options.without
        members = readiness.find_missing_members(cluster, self._plan.nodes)
        return members or [*readiness.find_missing_services(cluster, self._needs, without)]

    async def _wait_for(self, find_missing: Callable[[], Awaitable[list[str]]]) -> None:
        if missing := await nodes.wait_for(self._run, find_missing, self._options.wait_s):
            raise WorkflowFailed(
                f"timed out after {span_text(self._options.wait_s)} waiting for {some_of(missing)}",
                fix="bring that up, or name the node or resource with --without",
            )

    async def _start_vms(self) -> dict[str, str]:
        """Start each VM once its disks are there. Return those that are left, with the reason."""
        end = time.monotonic() + self._options.wait_s
        refused = dict.fromkeys((row.vm for row in self._plan.misfits), _NO_ROOM)
        self._before = self._run.cluster
        reported: dict[str, str] = {}
        while True:
            done = {*refused, *self._started}
            due = [vm for vm in _list_due(self._run.cluster, self._plan) if vm not in done]
            faults = await self._find_faults(due)
            ready = [vm for vm in due if vm not in faults]
            for batch in readiness.plan_batches(ready, self._needs, self._options.at_once):
                refused |= await self._start_batch(batch, refused)
            if not faults or (not ready and time.monotonic() > end):
                return refused | faults
            if faults.keys() != reported.keys():
                reported, why = faults, next(iter(faults.values()))
                self._run.say(Stage.FOLLOWING, f"waiting to start {some_of([*faults])} ({why})")
            await asyncio.sleep(_EXAMINE_EVERY_S)

    async def _find_faults(self, vms: Sequence[str]) -> dict[str, str]:
        """Return why VMs would fail to start now, such as storage that Pacemaker does not manage.
        A failed start would ban the VM from its node."""
        is_ready = partial(readiness.can_be_examined, self._run.cluster, self._needs)
        homes = {vm: on for vm, on in self._plan.homes.items() if vm in vms and is_ready(vm, on)}
        faults = await find_start_faults(self._backend, homes) if homes else {}
        return faults | self._find_dependents([vm for vm in vms if vm not in faults], faults)

    def _find_dependents(self, vms: Sequence[str], left: Collection[str]) -> dict[str, str]:
        pairs = ((vm, first) for vm in vms for first in self._needs.get(vm, ()))
        return {vm: f"{first} has to start first" for vm, first in pairs if first in left}

    async def _start_batch(self, batch: Sequence[str], earlier: Collection[str]) -> dict[str, str]:
        """Start these VMs, and return those that were refused. `earlier` were refused before."""
        refused = self._find_dependents(batch, earlier)
        batch = [vm for vm in batch if vm not in refused]
        try:
            await self._change(partial(edits.start_vms, batch), partial(self._check, batch), batch)
        except Refused as error:
            if not batch[1:]:
                return refused | dict.fromkeys(batch, error.what)
            for vm in batch:
                refused |= await self._start_batch([vm], {*earlier, *refused})
        else:
            self._started.update(batch)
            await settled(self._backend, batch)
        return refused

    async def _check(self, batch: Sequence[str]) -> None:
        """Raise `Refused` if a guest already runs, or would lose data or lack memory on another
        node than its own. The marks stand in for the operation history, which has ended with the
        cluster."""
        backend, homes = self._backend, self._plan.homes
        self._require_no_new_shutdown(backend.cluster)
        actions = await predict_side_effects(backend, edits.start_vms(batch, backend.cluster))
        for why in filter(None, (why_start_fails(backend.cluster, each) for each in actions)):
            raise Refused(why)
        _, doubts = await rule_out_copies(backend, (), actions)
        away = tuple(a for a in actions if a.resource in batch and a.target != homes[a.resource])
        await confirm_facts(backend, Judgement(actions=away, not_checked=doubts))
        require_accepted((await find_losses(backend, (), away)).known, ())
        await self._require_room({each.resource: each.target for each in away})

    async def _require_room(self, away: Mapping[str, str | None]) -> None:
        """Raise `Refused` if these VMs overfill their targets without consent. The VMs that ran
        there before keep their room, even if they start later."""
        asked = {vm: to for vm, to in away.items() if to not in self._proposal.overfilled}
        if self._options.may_overfill or not asked:
            return
        now = {vm.id: vm.node for vm in self._run.cluster.vms if vm.node}
        due = {vm: now.get(vm, self._plan.homes[vm]) for vm in _list_due(self._before, self._plan)}
        targets = {vm: to for vm, to in {**due, **away}.items() if to in asked.values()}
        unread = {vm: to for vm, to in targets.items() if vm not in self._sized}
        self._sized |= {vm.id: vm for vm in await read_sizes(self._backend, unread)}
        rows = [Row(vm, Fate.STARTS, target=to) for vm, to in targets.items()]
        _, marked = fit_rows(self._before, rows, [*self._sized.values()], asked)
        if any(row.fate is Fate.NO_ROOM for row in marked):
            raise Refused(_NO_ROOM)

    def _remove_marks(self, left: Collection[str], cluster: Cluster) -> edits.Write:
        self._require_no_new_shutdown(cluster)
        return edits.remove_marks(left, cluster)

    def _require_no_new_shutdown(self, cluster: Cluster) -> None:
        """Raise `WorkflowFailed` if a shutdown has overtaken this start, and needs the marks."""
        if self._started and self._started <= edits.list_disabled(cluster).keys():
            raise WorkflowFailed("somebody has stopped the VMs again")

    async def _change(
        self,
        write: Callable[[Cluster], edits.Write],
        check: Check | None = None,
        checked: Collection[str] = (),
    ) -> None:
        """Send a write, with safeguards for any migration that it causes. `checked`: the VMs whose
        data `check` examines."""
        # The plan was made while the cluster was down, and could not know of any migration.
        run = replace(
            self._run, unchecked=checked, terms=MigrationTerms(self._proposal.context.policy)
        )
        if not write(run.cluster):
            return
        await self._backend.wait_for_answer()
        async with supervise(run):
            await run.change(write, Stage.CHANGING, check=check)
