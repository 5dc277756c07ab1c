"""Prove that a guest does not run on a node where Pacemaker does not probe.

A VM in maintenance keeps running when Pacemaker stops on its node, and also when the node is only
cut off. If it is then started elsewhere, two guests use one disk. A libvirt that does not answer
proves nothing. There are two proofs: the node has been fenced since, or its own process list does
not have the guest.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from contextlib import suppress

from backends.analysis.moves.exclusions import why_cannot_keep
from backends.backend import Backend
from backends.journal.intents import RescueIntent
from backends.model.cluster import LOST, VM, Cluster, Fencing, Node, VMState
from backends.model.commands import history_commands
from backends.model.errors import CommandFailed, NotPermitted, Refused
from backends.model.fencings import list_new_fencings
from backends.model.findings import Facts
from backends.operations.checks.census import PROCESSES, list_guests, may_include
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.sending.waiter import SHOWN_WITHIN_S
from backends.operations.states import require_vm

_LISTED_WITHIN_S = 2.0
"""About as long as the second probe takes, which a quick answer saves."""


def can_be_probed(node: Node) -> bool:
    """Return whether Pacemaker probes resources on this node. A shutdown ends the probing."""
    return node.state not in LOST and not node.shutting_down


async def nodes_in_doubt(
    backend: Backend, intent: RescueIntent, fenced_before: Collection[Fencing]
) -> tuple[str, ...]:
    """Return the unprobed nodes for which nothing proves that the guest is absent."""
    cluster = backend.cluster
    vm = cluster.vm(intent.vm)
    seen = {node.name for node in cluster.nodes if can_be_probed(node)}
    had_it = _list_possible_nodes(intent) | {*(vm.nodes if vm is not None else ())}
    unseen = [
        name  # also of a node that was removed from the cluster: its guests go on running
        for name in sorted(had_it - seen)
        if not _was_fenced(cluster, name, intent, fenced_before)
    ]
    answers = await asyncio.gather(*(backend.collect(name, [PROCESSES]) for name in unseen))
    sought = vm or VM(intent.vm, VMState.UNKNOWN)
    return tuple(facts.node for facts in answers if not is_absent(facts, sought, cluster))


def _list_possible_nodes(intent: RescueIntent) -> frozenset[str]:
    """Return the nodes where the guest may be: source, target, and those whose last recorded
    operation is not a stop."""
    last = {node: task for node, task, *_ in intent.calls if task != "monitor"}
    named = {intent.source, intent.target, *(n for n, t in last.items() if t != "stop")}
    return frozenset(name for name in named if name)


def _was_fenced(
    cluster: Cluster, node: str, intent: RescueIntent, before: Collection[Fencing]
) -> bool:
    """Return whether the node was fenced after the workflow began.

    Up to Pacemaker 2.1.5 a fencing event has no time that can be compared. Then it must be missing
    in `before`, or the VM's history on that node must be gone: Pacemaker deletes it once the node
    is fenced, and nothing else does while the node is away.
    """
    events = [e for e in cluster.fencing if (e.node, e.status) == (node, "success")]
    events = [event for event in events if event.action != "on"]
    if list_new_fencings(before, events):
        return True
    began_at = _find_start_time(intent, node)
    if any(event.at is not None and event.at > began_at for event in events):
        return True
    return bool(events) and _is_history_erased(cluster, node, intent)


def _find_start_time(intent: RescueIntent, node: str) -> float:
    """Return when the rescue began. The local clock may be slow, so that is no earlier than the
    VM's last operation on the node."""
    times = (at for name, _, _, at in intent.calls if name == node and at is not None)
    return max((intent.at, *times))


def _is_history_erased(cluster: Cluster, node: str, intent: RescueIntent) -> bool:
    """Return whether the VM had a history on the node when the rescue began, and has none now."""
    vm = cluster.vm(intent.vm)
    had_history = any(name == node for name, *_ in intent.calls)
    return had_history and vm is not None and not any(op.node == node for op in vm.history)


def is_absent(facts: Facts, vm: VM, cluster: Cluster) -> bool:
    """Return whether the node lists all its processes, and none of them may be this guest."""
    guests = list_guests(facts)
    return guests is not None and not may_include(guests, vm, cluster)


async def is_absent_everywhere(backend: Backend, vm: VM) -> bool:
    """Return whether all nodes are up, and the process list of each proves the guest absent."""
    nodes = backend.cluster.nodes
    if vm.domain is None or not all(map(can_be_probed, nodes)):
        return False
    try:
        async with asyncio.timeout(backend.limit_s(_LISTED_WITHIN_S)):
            answers = await asyncio.gather(*(backend.collect(n.name, [PROCESSES]) for n in nodes))
    except TimeoutError:
        return False
    return all(is_absent(facts, vm, backend.cluster) for facts in answers)


def list_past_fencings(cluster: Cluster) -> frozenset[Fencing]:
    """Return the successful fencing events so far."""
    return frozenset(event for event in cluster.fencing if event.status == "success")


async def has_died(backend: Backend, vm: VM) -> bool:
    """Return whether the guest has no process on any node where Pacemaker reports the VM as
    active. If there is no such node, check every node that is up."""
    up = (node.name for node in backend.cluster.nodes if can_be_probed(node))
    facts = await backend.examine(dict.fromkeys(vm.nodes or up, (PROCESSES,)))
    return bool(facts) and all(is_absent(each, vm, backend.cluster) for each in facts.values())


async def forget_dead_guest(run: Run, name: str) -> None:
    """Delete the history that shows the dead guest of a held VM as active on a node that cannot
    keep it. At the end of the hold, Pacemaker would try to migrate it, or fence a node that has
    left. On any other node, its monitor finds out."""
    vm = run.cluster.vm(name)
    if vm is None or vm.domain is None:
        return  # Without the domain's name, a list of processes proves nothing.
    nodes = [node for node in run.cluster.nodes if node.name in vm.nodes]
    if not vm.missing and all(map(can_be_probed, nodes)):
        return

    async def require_dead_guest() -> None:
        await run.backend.refresh()
        now = require_vm(run.cluster, vm.id)
        if not now.maintenance or now.found_on or not await has_died(run.backend, now):
            raise Refused(f"{vm.id} may still be running")

    deletions, due = [], await run.backend.simulate(())
    for node in nodes:
        if node.unclean or "'" in node.name:
            continue
        if not can_be_probed(node):
            deletions.append(history_commands.delete_histories([vm.id], node.name))
        elif why_cannot_keep(run.cluster, vm, node.name, actions=due):
            deletions.append(history_commands.clear_node_history(vm.id, node.name))
    if not deletions:
        return
    # If the history stays, so does maintenance mode: `judge_release` objects to its end.
    with suppress(Refused, NotPermitted, CommandFailed):
        await run.after_copy(lambda _: deletions, Stage.PROBING, check=require_dead_guest)
        await run.until(lambda now: not require_vm(now, vm.id).nodes, within_s=SHOWN_WITHIN_S)
