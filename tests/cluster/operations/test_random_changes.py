"""Thirty random changes, half of them by a colleague's `crm_resource` and `virsh`, are undone."""

from __future__ import annotations

import asyncio
import logging
import os
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial

import pytest

from backends.backend import Backend
from backends.journal.store import Journal
from backends.model.change import Change, ChangeKind
from backends.model.cluster import VMState
from backends.model.plan import Plan, VerdictKind
from backends.operations.planning.proposal import Context
from backends.operations.planning.spec import PastAction
from backends.operations.undo import past_actions, propose_undo
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.kinds import SPECS
from backends.operations.workflows.change.proposal import propose_change
from backends.operations.workflows.move.proposal import propose_move
from lab import VMS, Lab
from support.engine.acting import to_and_fro
from support.engine.aftermath import Aftermath, configuration
from support.engine.fixtures import Connect
from support.engine.running_guests import ended, running_guests
from support.engine.tally import Cause
from support.waiting import until
from support.workflow_helpers import confirm_and_run, found

LOG = logging.getLogger(__name__)
LOG.setLevel(logging.INFO)
CHANGES = 30
SEED = int(os.environ.get("VMFERRY_CHANGE_SEED", "0"))
LIVE = [vm.name for vm in VMS if vm.live and not vm.group]
OTHERS = [vm.name for vm in VMS if vm.name not in LIVE]
"""The colleague pauses and stops these."""
KINDS = [kind for kind in ChangeKind if "cluster" not in kind]
"""Maintenance of the whole cluster would leave little else to do."""
MOVES = [None] * 10
"""Most moves that are drawn are not possible."""
Undo = Callable[[], Awaitable[None]]


@dataclass
class Operators:
    """Each change returns what undoes it, or `None` if it is not possible now."""

    lab: Lab
    backend: Backend
    journal: Journal
    chance: random.Random
    named: set[str] = field(default_factory=set)
    """The guests that the last change was to stop."""
    paused: set[str] = field(default_factory=set)
    attributes: set[tuple[str, str]] = field(default_factory=set)

    async def by_vmferry(self) -> Undo | None:
        kind, node = self.chance.choice([*KINDS, *MOVES]), self.chance.choice(self.lab.nodes)
        if kind is None:
            if (plan := await self._live_move(self.chance.randint(1, 2))) is None:
                return None
            context = Context(self.backend, self.journal)
            await confirm_and_run(await propose_move(context, plan.vms, plan.node))
        else:
            name = node if SPECS[kind].of_nodes else self.chance.choice(LIVE)
            if kind in (ChangeKind.MAINTENANCE, ChangeKind.UNMANAGE):
                name = LIVE[0]  # the others can still move
            lifetime_s = self.chance.choice([None, 7200])
            change = plan_change(self.backend.cluster, kind, name, node, lifetime_s)
            if isinstance(change, str) or not change.undo or not await self._make(change):
                return None
        done = past_actions(self.journal, self.backend.cluster)[0]
        LOG.info("vmferry: %s", done.what)
        return partial(self._undo, done.at)

    async def _live_move(self, count: int) -> Plan | None:
        vms, node = self.chance.sample(LIVE, count), self.chance.choice(self.lab.nodes)
        plan = await self.backend.plan(vms, node)
        return plan if plan.verdict.kind is VerdictKind.LIVE else None

    async def _make(self, change: Change) -> bool:
        proposal = await propose_change(Context(self.backend, self.journal), change)
        if proposal.refusal is None:
            self.named.update(proposal.stakes.stopped)
            await confirm_and_run(proposal)
        return proposal.refusal is None

    def _past(self, at: float) -> PastAction | None:
        return next(
            (x for x in past_actions(self.journal, self.backend.cluster) if x.at == at), None
        )

    async def _undo(self, at: float) -> None:
        past = self._past(at)
        assert past is not None and not past.why_not, past
        LOG.info("undo: %s", past.what)
        while past is not None:
            if past.change is not None:
                assert await self._make(past.change), past
            else:
                back = await propose_undo(Context(self.backend, self.journal), past)
                assert not back.stakes.stopped, back
                await confirm_and_run(back)
            past = self._past(at)

    async def by_a_colleague(self) -> Undo | None:
        return await self.chance.choice(
            [self._meta, self._stop, *[self._move] * 4, self._pause, self._describe]
        )()

    async def _run(self, node: str, *words: str) -> None:
        LOG.info("colleague: %s", " ".join(words))
        await asyncio.to_thread(self.lab.run, node, *words)

    async def _set(self, vm: str, name: str, value: str) -> Undo | None:
        if (vm, name) in self.attributes:
            return None
        self.attributes.add((vm, name))
        run = partial(self._run, "bravo", "crm_resource", "--resource", vm, "--meta")
        await run("-p", name, "-v", value)
        return partial(run, "-d", name)

    async def _meta(self) -> Undo | None:
        name = self.chance.choice(["migration-threshold", "failure-timeout", "priority"])
        return await self._set(self.chance.choice(VMS).name, name, "60")

    async def _stop(self) -> Undo | None:
        vm = found(self.backend, self.chance.choice(OTHERS))
        if vm.state is not VMState.RUNNING or not vm.managed:
            return None
        self.named.add(vm.id)
        return await self._set(vm.id, "target-role", "Stopped")

    async def _move(self) -> Undo | None:
        plan = await self._live_move(1)
        if plan is None or (vm := found(self.backend, *plan.vms)).constraints:
            return None
        LOG.info("colleague: crm_resource --move %s %s", vm.id, plan.node)
        move = partial(asyncio.to_thread, to_and_fro, self.lab, plan.vms)
        await move(plan.node)
        return partial(move, vm.node)

    async def _virsh(self, name: str, command: str, *words: str) -> None:
        vm = found(self.backend, name)
        await self._run(vm.node, "virsh", command, vm.domain, *words)

    async def _pause(self) -> Undo | None:
        vm = self.chance.choice(OTHERS)

        async def toggle() -> None:
            await self._virsh(vm, "resume" if vm in self.paused else "suspend")
            self.paused ^= {vm}

        if found(self.backend, vm).node is None:
            return None
        await toggle()
        return toggle

    async def _describe(self) -> Undo | None:
        vm = self.chance.choice(LIVE)
        if found(self.backend, vm).node is None:
            return None
        await self._virsh(vm, "desc", "--live", "under repair")
        return partial(self._virsh, vm, "desc", "--live", "")


@pytest.mark.variant
async def test_random_changes_are_undone_without_a_trace(
    connect: Connect, aftermath: Aftermath, settled_lab: Lab, journal: Journal
) -> None:
    lab, guests, named = settled_lab, running_guests(settled_lab), set()
    async with connect() as backend:
        operators = Operators(lab, backend, journal, random.Random(SEED))

        async def checked_state() -> tuple[list[str], dict[str, str]]:
            nonlocal guests
            before, guests = guests, await asyncio.to_thread(running_guests, lab, operators.paused)
            assert ended(before, guests) == operators.named
            named.update(operators.named)
            operators.named.clear()
            await backend.refresh()
            await until(lambda: not backend.cluster.stale, "all answer")
            return sorted(configuration(lab)), lab.cluster.placement()

        done, state = [], await checked_state()
        while len(done) < CHANGES:
            change = operators.by_a_colleague if len(done) % 2 else operators.by_vmferry
            if (undo := await change()) is not None:
                done.append((undo, state))
                state = await checked_state()
        for undo, state in reversed(done):
            await undo()
            assert await checked_state() == state
    aftermath.check_harm(named, Cause.CONFIRMED)
