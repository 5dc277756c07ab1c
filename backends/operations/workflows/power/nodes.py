"""Stops and starts the cluster services on all nodes, and powers the nodes off.

Corosync runs everywhere for as long as Pacemaker runs anywhere. So no Pacemaker loses quorum, and
none fences a node that it has not seen. For the same reason, Pacemaker does not start at the next
boot, where the first nodes would fence the last.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress

from backends.analysis.remote import SERVICE, find_connection
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.commands import power_commands
from backends.model.commands.resource_commands import restore_meta
from backends.model.errors import CommandFailed, TimedOut, Unreachable, VmferryError, join_errors
from backends.model.plan import Command
from backends.model.shutdown import NodeMark
from backends.model.text import some_of
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.workflows.change.resources import ROLE
from backends.operations.workflows.power import edits
from backends.operations.workflows.reboot.boot_id import read_boot_id, read_boot_ids
from backends.operations.workflows.reboot.preconditions import list_members

Round = list[Command]
"""Commands that are sent at the same time."""
_UNITS_WITHIN_S = 600.0
_OFF_WITHIN_S = 120.0
"""Short, because the last node waits for the others, perhaps on battery."""
_ASK_EVERY_S = 2.0


def plan_disabling(cluster: Cluster, nodes: Sequence[NodeMark]) -> Round:
    """Return the commands that keep Pacemaker from starting at boot, and corosync too if a member
    is missing."""
    members = list_members(cluster)
    marks = [each for each in nodes if each.node in members and each.was_enabled]
    if {*members} <= {each.node for each in nodes}:
        return [power_commands.systemctl(each.node, "disable", "pacemaker") for each in marks]
    # The missing node may start Pacemaker at boot. With these votes, it would fence a late node.
    # Each unit has its own command, because systemctl disables none if it fails for one.
    return [
        power_commands.systemctl(each.node, "disable", unit)
        for each in marks
        for unit in _list_enabled_units(each)
    ]


def plan_stop(cluster: Cluster, nodes: Sequence[NodeMark]) -> list[Round]:
    """Return two lists of commands: the first stops Pacemaker on these nodes, the second
    corosync."""
    members = [each for each in nodes if each.node in list_members(cluster)]
    return [
        [power_commands.systemctl(each.node, "stop", "pacemaker") for each in members],
        [
            power_commands.systemctl(each.node, "stop", *_list_corosync_units(each))
            for each in members
        ],
    ]


def plan_start(cluster: Cluster, names: Collection[str]) -> list[Round]:
    """Return three lists of commands, which start Pacemaker Remote, then corosync, then Pacemaker
    on these nodes."""
    marks, members = {each.node: each for each in cluster.shutdown.nodes}, list_members(cluster)
    nodes = [marks.get(name, NodeMark(name)) for name in names]
    remote = (e.node for e in nodes if SERVICE in dict(e.units))
    return [
        [power_commands.systemctl(name, "start", SERVICE) for name in remote],
        [
            power_commands.systemctl(e.node, "start", *_list_corosync_units(e))
            for e in nodes
            if e.node in members
        ],
        [power_commands.systemctl(name, "start", "pacemaker") for name in names if name in members],
    ]


def plan_connecting(cluster: Cluster, names: Collection[str]) -> Round:
    """Return the commands that enable the connections to remote nodes before Pacemaker starts on
    these nodes. Up to 0.7.0, a shutdown disabled them."""
    if cluster.stale_pacemaker() is None:
        return []
    marks = [
        m for m in edits.list_disabled(cluster).values() if find_connection(cluster, m.resource)
    ]
    return [
        power_commands.edit_saved_cib(node, restore_meta(mark.resource, ROLE, mark.role))
        for node in list_members(cluster)
        if node in names
        for mark in marks
    ]


def plan_enabling(cluster: Cluster, names: Collection[str]) -> Round:
    """Return the commands that enable at boot the cluster services that were enabled before the
    shutdown."""
    marks = (each for each in cluster.shutdown.nodes if each.node in names and each.was_enabled)
    return [
        power_commands.systemctl(each.node, "enable", *_list_enabled_units(each)) for each in marks
    ]


def _list_enabled_units(mark: NodeMark) -> list[str]:
    """Return the node's cluster services that were enabled at boot before the shutdown."""
    units = ("pacemaker", *_list_corosync_units(mark))
    return [unit for unit in units if (unit, "enabled") in mark.units]


