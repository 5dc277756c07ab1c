"""The interface of every kind of cluster: live, simulated or recorded.

`states` yields the states of the cluster; `preview` and `plan` answer what a move would do. Changes
go through the `writer`, which a read-only backend does not have.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, aclosing, suppress
from itertools import chain, repeat
from types import TracebackType
from typing import TYPE_CHECKING, Self

from backends.aio.latest import Latest
from backends.aio.limits import stretch
from backends.aio.race import cancel
from backends.analysis.constraints import add_left_bans
from backends.analysis.hosts import find_slow_nodes
from backends.analysis.moves.batches import lifts_ban
from backends.analysis.moves.risks import also_stopped, possible_failures
from backends.analysis.moves.verdict import (
    advise_on_joint_move,
    assess_move,
    find_joint_move,
    make_plan,
    refusal,
)
from backends.command_log import CommandLog
from backends.model.access import Access
from backends.model.cluster import (
    LIBVIRT_HUNG_AFTER_S,
    LOST,
    Cluster,
    HypervisorState,
    Node,
    NodeKind,
    VMState,
)
from backends.model.commands.constraint_commands import moves
from backends.model.errors import Refused, Unknown, VmferryError, WorkflowFailed
from backends.model.other_cib import OtherCib
from backends.model.plan import (
    Action,
    ActionKind,
    Command,
    FailedOperation,
    Plan,
    Prediction,
    Transition,
    Verdict,
    drop_pending,
)
from backends.model.record import Life
from backends.model.replace import replace
from backends.pacemaker.agents import KNOWN, Agents
from backends.writer import CommandResult as CommandResult
from backends.writer import Writer

if TYPE_CHECKING:
    from backends.domain.model import Domain
    from backends.model.audit import Loss, PlannedMoves, Responses
    from backends.model.findings import Facts, Probe
    from backends.model.logs import LogRequest
    from backends.model.power_switches import PowerSwitches
    from backends.model.prompts import Ask
    from backends.model.replicas import DrbdDisks


FAILURES_S = 10.0
"""How long a plan waits for what a failed migration would do to other guests."""
_NOT_KNOWN = "cannot tell which other guests would be stopped if a migration failed"
_FIRST_ASKED = (2, 4, 8)
"""The number of nodes in the first question of `predict_each`, in the second, and in all others."""
LATE_WITHIN_S = 120.0


class Console(ABC):
    """The open console of a domain on one node, or a shell there."""

    @abstractmethod
    async def read(self) -> bytes:
        """Wait for what the guest writes. Empty once the domain has ended there."""

    @abstractmethod
    async def write(self, data: bytes) -> None:
        """Type something. Raises `Refused` if vmferry was started read-only."""


class _States(Latest[Cluster]):
    def publish(self, value: Cluster) -> None:
        super().publish(add_left_bans(value))


class Backend(ABC):
    """One cluster: enter the context to connect, leave it to disconnect. Neither changes the
    cluster."""

    def __init__(self, *, writer: Writer | None, agents: Agents = KNOWN) -> None:
        self.writer: object | None = writer
        """Its type is hidden, so that only who may import `Writer` can send."""
        self.other_cib: OtherCib | None = None
        """What is read instead of the live CIB. The backend has no writer then."""
        self.agents = agents
        self.commands = CommandLog()
        self.drbd_disks: dict[str, DrbdDisks] = {}
        """By VM, as the doctor last saw them. A VM whose disks are not known is left out."""
        self.described_guests: dict[str, Domain] = {}
        """By VM, as the doctor last saw them. They only tell it which probes to send early."""
        self.accepts_shutdown = False
        """Whether `open` accepts a cluster that was shut down, and where Pacemaker runs nowhere.
        The state is then stale, and comes from the CIB that a node has saved."""
        self.accepts_stopped = False
        """Whether it does so even if that CIB has no marks of a shutdown."""
        self.power_switches: PowerSwitches | None = None
        """Only the demo has them."""
        self._states = _States()

    async def __aenter__(self) -> Self:
        await self.open()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self.close()

    def use_dialogs(self, ask: Ask) -> None:  # noqa: B027  # only a live cluster has logins
        """Let `ask` show the prompts of logins, in place of the terminal."""

    def why_unavailable(self, what: str) -> str | None:
        """Say why the operator cannot have something that needs the nodes, such as `a shell`."""
        return None

    def explain_read_only(self) -> tuple[str, str]:
        """Return why there is no writer, and what the operator can do about that."""
        if self.other_cib is not None:
            return self.other_cib.text, self.other_cib.fix
        return "vmferry was started with --read-only", "start vmferry without --read-only"

    def own_boot_id(self) -> str | None:
        """Return the boot id of the machine that runs vmferry, or `None` if it cannot be a node."""
        return None

    async def entry_boot_id(self) -> str | None:
        """Return the boot id of the host through which other nodes may be reached, if any."""
        return None

    async def refresh_saved(self) -> None:  # noqa: B027
        """While Pacemaker runs nowhere, publish the newest CIB that a node has saved."""

    async def find_missed_shutdown(self) -> str | None:
        """Return a node that has saved a shutdown, if VMs run under an older CIB elsewhere."""
        return None

    async def why_no_login(self, node: str) -> str | None:
        """Why this login cannot run commands on the node, however often it tries."""
        return None

    def list_missing_ssh_lines(self) -> list[str]:
        """The lines that ~/.ssh/config lacks for the nodes to which no login was found."""
        return []

    async def require_permission(self, commands: Sequence[Command]) -> str | None:
        """See `Writer.require_permission`."""
        writer = self.writer
        return await writer.require_permission(commands) if isinstance(writer, Writer) else None

    async def show_life(self, run: str, *, is_running: bool) -> None:  # noqa: B027
        """Tell everybody whether this operation is running, without a change of the CIB. It counts
        for `ABANDONED_AFTER_S`. Raises what `Writer.send` raises."""

    @abstractmethod
    async def open(self) -> None:
        """Connect and read the first state.

        Raises `Unreachable`, `NotACluster`, `ClusterStopped`, `NotPermitted`, `BadAnswer` or
        `TimedOut`.
        """

    @abstractmethod
    async def close(self) -> None:
        """Close every connection, and end every thread and task."""

    @abstractmethod
    async def refresh(self) -> None:
        """Read the state now, without waiting for a change."""

    async def catch_up(self) -> None:
        """Like `refresh`, but the state stays if the CIB is proven not to have changed. A fencing
        that somebody has just requested by hand may be missing then."""
        await self.refresh()

    async def list_domains(self, node: str) -> frozenset[str] | None:
        """Ask an open connection to the node's libvirt for its active domains. `None` if there is
        none, or no answer in time."""
        return None

    async def read_completed_job(self, node: str, domain: str) -> Mapping[str, int] | None:
        """Ask that connection for the numbers of a domain's last job and of its balloon, by
        libvirt's names. `None` if it does not tell them in time."""
        return None

    @abstractmethod
    async def predict(self, vms: Sequence[str], nodes: Sequence[str]) -> Mapping[str, Prediction]:
        """Ask the scheduler what moving these VMs to each of these nodes would do, in one batch.

        Raises `CommandFailed`, `Unreachable`, `TimedOut`, `BadAnswer`.
        """

    async def predict_each(
        self, vms: Sequence[str], nodes: Sequence[str]
    ) -> AsyncGenerator[Mapping[str, Prediction]]:
        """Like `predict`, but yields the predictions as they come, those for the first nodes first.
        Closing the iterator ends the simulations."""
        start = 0
        for size in chain(_FIRST_ASKED, repeat(_FIRST_ASKED[-1])):
            if start >= len(nodes):
                return
            yield await self.predict(vms, nodes[start : start + size])
            start += size

    async def predict_separately(
        self, vms: Sequence[str], nodes: Sequence[str]
    ) -> Mapping[str, Mapping[str, Prediction]]:
        """Like `predict`, by VM and node, as if each VM were the only one that moves."""
        predictions = dict(await self.predict_independent(vms, nodes))
        for vm in vms:
            if vm not in predictions:
                predictions[vm] = await self.predict([vm], nodes)
        return predictions

    async def predict_independent(
        self, vms: Sequence[str], nodes: Sequence[str]
    ) -> Mapping[str, Mapping[str, Prediction]]:
        """Return the part of `predict_separately` that needs no simulation for each VM."""
        return {}

    @abstractmethod
    async def simulate(self, commands: Sequence[Command]) -> tuple[Action, ...]:
        """Ask the scheduler what it would do after these commands.

        Raises what `predict` raises.
        """

    async def simulate_each(self, changes: Sequence[Sequence[Command]]) -> list[tuple[Action, ...]]:
        """Like `simulate`, for each of these changes as if it were the only one."""
        return [await self.simulate(commands) for commands in changes]

    async def simulate_states(self, steps: Sequence[Sequence[Command]]) -> tuple[Transition, ...]:
        """The transitions in every state that these steps lead through, without the actions that
        the cluster takes anyway. The cluster comes to rest after each step.

        A backend that shows the past knows only the end state. Raises what `predict` raises.
        """
        actions = await self.simulate([command for step in steps for command in step])
        return (drop_pending(actions, await self.simulate(())),)

    @abstractmethod
    async def simulate_failures(
        self, commands: Sequence[Command], failures: Sequence[FailedOperation]
    ) -> Mapping[FailedOperation, tuple[Action, ...]]:
        """Ask the scheduler what it would do if, after these commands, one of these operations
        failed. Raises what `predict` raises."""

    async def simulate_losses(
        self, losses: Sequence[Loss], planned: PlannedMoves | None = None
    ) -> Mapping[Loss, tuple[Action, ...]]:
        """Ask the scheduler what it would do after each of these losses. `planned`: moves that
        are carried out first; the answer has their actions under `NO_LOSS`.

        Raises what `predict` raises, and `Refused` if this backend shows the past.
        """
        raise Refused("only the current state of the cluster can be audited")

    async def compare_losses(
        self, losses: Sequence[Loss], planned: PlannedMoves
    ) -> tuple[Responses, Responses]:
        """The answers of `simulate_losses` without and with these moves. Raises what that does."""
        tasks = [asyncio.create_task(self.simulate_losses(losses, p)) for p in (None, planned)]
        try:
            before, after = await asyncio.gather(*tasks)
        finally:
            await cancel(*tasks)
        return before, after

    @abstractmethod
    async def scores(self, vm: str) -> Mapping[str, int]:
        """The scheduler's scores for a VM, by node. Raises what `predict` raises."""

    @abstractmethod
    async def configuration(self) -> bytes:
        """The CIB, as `cibadmin --query` prints it. Raises what `predict` raises."""

    async def general_configuration(self) -> bytes:
        """Like `configuration`, but VMs and their plain constraints may be left out."""
        return await self.configuration()

    @abstractmethod
    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        """Run all these probes on one node in one command. If the node does not answer, the result
        says so, and nothing is raised."""

    async def examine(self, probes: Mapping[str, Sequence[Probe]]) -> Mapping[str, Facts]:
        """Run each node's probes, on all nodes at the same time."""
        facts = await asyncio.gather(*(self.collect(*each) for each in probes.items()))
        return {each.node: each for each in facts}

    @property
    def present(self) -> Backend:
        """The backend of the cluster as it is now. Nodes have their logs there, also old ones."""
        return self

    def read_log(
        self, node: str, request: LogRequest
    ) -> AbstractAsyncContextManager[AsyncIterator[str]]:
        """Yield the lines that `logs.script` prints on this node, as they come.

        Leaving the context ends every process that reads there. Raises what `collect` reports as an
        error, and `Refused` if this backend shows the past.
        """
        raise Refused("the board is showing the past", fix="press Esc to return to the present")

    def console(self, vm: str, node: str) -> AbstractAsyncContextManager[Console]:
        """Open the console of a VM on this node; leaving the context closes it. Entering raises
        `Unreachable`, `NotPermitted`, or `Refused` if this backend shows the past."""
        raise Refused("no console while viewing the past")

    def shell(self, node: str, size: tuple[int, int]) -> AbstractAsyncContextManager[Console]:
        """Open the login's shell on a terminal of so many columns and lines. Raises `Unreachable`,
        or `Refused` if this backend is read-only or has no real nodes."""
        raise Refused(f"{node} is not a real machine, so it has no shell")

    async def find_access(self, node: str) -> Access:
        """Find out how another program can log in to a node. Raises `Unreachable`, or `Refused` if
        this backend has no real nodes."""
        raise Refused(f"{node} is not a real machine, so virt-viewer cannot connect to it")

    @property
    def cluster(self) -> Cluster:
        """The newest state. Raises `RuntimeError` before `open`."""
        cluster = self._states.value
        if cluster is None:
            raise RuntimeError("the backend is not open")
        return cluster

    def read_clock(self) -> float:
        """Return the time by the DC's clock, in epoch seconds. It decides what has expired."""
        return self.cluster.taken_at

    def read_lead_s(self) -> float:
        """Return how far the clock of any member may be ahead of the DC's. An end date has to allow
        for that, since the member can become DC."""
        return 0.0

    async def compare_clocks(self) -> None:
        """Bring `read_clock` and `read_lead_s` up to date."""
        return

    def limit_s(self, usual_s: float) -> float:
        """A time limit for this cluster: longer than usual if a node is slow."""
        return stretch(usual_s)

    def states(self) -> AsyncIterator[Cluster]:
        """The newest state, then each one that differs; slow readers miss those in between."""
        return self._states.read()

    async def settled(self, *, within_s: float = 2.0) -> Cluster:
        """The state once all that follows the first one has come or failed: the names of the
        domains, the signs of life, and every node's libvirt. After `within_s`, the newest state, in
        which the rest counts as not known."""
        within_s = self.limit_s(within_s)
        with suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                async for cluster in self.states():
                    is_asking = any(each.life is Life.NOT_ASKED for each in cluster.records)
                    is_asking = is_asking or cluster.awaits_names or _is_power_undecided(cluster)
                    if not is_asking and not any(map(_expected, cluster.nodes)):
                        return cluster
        reason = f"it did not respond within {within_s:g} s"
        nodes = tuple(_with_reason(node, reason) for node in self.cluster.nodes)
        records = tuple(
            replace(each, life=Life.UNKNOWN) if each.life is Life.NOT_ASKED else each
            for each in self.cluster.records
        )
        return add_left_bans(
            replace(self.cluster, nodes=nodes, records=records, awaits_names=False)
        )

    async def with_domains(self) -> Cluster:
        """The state once the names of the VMs' domains and the signs of life of other operations
        were read, or could not be. Unlike `settled`, it does not wait for libvirt."""
        return self.cluster

    async def wait_for_answer(self, *, within_s: float = 10.0) -> Cluster:
        """The state once a node answers for Pacemaker, or the newest if none has for `within_s`.

        When the queried node stops answering, another takes over within seconds. An answer that is
        only late is waited for, up to `LATE_WITHIN_S`.
        """
        silence = self.cluster.stale_pacemaker()
        if silence is None:
            return self.cluster
        silent_s = max(0.0, self.cluster.taken_at - silence.since)
        began = asyncio.get_running_loop().time() - silent_s
        with suppress(TimeoutError):
            async with asyncio.timeout(None) as patience:
                async for cluster in self.states():
                    if (silence := cluster.stale_pacemaker()) is None:
                        break
                    limit_s = max(within_s, LATE_WITHIN_S) if silence.late else within_s
                    patience.reschedule(began + self.limit_s(limit_s))
        return self.cluster

    async def wait_for_libvirt(self, nodes: Collection[str | None]) -> Cluster:
        """Return the state once each slow libvirt on these nodes has answered or counts as hung."""
        if slow := find_slow_nodes(self.cluster).intersection(nodes):
            with suppress(TimeoutError):
                async with asyncio.timeout(self.limit_s(2 * LIBVIRT_HUNG_AFTER_S)):
                    async for cluster in self.states():
                        if not (slow := slow & find_slow_nodes(cluster)):
                            break
        return self.cluster

    async def _wait_for_hosts(self, vms: Sequence[str], nodes: Sequence[str]) -> Cluster:
        """Wait for Pacemaker, and for libvirt on these nodes and on those of these VMs."""
        cluster = await self.wait_for_answer()
        sources = (vm.node for vm in map(cluster.vm, vms) if vm is not None)
        return await self.wait_for_libvirt({*nodes, *sources})

    async def preview(
        self, vms: Sequence[str], nodes: Sequence[str] | None = None, *, keep: bool = False
    ) -> dict[str, Verdict]:
        """A verdict for each node (all of them unless named) on moving these VMs there.

        It leaves out what the cluster would do without the move as well. If the queried node has
        just stopped answering, this waits for another one, as `wait_for_answer` does. `keep`: the
        constraint stays for now, and the effect of its removal is not assessed.

        Raises `Unknown` for a VM or a node that is not in the cluster, and what `predict` raises.
        """
        names = [node.name for node in self.cluster.nodes] if nodes is None else nodes
        cluster = await self._wait_for_hosts(vms, names)
        verdicts = _refusals(cluster, vms, names)
        for asked in _group_targets(cluster, vms, names, verdicts):
            predictions = await self.predict(vms, asked)
            if keep:
                predictions = {name: replace(p, cleared=None) for name, p in predictions.items()}
            anyway = await self.simulate(()) if _concern_others(vms, predictions) else ()
            assessed = self._assess(cluster, vms, predictions, anyway)
            verdicts |= await self._advise_on_ties(cluster, assessed)
        return {name: verdicts[name] for name in names if name in verdicts}

    async def preview_each(
        self, vms: Sequence[str], nodes: Sequence[str]
    ) -> AsyncGenerator[dict[str, Verdict]]:
        """Like `preview`, but yields the verdicts as they come, as `predict_each` does."""
        cluster = await self.wait_for_answer()
        if refused := _refusals(cluster, vms, nodes):
            yield refused
        anyway: tuple[Action, ...] | None = None
        for asked in _group_targets(cluster, vms, nodes, refused):
            async with aclosing(self.predict_each(vms, asked)) as coming:
                async for predictions in coming:
                    if anyway is None and _concern_others(vms, predictions):
                        anyway = await self.simulate(())
                    assessed = self._assess(cluster, vms, predictions, anyway or ())
                    yield await self._advise_on_ties(cluster, assessed)

    def _assess(
        self,
        cluster: Cluster,
        vms: Sequence[str],
        predictions: Mapping[str, Prediction],
        anyway: Sequence[Action],
    ) -> dict[str, Verdict]:
        """`anyway`: what the cluster would do without the move. It is asked for later than the
        predictions, so it lacks an action that has ended in between."""
        verdicts = {}
        for name, prediction in predictions.items():
            begun = (each for each in prediction.moved if _has_begun(each, self.cluster))
            caused = prediction.without((*anyway, *begun), vms)
            verdicts[name] = assess_move(cluster, tuple(vms), name, caused)
        return verdicts

    async def _advise_on_ties(
        self, cluster: Cluster, verdicts: Mapping[str, Verdict]
    ) -> dict[str, Verdict]:
        """Ask the scheduler whether VMs that tied VMs hold back could move together with those, and
        add the answer to their verdicts."""
        targets: dict[tuple[str, ...], list[str]] = {}
        for node, verdict in verdicts.items():
            if together := find_joint_move(cluster, verdict):
                targets.setdefault(together, []).append(node)
        advised = dict(verdicts)
        for together, nodes in targets.items():
            for node, joint in (await self.preview(together, nodes, keep=True)).items():
                advised[node] = advise_on_joint_move(verdicts[node], joint)
        return advised

    async def preview_separately(
        self, vms: Sequence[str], nodes: Sequence[str]
    ) -> dict[str, dict[str, Verdict]]:
        """Like `preview`, by VM and node, as if each VM were the only one that moves. Faster than
        one `preview` for each."""
        cluster = await self._wait_for_hosts(vms, nodes)
        verdicts = {vm: _refusals(cluster, [vm], nodes) for vm in vms}
        # VMs that are refused by the same nodes are asked about together.
        alike: dict[tuple[str, ...], list[str]] = {}
        for vm, refused in verdicts.items():
            for asked in _group_targets(cluster, [vm], nodes, refused):
                alike.setdefault(asked, []).append(vm)
        anyway: tuple[Action, ...] | None = None
        for asked, some in alike.items():
            for vm, predictions in (await self.predict_separately(some, asked)).items():
                if anyway is None and _concern_others([vm], predictions):
                    anyway = await self.simulate(())
                verdicts[vm] |= self._assess(cluster, [vm], predictions, anyway or ())
        return verdicts

    async def plan(self, vms: Sequence[str], node: str, *, keep: bool = False) -> Plan:
        """The plan of one move. Raises what `preview` raises, and `Refused` with the reason."""
        verdict = (await self.preview(vms, [node], keep=keep)).get(node)
        if verdict is None:
            raise Refused(f"the scheduler gave no result for {node}", fix="try again")
        return make_plan(self.cluster, verdict, keep=keep)

    async def stopped_by_failures(
        self, plan: Plan, first: Sequence[Command] = (), racing: Collection[str] = ()
    ) -> tuple[str, ...]:
        """Warnings that name the other guests that Pacemaker would stop if a migration of this plan
        failed. `first`: commands that are sent before those of the plan. `racing`: see
        `also_stopped`.

        On a large cluster the scheduler needs too long for that; then the warning says so.
        """
        failures = possible_failures(self.cluster, plan.verdict)
        if not failures:
            return ()
        sent = (*first, moves(dict.fromkeys(plan.vms, plan.node)))
        try:
            async with asyncio.timeout(limit_s := self.limit_s(FAILURES_S)):
                responses = await self.simulate_failures(sent, failures)
                told = tuple(also_stopped(self.cluster, plan.verdict, responses, (), racing))
                if told:
                    anyway = await self.simulate(())
                    told = tuple(
                        also_stopped(self.cluster, plan.verdict, responses, anyway, racing)
                    )
        except TimeoutError:
            return (f"{_NOT_KNOWN}: the scheduler did not respond within {limit_s:g} s",)
        except VmferryError as error:
            return (f"{_NOT_KNOWN}: {error.what}",)
        return told


