"""The first part of a start: wait for the nodes, and bring them back into the cluster."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection, Sequence

from backends.analysis.health.holdups import Holdup, find_pending, find_standstill, judge_silent
from backends.analysis.health.text import step_text
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.commands import node_commands
from backends.model.errors import Refused, WorkflowFailed
from backends.model.findings import NO_ANSWER
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.text import all_of, some_of, span_text
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.workflows.power import nodes
from backends.operations.workflows.power.start import at_boot, readiness
from backends.operations.workflows.reboot.boot_id import read_boot_ids
from backends.operations.workflows.reboot.preconditions import list_members
from backends.pacemaker.quorum import QUORUM, parse_votes

FindMissing = Callable[[], Awaitable[list[str]]]
_STANDSTILL_S = 30.0
"""How long a missing quorum or a failed fencing may last before the start names the way out."""
_MEMBERSHIP_WITHIN_S = 60.0
"""corosync needs a few seconds after its start to find the other nodes."""


class HeldUp(WorkflowFailed):
    """A start cannot go on. Its fix is complete, with the command that continues it."""


def format_steps(holdup: Holdup) -> str:
    return "; ".join(map(step_text, holdup.steps))


class NodeStart:
    """Starts Pacemaker on the nodes. `require_current` raises once a newer shutdown has begun."""

    def __init__(
        self, run: Run, names: Sequence[str], wait_s: float, require_current: Callable[[], None]
    ) -> None:
        self._run = run
        self._wait_s = wait_s
        self._require_current = require_current
        self.names = [*names]
        """The nodes that take part."""
        self.left_out: list[str] = []
        self._earlier_fencings = readiness.count_fencings(run.cluster)

    async def start_all(self) -> None:
        """Start Pacemaker once all nodes answer. Raises `VmferryError` if one does not join."""
        await self._require_answers()
        await self._read_newest_cib()
        self._earlier_fencings = readiness.count_fencings(self._run.cluster)
        remote, corosync, pacemaker = nodes.plan_start(self._run.cluster, self._list_outside())
        await self._send_rounds(remote, corosync)
        is_split = await self._wait_for_corosync()
        if await self._find_silent():
            # Pacemaker would fence a node that has gone away while corosync started.
            await self._require_answers()
            await self._send_rounds(remote, corosync)
            is_split = await self._wait_for_corosync()
        if is_split:
            raise WorkflowFailed(
                "corosync does not connect all nodes, so Pacemaker could fence some",
                fix="repair the links that `corosync-cfgtool -s` shows as down, "
                "or name the node that is cut off with --without",
            )
        await nodes.try_round(self._run, nodes.plan_connecting(self._run.cluster, self.names))
        await self._send_rounds(pacemaker)
        if missing := await self._wait_for_members():
            raise self._explain_timeout(missing)

    async def _require_answers(self) -> None:
        """Wait until all nodes answer. Raises `HeldUp` when the time is up."""
        if silent := await self.wait_for(self._find_silent):
            unasked = [name for name in list_members(self._run.cluster) if name not in self.names]
            holdup = judge_silent([*silent, *readiness.list_outside(self._run.cluster, unasked)])
            raise HeldUp(self._describe_timeout(silent), fix=format_steps(holdup))

    async def _wait_for_corosync(self) -> bool:
        """Wait until corosync has the same members on all nodes that answer, since Pacemaker
        fences those that it lacks. Return whether they are known to differ in the end."""
        run = self._run
        names = [name for name in list_members(run.cluster) if name in self.names]
        views: set[frozenset[str] | None] = set()

        async def find() -> list[str]:
            nonlocal views
            self._require_current()
            views = await _read_memberships(run.backend, names)
            return ["corosync to connect the nodes"] if len(views) > 1 or None in views else []

        if len(names) > 1 and readiness.list_outside(run.cluster, names):
            await nodes.wait_for(run, find, run.backend.limit_s(_MEMBERSHIP_WITHIN_S))
        if None in views:
            text = "cannot tell whether corosync connects all nodes, because one is not responding"
            run.say(Stage.FOLLOWING, text, is_note=True)
        return len(views - {None}) > 1

    async def _wait_for_members(self) -> list[str]:
        """Wait for Pacemaker, quorum and fencing, and return what is still missing in the end.
        Raises `HeldUp` if only an operator can bring that about."""
        run, hoped_at = self._run, time.monotonic()
        has_device = any("corosync-qdevice" in dict(m.units) for m in run.cluster.shutdown.nodes)

        async def find() -> list[str]:
            nonlocal hoped_at
            # The server of a quorum device may still be booting.
            may_get_votes = not run.cluster.quorum and (has_device or self._list_outside())
            if may_get_votes or not find_standstill(run.cluster):
                hoped_at = time.monotonic()
            if time.monotonic() - hoped_at > run.backend.limit_s(_STANDSTILL_S):
                require_no_standstill(run.cluster)
            return self.find_missing_members()

        return await self.wait_for(find)

    async def _send_rounds(self, *rounds: nodes.Round) -> None:
        """Send these lists of commands in turn. Raises once a newer shutdown has begun."""
        for each in rounds:
            self._require_current()
            await nodes.send_rounds(self._run, [each])

    async def _try_rounds(self, *rounds: nodes.Round) -> None:
        """Send these lists of commands in turn, and go on without the nodes where one fails."""
        for each in rounds:
            self._require_current()
            due = [command for command in each if command.node in self.names]
            failed = await nodes.try_round(self._run, due)
            self._leave_out(failed, "the cluster services did not start")

    async def start_available(self) -> None:
        """Start Pacemaker on the nodes that return in time. Raises `WorkflowFailed` unless they
        get quorum, and have fenced the others."""
        run = self._run
        await self.wait_for(self._find_awaited)
        answers = await read_boot_ids(run.backend, self.names)
        await self._read_newest_cib()
        self._earlier_fencings = readiness.count_fencings(run.cluster)
        silent = [name for name in self._list_outside() if answers[name] is None]
        if at_boot.are_too_few(run.cluster, silent):
            what = f"too few nodes are responding to reach quorum without {all_of(silent)}"
            raise WorkflowFailed(what, fix="check the power and the network there")
        self._leave_out(silent, "not responding")
        barred = [n for n in self._list_outside() if not at_boot.may_join(run.cluster, n, answers)]
        self.names = [name for name in self.names if name not in barred]
        remote, corosync, pacemaker = nodes.plan_start(run.cluster, self._list_outside())
        await self._try_rounds(remote, corosync)
        if await self._wait_for_corosync():
            text = "continuing although corosync does not connect all nodes"
            run.say(Stage.FOLLOWING, text, is_note=True)
        await nodes.try_round(run, nodes.plan_connecting(run.cluster, self.names))
        await self._try_rounds(pacemaker)
        await self._wait_for_members()
        require_quorum(run.cluster)
        members = list_members(run.cluster)  # a remote node joins with its resource
        self._leave_out([n for n in self._list_outside() if n in members], "did not join in time")
        # Where Pacemaker is enabled, it has started without vmferry.
        self.names += barred
        outside = readiness.list_outside(run.cluster, barred)
        self._leave_out(outside, "Pacemaker was stopped there, but not by the shutdown")

    def admit_latecomers(self) -> list[str]:
        """Include the nodes in the start again that were left out but have joined the cluster
        since, and return them."""
        outside = readiness.list_outside(self._run.cluster, self.left_out)
        late = [name for name in self.left_out if name not in outside]
        self.names += late
        self.left_out = outside
        return late

    async def wait_for(self, find_missing: FindMissing) -> list[str]:
        """Poll `find_missing` until it returns nothing or the time is up, and return its last
        result. Raises if a newer shutdown begins."""

        async def find() -> list[str]:
            self._require_current()
            return await find_missing()

        return await nodes.wait_for(self._run, find, self._wait_s)

    async def require(self, find_missing: FindMissing) -> None:
        """Poll `find_missing` until it returns nothing. Raises `WorkflowFailed` when the time is
        up."""
        if missing := await self.wait_for(find_missing):
            raise self._explain_timeout(missing)

    def _explain_timeout(self, missing: Sequence[str]) -> WorkflowFailed:
        """Return the error for a wait in vain, with the step that helps."""
        what = self._describe_timeout(missing)
        if standstill := find_standstill(self._run.cluster):
            return HeldUp(what, fix=format_steps(standstill))
        if pending := find_pending(self._run.cluster):
            return WorkflowFailed(what, fix=format_steps(pending))
        return WorkflowFailed(
            what, fix="bring that up, or name the node or resource with --without"
        )

    def _describe_timeout(self, missing: Sequence[str]) -> str:
        """Say what the start has waited for in vain, and for how long."""
        return f"timed out after {span_text(self._wait_s)} waiting for {some_of(missing)}"

    async def _read_newest_cib(self) -> None:
        """Read the nodes' saved CIBs again, since a late node may have a newer one. Raises if a
        node has missed the shutdown, or a newer shutdown has begun."""
        await self._run.backend.refresh_saved()
        await require_no_missed_shutdown(self._run.backend)
        self._require_current()

    def _leave_out(self, names: Sequence[str], why: str) -> None:
        """Go on without these nodes, and report why."""
        if names:
            self.names = [name for name in self.names if name not in names]
            self.left_out += names
            text = f"continuing without {all_of(names)} ({why})"
            self._run.say(Stage.FOLLOWING, text, is_note=True)

    def _list_outside(self) -> list[str]:
        """Return the nodes of this start that have not joined the cluster yet."""
        return readiness.list_outside(self._run.cluster, self.names)

    async def _find_silent(self) -> list[str]:
        """Return the nodes that have yet to join, and do not answer."""
        answers = await read_boot_ids(self._run.backend, self._list_outside())
        return [name for name, answer in answers.items() if answer is None]

    async def _find_awaited(self) -> list[str]:
        """Return the silent nodes, unless they are fenced, or another start has gone on."""
        if at_boot.is_past_waiting(self._run.cluster):
            return []
        fenced = readiness.list_fenced(self._run.cluster)
        return [name for name in await self._find_silent() if name not in fenced]

    def find_missing_members(self) -> list[str]:
        """Name what is still missing: Pacemaker on a node, quorum, or a fencing. A node that was
        fenced during this start is left out from now on."""
        fenced = readiness.list_fenced(self._run.cluster, self._earlier_fencings)
        self._leave_out([name for name in self.names if name in fenced], "fenced")
        return readiness.find_missing_members(self._run.cluster, self.names)


async def _read_memberships(backend: Backend, names: Sequence[str]) -> set[frozenset[str] | None]:
    """Return the sets of member ids that corosync has on those of these nodes that are up. `None`
    stands for one that does not tell."""
    answers = await backend.examine(dict.fromkeys(names, (QUORUM,)))
    up = (facts for facts in answers.values() if facts.error is None or facts.timed_out)
    votes = (parse_votes(facts.outputs.get(QUORUM.name, NO_ANSWER).stdout) for facts in up)
    return {frozenset(each.by_id) if each else None for each in votes}


def require_no_standstill(cluster: Cluster) -> None:
    """Raise `HeldUp` if lost nodes are needed for quorum, or could not be fenced."""
    if standstill := find_standstill(cluster):
        raise HeldUp(f"the VMs have to wait for {standstill.what}", fix=format_steps(standstill))


def require_quorum(cluster: Cluster) -> None:
    """Raise `WorkflowFailed` if there is no quorum, or a node has yet to be fenced."""
    require_no_standstill(cluster)
    if missing := readiness.find_missing_members(cluster, ()):
        what = f"the VMs have to wait for {some_of(missing)}"
        raise WorkflowFailed(what, fix="see `vmferry status`")


def note_return(names: Collection[str], cluster: Cluster) -> list[Command]:
    """Return the commands that delete the shutdown's node attribute from nodes that have rejoined.
    If it lists guests that have yet to start, it is only changed so that a later boot does not
    start Pacemaker."""
    due = []
    for mark in filter(None, map(cluster.shutdown.node, names)):
        if not mark.guests:
            due.append(node_commands.unmark_for_shutdown(mark.node))
        elif not mark.stamp.is_resumed:
            resumed = replace(mark, stamp=replace(mark.stamp, is_resumed=True))
            due.append(node_commands.mark_for_shutdown(resumed))
    return due


def unmark(names: Collection[str], cluster: Cluster) -> list[Command]:
    """Return the commands that delete the shutdown's node attribute from these nodes."""
    return [
        node_commands.unmark_for_shutdown(name) for name in names if cluster.shutdown.node(name)
    ]


async def require_no_missed_shutdown(backend: Backend) -> None:
    """Raise `Refused` if VMs run on a node that has missed the shutdown, and the newer CIB of a
    rejoining node would stop them."""
    if node := await backend.find_missed_shutdown():
        raise Refused(
            f"VMs are running on a node that missed the shutdown, and the newer CIB of {node} "
            "would stop them as soon as Pacemaker starts there",
            fix="run `vmferry shutdown-cluster` when the VMs can be shut down",
        )
