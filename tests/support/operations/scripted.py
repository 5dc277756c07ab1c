"""A cluster that changes only as a test dictates, for tables about one step of a rescue."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence

from backends.journal.intents import RescueIntent
from backends.model.cluster import Cluster, Operation, VMState
from backends.model.commands import guest_commands, history_commands, resource_commands
from backends.model.errors import Refused
from backends.model.findings import NO_ANSWER, Facts, Probe, ProbeResult
from backends.model.plan import Action, Command
from backends.model.replace import replace
from backends.operations.checks.census import PROCESSES
from backends.operations.checks.hold_release import Evidence, Go, Keep, Release, judge_release
from backends.operations.checks.safeguards import Safeguards
from backends.operations.sending.run import Run
from support.operations.states import HEALTHY, with_vm

OWN_RUN = "0b0b0b0b"
GUARDING = RescueIntent(kind="guard", vm="web1", source="alpha", target="bravo")
ABORTING = replace(GUARDING, kind="abort")
RECOVERING = replace(GUARDING, kind="recover")

HOLD = resource_commands.hold("web1", "web1")
ABORT_JOB = guest_commands.abort_job("web1", "alpha")
PROBE = history_commands.reprobe("web1")
RELEASE = resource_commands.release("web1", None)

NO_JOB = ProbeResult(0, "Job type: None\n")
COPY_JOB = ProbeResult(0, "Job type: Unbounded\nOperation: Outgoing migration\n")
BACKUP_JOB = ProbeResult(0, "Job type: Unbounded\nOperation: Backup\n")

# For `with_vm`
HELD = {"maintenance": True, "own_maintenance": resource_commands.HELD}
MANAGED = {"maintenance": False, "own_maintenance": None}

Change = Callable[[Cluster], Cluster]


def probed(*nodes: str, vm: str = "web1") -> Change:
    """Return the effect of a probe that finds the VM on these nodes."""

    def change(cluster: Cluster) -> Cluster:
        call = 1 + max((op.call_id for op in cluster.vm(vm).history), default=0)
        history = tuple(Operation(each.name, "monitor", call, 0, 0, 9.0) for each in cluster.nodes)
        state = VMState.RUNNING if nodes else VMState.STOPPED
        node = next(iter(nodes), None)
        return with_vm(cluster, vm, state=state, node=node, nodes=nodes, history=history)

    return change


class ScriptedCluster:
    """The part of a backend that a rescue reads."""

    def __init__(self) -> None:
        self.cluster = HEALTHY
        self.job = NO_JOB
        self.job_after_abort = NO_JOB
        self.guest_on: Sequence[str] = ("alpha",)
        """The nodes whose process lists have web1."""
        self.silent: Sequence[str] = ()
        self.predict: Callable[[Sequence[Command]], Sequence[Action]] = lambda _: ()
        self.safeguards = Safeguards()
        self.sent: list[Command] = []
        self.urgent: list[Command] = []
        """The commands that would not have waited for the copies of other VMs."""
        self._effects: dict[str, list[Change]] = {}
        self._unread: list[Change] = []

    def after(self, command: Command, *changes: Change) -> None:
        """Make the next of these changes each time that the command is sent. The last repeats."""
        self._effects[str(command)] = list(changes)

    def later(self, seconds: float, change: Change) -> None:
        asyncio.get_running_loop().call_later(seconds, self.apply, change)

    def on_refresh(self, change: Change) -> None:
        """Make a change that shows only once the state is read again."""
        self._unread.append(change)

    def apply(self, change: Change) -> None:
        self.cluster = change(self.cluster)

    def receive(self, command: Command) -> None:
        self.sent.append(command)
        if command == ABORT_JOB:
            self.job = self.job_after_abort
        if changes := self._effects.get(str(command)):
            self.apply(changes.pop(0) if len(changes) > 1 else changes[0])

    def limit_s(self, seconds: float) -> float:
        return seconds

    async def refresh(self) -> Cluster:
        while self._unread:
            self.apply(self._unread.pop(0))
        return self.cluster

    wait_for_answer = refresh

    async def require_permission(self, _commands: Sequence[Command]) -> None:
        pass

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        [probe] = probes
        guest = "9 qemu -name guest=web1,debug" if node in self.guest_on else ""
        answer = ProbeResult(0, f"1 /sbin/init\n{guest}") if probe == PROCESSES else self.job
        return Facts(node, {probe.name: NO_ANSWER if node in self.silent else answer})

    async def examine(self, probes):
        return {node: await self.collect(node, each) for node, each in probes.items()}

    async def configuration(self) -> bytes:
        return b"<cib><configuration><resources/><constraints/></configuration></cib>"

    async def simulate(self, commands):
        return tuple(self.predict(commands))

    async def simulate_states(self, steps):
        commands = [command for step in steps for command in step]
        if any("maintenance-mode" in str(each) for each in commands):
            # Only the final state is asked for, in which the probe is over.
            commands = [each for each in commands if each != PROBE]
        return (await self.simulate(commands),)

    async def examine_release(self, release: Release) -> Go | Keep:
        """Judge by the prediction alone, without asking the nodes."""
        actions = await self.simulate([hold.end for hold in release.holds])
        return judge_release(release, self.cluster, Evidence(actions))


class ScriptedRun(Run, frozen=True, kw_only=True):
    """Hands each command to a `ScriptedCluster`, after only the caller's check."""

    @property
    def safeguards(self) -> Safeguards:
        return self.backend.safeguards

    async def after_copy(self, commands, _stage, *, check=None):
        if check is not None:
            await check()
        for command in [commands] if isinstance(commands, Command) else commands(self.cluster):
            self.backend.receive(command)

    change = on_node = after_copy

    async def during_copy(self, commands, stage, *, check=None):
        before = len(self.backend.sent)
        await self.after_copy(commands, stage, check=check)
        self.backend.urgent += self.backend.sent[before:]

    def has_sent(self, command):
        return command in self.backend.sent

    async def require_release(self, holds):
        verdict = await self.backend.examine_release(Release(holds, self.stoppable))
        if isinstance(verdict, Keep):
            raise Refused(verdict.why)
        return verdict.actions

    async def until(self, condition, *, within_s, idle=False, meanwhile=None):
        end = time.monotonic() + within_s
        while not condition(self.cluster):
            if time.monotonic() >= end:
                return False
            if meanwhile is not None:
                await meanwhile()
            await asyncio.sleep(1)
        return True
