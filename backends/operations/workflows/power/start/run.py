"""Carries out the start of a cluster."""

from __future__ import annotations

import asyncio
import shlex
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial

from backends.aio.threads import run_in_thread
from backends.analysis.health.holdups import find_pending, format_start
from backends.analysis.hosts import why_start_fails
from backends.model.cluster import Cluster
from backends.model.consent import MigrationTerms
from backends.model.errors import Refused, VmferryError, WorkflowFailed
from backends.model.overview import Fate, Row
from backends.model.plan import Command
from backends.model.power import SHUTDOWN_RUN
from backends.model.replace import replace
from backends.model.text import all_of, some_of, with_reason
from backends.operations.checks.feasibility import Judgement, confirm_facts
from backends.operations.checks.second_instances import rule_out_second_instances
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.checks.state_losses import find_losses, require_accepted
from backends.operations.planning.overview import fit_rows
from backends.operations.planning.proposal import Proposal
from backends.operations.planning.sizes import read_sizes
from backends.operations.progress import Stage
from backends.operations.sending.run import Check, Run
from backends.operations.states import is_calm, wait_until_settled
from backends.operations.supervising.lifecycle import supervise
from backends.operations.workflows.power import edits, nodes
from backends.operations.workflows.power.journal import journaled
from backends.operations.workflows.power.start import membership, readiness
from backends.operations.workflows.power.start.disks import find_start_faults
from backends.operations.workflows.power.start.leftovers import revert_leftovers
from backends.operations.workflows.power.start.plan import (
    IN_MAINTENANCE,
    KIND,
    UP,
    StartPlan,
    describe_down,
    list_domains,
    list_due,
    list_shutdowns,
)
from backends.operations.workflows.power.start.unmanaged_domains import start_domain
from backends.operations.workflows.reboot.boot_id import read_boot_ids

_NO_ROOM = "too little free memory"
_EXAMINE_EVERY_S = 10.0
_CALM_WITHIN_S = 30.0
_GIVEN_UP_AFTER_S = 60.0
"""At boot, a resource that an idle cluster has not started by then delays only its own VMs."""


async def run_start(proposal: Proposal[StartPlan], run: Run) -> None:
    """Carry out a confirmed start. If it fails halfway, the error says how to repeat it."""
    before = run.cluster.version
    try:
        with journaled(run, KIND) as part:
            await _Start(proposal, part).carry_out()
    except VmferryError as error:
        is_unchanged = run.cluster.version == before and not isinstance(error, WorkflowFailed)
        if is_unchanged or not run.cluster.shutdown:
            raise
        fix = error.fix or "resolve that"
        if not isinstance(error, membership.HeldUp):
            fix += f", then repeat `{format_start(proposal.plan.options.without)}`"
        raise WorkflowFailed(with_reason("the start is incomplete", error.text), fix=fix) from error