def _group_targets(
    cluster: Cluster, vms: Sequence[str], nodes: Sequence[str], refused: Collection[str]
) -> list[tuple[str, ...]]:
    """The nodes of each question to the scheduler. One from which a VM is banned gets a question
    of its own, because only a move to that node lifts the ban."""
    known = [*filter(None, map(cluster.vm, vms))]
    asked = [name for name in nodes if name not in refused]
    banned = [name for name in asked if any(lifts_ban(vm, name) for vm in known)]
    free = tuple(name for name in asked if name not in banned)
    return [each for each in (free, *((name,) for name in banned)) if each]


def _refusals(cluster: Cluster, vms: Sequence[str], nodes: Sequence[str]) -> dict[str, Verdict]:
    """The verdicts for which the scheduler need not be asked. Raises `Unknown`, and `Refused` if
    it is not known where the VMs run."""
    cluster.require_states()
    for vm in vms:
        if cluster.vm(vm) is None:
            known = ", ".join(sorted(vm.id for vm in cluster.vms)[:20]) or "none"
            raise Unknown(f"no VM {vm!r} in this cluster", fix=f"the VMs are: {known}")
    for name in nodes:
        if cluster.node(name) is None:
            known = ", ".join(node.name for node in cluster.nodes)
            raise Unknown(f"no node {name!r} in this cluster", fix=f"the nodes are: {known}")
    found = {name: refusal(cluster, tuple(vms), name) for name in nodes}
    return {name: verdict for name, verdict in found.items() if verdict is not None}