def _list_corosync_units(mark: NodeMark) -> list[str]:
    """Return corosync's systemd unit, and that of the quorum device if the node has it."""
    return ["corosync", *(unit for unit, _ in mark.units if unit == "corosync-qdevice")]


async def send_rounds(run: Run, rounds: Sequence[Round]) -> None:
    """Send each list of commands to its nodes in parallel, once the previous list has succeeded
    everywhere. Raises `VmferryError`."""
    for each in rounds:
        results = await asyncio.gather(*(_send_until_answered(run, one) for one in each))
        if errors := [error for error in results if error is not None]:
            raise join_errors(errors)


async def try_round(run: Run, due: Round) -> list[str]:
    """Send these commands to their nodes in parallel. Report failures instead of raising, and
    return the nodes where one failed."""
    errors = await asyncio.gather(*(_send_until_answered(run, each) for each in due))
    for error in filter(None, errors):
        run.say(Stage.CHANGING, f"continuing after an error ({error.text})")
    failed = (each.node for each, error in zip(due, errors, strict=True) if error and each.node)
    return list(dict.fromkeys(failed))


async def _send_until_answered(run: Run, command: Command) -> VmferryError | None:
    """Send a command, and return its error, if any. Without an answer, repeat it while the node is
    up: `systemctl` then waits for the job that is running."""
    end = time.monotonic() + run.backend.limit_s(_UNITS_WITHIN_S)
    while True:
        try:
            await run.on_node(command, Stage.CHANGING)
        except (TimedOut, Unreachable) as error:
            await asyncio.sleep(_ASK_EVERY_S)
            if (
                time.monotonic() > end
                or await read_boot_id(run.backend, command.node or "") is None
            ):
                return error
        except VmferryError as error:
            return error
        else:
            return None


async def order_nodes(backend: Backend, names: Sequence[str]) -> tuple[list[list[str]], str | None]:
    """Return the groups in which the nodes are powered off, and the node that vmferry runs on.
    That node goes last, after the one through which vmferry may be reaching the others."""
    nodes = {found: name for name, found in (await read_boot_ids(backend, names)).items() if found}
    entry = nodes.get(await backend.entry_boot_id() or "")
    own = nodes.get(backend.own_boot_id() or "")
    return group_nodes(names, entry, own), own


def group_nodes(names: Sequence[str], entry: str | None, own: str | None) -> list[list[str]]:
    """Return the groups in which nodes power off: first all others, then the `entry` through which
    vmferry connects, then its `own`."""
    last = [*dict.fromkeys(filter(None, (entry, own)))]
    return [[name for name in names if name not in last], *([name] for name in last)]


async def power_off(run: Run, node: str, words: Sequence[str], *, waits: bool) -> str | None:
    """Power the node off, and return what went wrong. `waits`: until it no longer answers."""
    is_accepted = False

    async def send() -> None:
        """Send the command to power off, and note whether the node has accepted it."""
        nonlocal is_accepted
        with suppress(Unreachable, TimedOut):  # the connection may end with the node
            await run.on_node(power_commands.power_off_node(node, words), Stage.CHANGING)
            is_accepted = True

    async def find_missing() -> list[str]:
        """Return a text to wait for while the node still answers, and repeat a power-off that it
        has not accepted."""
        if await read_boot_id(run.backend, node) is None:
            return []
        if not is_accepted:
            with suppress(CommandFailed):  # the first command may have arrived after all
                await send()
        return [f"{node} to power off"]

    try:
        await send()
        if waits and await wait_for(run, find_missing, run.backend.limit_s(_OFF_WITHIN_S)):
            return f"{node} is still responding after the power-off command"
    except VmferryError as error:
        return error.text
    return None


async def wait_for(
    run: Run, find_missing: Callable[[], Awaitable[list[str]]], within_s: float
) -> list[str]:
    """Poll `find_missing` until it returns nothing or the time is up, and return its last result.
    This works without Pacemaker."""
    end = time.monotonic() + within_s
    reported: list[str] = []
    while (missing := await find_missing()) and time.monotonic() < end:
        if missing != reported:
            reported = missing
            run.say(Stage.FOLLOWING, f"waiting for {some_of(missing)}", gives_up_at=end)
        await asyncio.sleep(_ASK_EVERY_S)
    return missing