class _Start:
    """One run of a start. Each step finds out what is left to do, so it can be repeated."""

    def __init__(self, proposal: Proposal[StartPlan], run: Run) -> None:
        self._run, self._backend, self._proposal = run, run.backend, proposal
        self._plan, self._options = proposal.plan, proposal.plan.options
        self._needs: readiness.Needs = {}
        self._started: set[str] = set()
        self._before = run.cluster
        """The state before the first VM started. A guest takes its memory only bit by bit."""
        self._sized = {vm.id: vm for vm in proposal.table.sized}
        self._nodes = membership.NodeStart(
            run, self._plan.nodes, self._options.wait_s, self._require_no_new_shutdown
        )
        self._has_resumed = False
        self._late: list[str] = []
        """The resources that the VMs have not waited for any longer."""

    @property
    def _without(self) -> tuple[str, ...]:
        """The nodes and resources that the VMs do not wait for."""
        return (*self._options.without, *self._plan.reserved, *self._nodes.left_out)

    async def carry_out(self) -> None:
        """Start Pacemaker, the storage and the guests, remove the shutdown's attributes from the
        CIB, and report."""
        run = self._run
        not_enabled = await self._start_nodes()
        joined = [name for name in self._nodes.names if name not in not_enabled]
        await self._change_nodes(membership.note_return, joined)
        await self._start_services()
        refused, waiting = await self._start_vms()
        await run.until(is_calm, within_s=_CALM_WITHIN_S, idle=True)
        await wait_until_settled(self._backend, self._plan.homes)
        # A simultaneous start may have had more luck.
        disabled = edits.list_disabled(run.cluster)
        left = {vm: why for vm, why in (refused | waiting).items() if vm in disabled}
        late = self._nodes.admit_latecomers()
        not_enabled += await nodes.try_round(run, nodes.plan_enabling(run.cluster, late))
        joined = [name for name in self._nodes.names if name not in not_enabled]
        left_domains = await self._start_domains()
        await self._change_nodes(membership.unmark, joined)
        await self._change(partial(edits.remove_marks, {*left, *self._plan.reserved}))
        # Storage or a VM's own node may still come, so the unit's next attempt looks again.
        homeless = [vm for vm, home in self._plan.homes.items() if home in self._nodes.left_out]
        hopeless = [vm for vm, why in refused.items() if why != _NO_ROOM or vm not in homeless]
        given_up = hopeless if self._options.is_at_boot else [*left]
        await self._change(partial(edits.leave_to_operator, given_up))
        self._require_all_started(left | left_domains)
        if not_enabled:
            raise WorkflowFailed(
                f"Pacemaker could not be enabled at boot on {all_of(not_enabled)}",
                fix="check `systemctl status corosync pacemaker` there",
            )
        run.say(Stage.DONE, self._describe_success())

    def _require_all_started(self, left: Mapping[str, str]) -> None:
        """Raise `WorkflowFailed` with all guests and services that are down. `left`: the guests
        that vmferry did not start, each with the reason."""
        run, homes = self._run, self._plan.homes
        by_reason: dict[str, list[str]] = {}
        for vm, why in left.items():
            by_reason.setdefault(why, []).append(vm)
        failures = [f"vmferry did not start {some_of(v)} ({why})" for why, v in by_reason.items()]
        failures += describe_down(homes.keys() - left, run.cluster)
        late_services = filter(None, map(run.cluster.resource, self._late))
        if inactive := [each.id for each in late_services if not each.roles]:
            failures.append(f"{some_of(inactive)} did not start")
        if not failures:
            return

        if _NO_ROOM in by_reason:
            fix = "free some memory, or confirm that a node may be overfilled"
        elif pending := find_pending(run.cluster):
            fix = membership.format_steps(pending)
        elif left:
            vms = [name for name in left if run.cluster.vm(name)]
            by_hand = shlex.join(("vmferry", "start", ",".join(vms)))
            fix = f"resolve that, or use `{by_hand}`" if vms else "resolve that"
        else:
            fix = "see `vmferry status`"
        raise WorkflowFailed("; ".join(failures), fix=fix)

    def _describe_success(self) -> str:
        """Return the last line: how many VMs run, which have moved, and which nodes are missing."""
        cluster, homes = self._run.cluster, self._plan.homes
        running = [vm.id for vm in cluster.vms if vm.state in UP]
        text = f"the cluster is running again with {edits.count_vms(running)}"
        if away := [vm.id for vm in cluster.vms if vm.id in homes and homes[vm.id] != vm.node]:
            text += f" ({some_of(away)} on a different node)"
        if outside := readiness.list_outside(cluster, self._plan.nodes):
            text += f", but without {all_of(outside)}"
        return text

    async def _start_nodes(self) -> list[str]:
        """Start Pacemaker on the nodes, note in the CIB that the start has begun, and enable
        Pacemaker at boot again. Return the nodes where enabling it failed."""
        run = self._run
        if self._options.is_at_boot:
            await self._nodes.start_available()
        else:
            await self._nodes.start_all()
        names = self._nodes.names
        await run.require_permission([c for c in self._plan.commands if c.node in (None, *names)])
        await run.until(is_calm, within_s=_CALM_WITHIN_S, idle=True)
        self._require_no_new_shutdown()
        if edits.list_homes(run.cluster).keys() - {*self._plan.homes, *self._plan.reserved}:
            raise WorkflowFailed("the shutdown has recorded more VMs than the plan showed")
        boots = [*filter(None, (await read_boot_ids(self._backend, names)).values())]
        await self._change(partial(edits.note_start, boots, self._plan.reserved))
        self._has_resumed = True
        return await nodes.try_round(run, nodes.plan_enabling(run.cluster, names))

    async def _start_services(self) -> None:
        """Enable the storage and all other services, and wait for them."""
        run = self._run
        if run.cluster.maintenance and run.cluster.shutdown.resources:
            marked = [each.resource for each in run.cluster.shutdown.resources]
            await self._change(partial(edits.leave_to_operator, marked))
            raise WorkflowFailed(IN_MAINTENANCE, fix="end the maintenance mode")
        self._needs = await run_in_thread(readiness.read_needs, await self._backend.configuration())
        await revert_leftovers(run)
        await self._change(partial(edits.start_services, kept=self._plan.reserved))
        if self._options.is_at_boot:
            await self._wait_while_services_start()
        else:
            await self._nodes.require(self._find_missing_services)
        await run.supervisor.expectations.wait(run)  # A rule may need `pingd` on a VM's node.

    async def _find_missing_services(self) -> list[str]:
        """Name what the VMs still wait for: nodes or quorum, and after those the services."""
        cluster = self._run.cluster
        members = self._nodes.find_missing_members()
        return members or [*readiness.find_missing_services(cluster, self._needs, self._without)]

    async def _wait_while_services_start(self) -> None:
        """Wait for the storage and other non-VM resources, but go on without those that an idle
        Pacemaker does not start."""
        run, busy_at = self._run, time.monotonic()

        async def find_starting() -> list[str]:
            """Name what the VMs still wait for, or nothing once Pacemaker has been idle for too
            long."""
            nonlocal busy_at
            if not is_calm(run.cluster) or not readiness.has_quorum(run.cluster):
                busy_at = time.monotonic()
            is_given_up = time.monotonic() - busy_at > _GIVEN_UP_AFTER_S
            return [] if is_given_up else await self._find_missing_services()

        await self._nodes.wait_for(find_starting)
        membership.require_quorum(run.cluster)
        self._late = readiness.list_inactive_services(run.cluster, self._needs, self._without)
        if missing := await self._find_missing_services():
            run.say(Stage.FOLLOWING, f"continuing without {some_of(missing)}", is_note=True)

    async def _start_domains(self) -> dict[str, str]:
        """Start the guests without a resource. Return those that stay off, with the reasons."""
        left = {}
        for domain, node in list_domains(self._run.cluster, self._nodes.names):
            self._require_no_new_shutdown()
            if why := await start_domain(self._run, domain, node):
                left[domain] = why
        return left

    async def _start_vms(self) -> tuple[dict[str, str], dict[str, str]]:
        """Start each VM once its disks are there. Return those that were refused, and those that
        still wait, each with the reason."""
        end = time.monotonic() + self._options.wait_s
        refused = dict.fromkeys((row.vm for row in self._plan.misfits), _NO_ROOM)
        self._before = self._run.cluster
        reported: dict[str, str] = {}
        while True:
            self._require_no_new_shutdown()
            done = {*refused, *self._started}
            due = [vm for vm in list_due(self._run.cluster, self._plan) if vm not in done]
            faults = await self._find_faults(due)
            ready = [vm for vm in due if vm not in faults]
            for batch in readiness.plan_batches(ready, self._needs, self._options.at_once):
                refused |= await self._start_batch(batch, refused)
            if not faults or (not ready and time.monotonic() > end):
                return refused, faults
            if faults.keys() != reported.keys():
                reported, why = faults, next(iter(faults.values()))
                text = f"waiting to start {some_of([*faults])} ({why})"
                self._run.say(Stage.FOLLOWING, text, gives_up_at=end)
            await asyncio.sleep(_EXAMINE_EVERY_S)

    async def _find_faults(self, vms: Sequence[str]) -> dict[str, str]:
        """Return why VMs would fail to start now, such as storage that Pacemaker does not manage.
        A failed start would ban the VM from its node."""
        is_ready = partial(readiness.can_be_examined, self._run.cluster, self._needs)
        homes = {vm: on for vm, on in self._plan.homes.items() if vm in vms and is_ready(vm, on)}
        faults = await find_start_faults(self._backend, homes) if homes else {}
        inactive = readiness.list_inactive_services(self._run.cluster, self._needs, self._without)
        others = [vm for vm in vms if vm not in faults]
        return faults | self._find_dependents(others, {*faults, *inactive})

    def _find_dependents(self, vms: Sequence[str], left: Collection[str]) -> dict[str, str]:
        """Return those of these VMs that depend on a resource that has not started (`left`), each
        with the reason."""
        pairs = ((vm, first) for vm in vms for first in self._needs.get(vm, ()))
        return {vm: f"{first} has to start first" for vm, first in pairs if first in left}

    async def _start_batch(self, batch: Sequence[str], earlier: Collection[str]) -> dict[str, str]:
        """Start these VMs together, or one by one if that is refused. Return the refused VMs with
        the reasons. `earlier`: VMs refused before, whose dependents do not start either."""
        refused = self._find_dependents(batch, earlier)
        batch = [vm for vm in batch if vm not in refused]
        try:
            await self._change(
                partial(edits.start_vms, batch), partial(self._require_safe_start, batch), batch
            )
        except Refused as error:
            if len(batch) <= 1:
                return refused | dict.fromkeys(batch, error.what)
            for vm in batch:
                refused |= await self._start_batch([vm], {*earlier, *refused})
        else:
            self._started.update(batch)
            await wait_until_settled(self._backend, batch)
        return refused

    async def _require_safe_start(self, batch: Sequence[str]) -> None:
        """Raise `Refused` if one of these guests already runs or cannot start, or would lose data
        or lack memory on another node than the one where it ran before the shutdown."""
        backend, homes = self._backend, self._plan.homes
        actions = await predict_side_effects(backend, edits.start_vms(batch, backend.cluster))
        for action in actions:
            if why := why_start_fails(backend.cluster, action):
                raise Refused(why)
        _, doubts = await rule_out_second_instances(backend, (), actions)
        away = tuple(a for a in actions if a.resource in batch and a.target != homes[a.resource])
        await confirm_facts(backend, Judgement(actions=away, not_checked=doubts))
        require_accepted((await find_losses(backend, (), away)).known, ())
        await self._require_room({each.resource: each.target for each in away})

    async def _require_room(self, away: Mapping[str, str | None]) -> None:
        """Raise `Refused` if these VMs overfill their targets without consent. The VMs that ran
        there before keep their room, even if they start later."""
        asked = {vm: to for vm, to in away.items() if to not in self._proposal.stakes.overfilled}
        if self._options.may_overfill or not asked:
            return
        places = {**self._locate_due_vms(), **away}
        targets = {vm: to for vm, to in places.items() if to in asked.values()}
        unread = {vm: to for vm, to in targets.items() if vm not in self._sized}
        self._sized |= {vm.id: vm for vm in await read_sizes(self._backend, unread)}
        rows = [Row(vm, Fate.STARTS, target=to) for vm, to in targets.items()]
        _, marked = fit_rows(self._before, rows, [*self._sized.values()], asked)
        if any(row.fate is Fate.NO_ROOM for row in marked):
            raise Refused(_NO_ROOM)

    def _locate_due_vms(self) -> dict[str, str]:
        """Return the node of each VM of this start: where it runs by now, or else where it ran."""
        running = {vm.id: vm.node for vm in self._run.cluster.vms if vm.node}
        due = list_due(self._before, self._plan)
        return {vm: running.get(vm, self._plan.homes[vm]) for vm in due}

    def _require_no_new_shutdown(self) -> None:
        """Raise `WorkflowFailed` if a shutdown has begun since this start was planned or is still
        running, or if somebody has stopped the VMs again."""
        cluster = self._run.cluster
        if why := cluster.shutdown.why_unreadable:
            raise WorkflowFailed(why)
        own = (m for m in cluster.shutdown.resources if m.resource not in self._plan.reserved)
        is_renewed = self._has_resumed and not all(each.stamp.is_resumed for each in own)
        if is_renewed or list_shutdowns(cluster) - self._plan.shutdowns:
            raise WorkflowFailed("a newer shutdown has begun", fix="wait for it to finish")
        if self._options.is_at_boot and SHUTDOWN_RUN in (cluster.power_runs or ()):
            raise WorkflowFailed("the shutdown is still running", fix="wait for it to finish")
        if self._started and self._started <= edits.list_disabled(cluster).keys():
            raise WorkflowFailed("someone has stopped the VMs again")

    async def _change_nodes(
        self, write: Callable[[Collection[str], Cluster], list[Command]], names: Sequence[str]
    ) -> None:
        """Send what `write` returns for each of these nodes, one node at a time."""
        for name in names:
            await self._change(partial(write, [name]), stage=Stage.CLEARING)

    async def _change(
        self,
        write: Callable[[Cluster], Sequence[Command]],
        check: Check | None = None,
        checked: Collection[str] = (),
        stage: Stage = Stage.CHANGING,
    ) -> None:
        """Send a CIB write unless a newer shutdown has begun, and supervise any migration that it
        causes. `checked`: the VMs whose data `check` examines."""
        # The plan was made while the cluster was down, and could not know of any migration.
        run = replace(
            self._run, unchecked=checked, terms=MigrationTerms(self._proposal.context.policy)
        )

        def write_unless_overtaken(cluster: Cluster) -> Sequence[Command]:
            """Return the write's commands. Raises `WorkflowFailed` if a newer shutdown has
            begun."""
            self._require_no_new_shutdown()
            return write(cluster)

        if not write(run.cluster):
            return
        await self._backend.wait_for_answer()
        async with supervise(run):
            await run.change(write_unless_overtaken, stage, check=check)