def _concern_others(vms: Sequence[str], predictions: Mapping[str, Prediction]) -> bool:
    return any(
        action.resource not in vms
        for prediction in predictions.values()
        for action in (*prediction.moved, *(prediction.cleared or ()))
    )


def _has_begun(action: Action, cluster: Cluster) -> bool:
    """Return whether this migration, start or stop of a VM is under way or over."""
    if (vm := cluster.vm(action.resource)) is None:
        return False
    if action.kind is ActionKind.STOP:
        return vm.state in (VMState.STOPPING, VMState.STOPPED)
    if action.kind is ActionKind.START:
        return vm.state in (VMState.STARTING, VMState.RUNNING) and vm.node == action.target
    place = next((each.target for each in cluster.migrations if each.vm == vm.id), vm.node)
    return action.kind is ActionKind.MIGRATE and place == action.target


def _with_reason(node: Node, reason: str) -> Node:
    libvirt = node.hypervisor
    if libvirt.state is not HypervisorState.UNKNOWN or libvirt.reason is not None:
        return node
    return replace(node, hypervisor=replace(libvirt, reason=reason))


def _is_power_undecided(cluster: Cluster) -> bool:
    """Return whether answers about a shutdown are still to come. Its nodes may have left the
    cluster, and still run guests."""
    if not cluster.shutdown:
        return False
    libvirts = (node.hypervisor for node in cluster.nodes if node.kind is not NodeKind.GUEST)
    is_asked = any(e.state is HypervisorState.UNKNOWN and e.reason is None for e in libvirts)
    return is_asked or cluster.power_runs is None


def _expected(node: Node) -> bool:
    """Whether an answer of libvirt is still to come. CPU percentages need its second answer, and
    the used memory needs a command of its own."""
    if node.state in LOST:
        return False
    libvirt = node.hypervisor
    if libvirt.state is HypervisorState.UP:
        measuring = node.memory_bytes is not None and node.memory_used_bytes is None
        return node.cpu_percent is None or measuring
    is_asked = node.kind is not NodeKind.GUEST
    return is_asked and libvirt.state is HypervisorState.UNKNOWN and libvirt.reason is None


async def ticking(backend: Backend, every_s: float = 1.0) -> AsyncGenerator[Cluster]:
    """Yield each new cluster state, and the newest again if nothing has changed for `every_s`.
    Raises `WorkflowFailed` when the connection is closed."""
    states = backend.states()
    coming = asyncio.ensure_future(anext(states))
    try:
        while True:
            done, _ = await asyncio.wait({coming}, timeout=every_s)
            if not done:
                yield backend.cluster
                continue
            try:
                cluster = coming.result()
            except StopAsyncIteration:
                raise WorkflowFailed(
                    "the connection to the cluster has been closed",
                    fix="Pacemaker continues on its own; vmferry finishes this when it next starts",
                ) from None
            coming = asyncio.ensure_future(anext(states))
            yield cluster
    finally:
        coming.cancel()
