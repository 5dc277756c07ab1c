"""The plan of a rolling reboot: whose turn it is, who goes where and comes home, by which
commands. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from types import MappingProxyType

from msgspec import Struct

from backends.analysis.blame import has_found_no_guest
from backends.analysis.moves.batches import move_commands
from backends.analysis.moves.memory import order_that_fits
from backends.analysis.moves.placement import sort_largest_first
from backends.analysis.op_history import failed_migration
from backends.analysis.preconditions import why_unsupported
from backends.analysis.quorum import without_quorum
from backends.analysis.states import node_state_text
from backends.model.change import Change, ChangeKind, Step
from backends.model.change import Outcome as Reached
from backends.model.cluster import VM, Cluster, Failure, Node, NodeKind, NodeState, VMState
from backends.model.commands import constraint_commands, node_commands, power_commands
from backends.model.overview import Row
from backends.model.plan import Command
from backends.model.reboot import Problem, RollingReboot
from backends.model.replace import replace
from backends.model.update import name_log, start_update
from backends.operations.workflows.change.proofs import is_meant_to_stop
from backends.operations.workflows.change.vms import start_step, stop_step
from backends.operations.workflows.evacuation.fates import (
    EvacuationPlan,
    EvacuationWay,
    Outcome,
    on_node,
)

WAY = EvacuationWay.VM_BY_VM
_SHELL_SYNTAX = re.compile(r"&&?|\|\|?|;|^\d?[<>]")


class Turn(Struct, frozen=True):
    """One node: it is emptied, rebooted, and gets its VMs back."""

    evacuation: EvacuationPlan
    """Without the VMs that are shut down before."""
    shut_down: tuple[str, ...]
    commands: tuple[Command, ...]

    @property
    def node(self) -> str:
        return self.evacuation.node


class RollingRebootPlan(Struct, frozen=True):
    """`undecided`: by node that is left out, the VMs for which the operator has to decide what
    becomes of them. `left_out`: why each of these nodes is not rebooted."""

    reboot: RollingReboot
    turns: tuple[Turn, ...]
    left_out: Mapping[str, str]
    undecided: Mapping[str, tuple[str, ...]]
    problems: tuple[Problem, ...] = ()
    """What the audit and the doctor find wrong already now."""
    marks: tuple[Command, ...] = ()
    """Sent first: they tell everybody which nodes are going to be rebooted."""
    later: tuple[str, ...] = ()
    """The nodes whose turns are planned when they come: those of a rolling reboot that goes on."""
    last: tuple[Command, ...] = ()
    """Sent after the last turn: they take back what an earlier version has set."""
    own_node_warnings: tuple[str, ...] = ()
    """Say that one of the coming reboots ends vmferry itself, or may."""
    staying: tuple[Row, ...] = ()
    """The VMs that keep a node from being emptied, and those of that node with a chosen target."""
    unchecked: tuple[str, ...] = ()
    """What nobody can tell about the storage of the empty node that is rebooted next."""

    @property
    def stopped(self) -> tuple[str, ...]:
        """The VMs whose guests are restarted or shut down."""
        restarted = (vm for turn in self.turns for vm in turn.evacuation.interrupted(WAY))
        return (*restarted, *(vm for turn in self.turns for vm in turn.shut_down))

    @property
    def commands(self) -> tuple[Command, ...]:
        """All commands, in their order."""
        turns = (command for turn in self.turns for command in turn.commands)
        return (*self.marks, *turns, *self.last)


def why_needs_shell(command: Sequence[str]) -> str | None:
    """The command that reboots a node is run without a shell."""
    words = command[: command.index("-c")] if "-c" in command else command
    for word in words:
        if " " in word:
            continue  # It was quoted, and so is meant as one argument.
        if syntax := _SHELL_SYNTAX.search(word):
            return f"no shell runs the reboot command, so `{syntax[0]}` has no effect in it"
    return None


def in_order(cluster: Cluster, nodes: Collection[str], own_node: str | None) -> tuple[str, ...]:
    """Sort the nodes by their turns. The DC comes late, so that it changes as seldom as possible.
    Only the node that runs vmferry comes after it, because its reboot ends vmferry."""
    return tuple(sorted(nodes, key=lambda name: (name == own_node, name == cluster.dc)))


def members(cluster: Cluster) -> tuple[str, ...]:
    return tuple(node.name for node in cluster.nodes if node.kind is NodeKind.MEMBER)


def voters(cluster: Cluster) -> tuple[str, ...]:
    """The members that are in standby and empty. They still vote."""
    standby = (node.name for node in cluster.nodes if node.state is NodeState.STANDBY)
    return tuple(
        name for name in standby if name in members(cluster) and not on_node(cluster, name)
    )


def why_not_now(
    cluster: Cluster, name: str, mark: str, standby: Collection[str] = ()
) -> str | None:
    """Why this node must not leave service now; `None` if nothing speaks against it. `mark`: that
    of the rolling reboot that asks. `standby`: the other nodes that may be in standby."""
    if (reason := why_unsupported(cluster)) is not None:
        return reason
    if (stale := cluster.stale_pacemaker()) is not None:
        return f"Pacemaker does not answer on any node: {stale.reason}"
    if cluster.maintenance:
        return "the cluster is in maintenance mode"
    if (lost := without_quorum(cluster)) is not None:
        return lost
    return next(_objections(cluster, name, mark, standby), None)


def _objections(cluster: Cluster, name: str, mark: str, standby: Collection[str]) -> Iterator[str]:
    for node in cluster.nodes:
        if node.rolling_reboot not in (None, mark):
            yield (
                f"another rolling reboot is under way: {node.rolling_reboot} ({node.name}). If "
                f"that is over, remove its mark with {node_commands.unmark_for_reboot(node.name)}"
            )
    yield from _describe_absences(cluster, name, standby)
    for event in cluster.fencing:
        if event.status == "pending":
            yield f"{event.node} is being fenced"
    for failure in cluster.failures:
        if not is_over(cluster, failure):
            yield describe_failure(cluster, failure)


def list_absent(cluster: Cluster, name: str) -> list[Node]:
    """List the members other than this one that are out of service."""
    others = (node for node in cluster.nodes if node.name != name)
    return [node for node in others if node.kind is NodeKind.MEMBER and not node.can_host]


def _describe_absences(cluster: Cluster, name: str, standby: Collection[str]) -> Iterator[str]:
    """Describe the absent nodes that the cluster cannot spare together with this one.

    Whoever took a node out of service may switch it off at any moment, so its vote counts only if
    the operator has confirmed that it stays up. `judge_shutdowns` checks the actual votes.
    """
    absent = [
        node
        for node in list_absent(cluster, name)
        if not (node.name in standby and node.state is NodeState.STANDBY)
    ]
    remaining = set(members(cluster)) - {name, *(node.name for node in absent)}
    has_majority = 2 * len(remaining) > len(members(cluster))
    for node in absent:
        state = f"{node.name} is {node_state_text(node.state)}"
        if not has_majority:
            yield f"{state}, and quorum is at risk with {name} out of service too"
        elif node.state in (NodeState.UNCLEAN, NodeState.PENDING):
            yield f"{state}, so it is not known what runs there"


def is_over(cluster: Cluster, failure: Failure) -> bool:
    """Return whether the failure is only history, which Pacemaker keeps until a cleanup."""
    vm = cluster.vm(failure.resource)
    if vm is None:
        resource = cluster.resource(failure.resource)
        if resource is None or resource.failed:
            return False
        # Guests may need storage or a fence device on that very node.
        return failure.node in dict(resource.roles)
    if vm.failed or failed_migration(vm) is not None:
        return False
    if vm.state is VMState.STOPPED:
        return is_meant_to_stop(vm)  # Otherwise the reboot erases the failure, and it starts.
    return vm.state in (VMState.RUNNING, VMState.PAUSED, VMState.MIGRATING)


def why_reboots_harm(cluster: Cluster, reboot: RollingReboot, node: str) -> str | None:
    """Return a failure on a node that was rebooted before this one. Even if Pacemaker has recovered
    from it, an update may be its cause, and the guests of `node` are about to move there."""
    if not reboot.command:
        return None  # Only a reboot erases the older failures.
    done = reboot.nodes[: reboot.nodes.index(node)]
    for absent in list_absent(cluster, node):
        if absent.name in done and absent.state is NodeState.OFFLINE:
            return f"{absent.name} has gone offline since its reboot"
    for earlier in done:
        failures = [each for each in cluster.failures if each.node == earlier]
        if failures and not _is_one_shutdown(cluster, failures):
            return describe_failure(cluster, failures[0])
    return None


def _is_one_shutdown(cluster: Cluster, failures: Sequence[Failure]) -> bool:
    """Return whether a single guest has ended. To Pacemaker, a shutdown from within looks like a
    crash of QEMU, so a second guest on the same node puts the node in doubt."""
    first, *others = {each.resource for each in failures}
    if others or cluster.vm(first) is None:
        return False
    return all(map(has_found_no_guest, failures))


def describe_failure(cluster: Cluster, failure: Failure) -> str:
    name, vm = failure.resource, cluster.vm(failure.resource)
    is_of_migration = vm is not None and failed_migration(vm) is not None
    return (
        f"{failure.task} of {name} has failed on {failure.node}: fix that, then run "
        f"`vmferry {'abort' if is_of_migration else 'cleanup'} {name}`"
    )


def why_left_out(plan: EvacuationPlan, restarted: Collection[str]) -> str | None:
    """Why this node cannot be emptied as it was decided; `None` if it can."""
    for each in plan.vms:
        fate = each.fate(WAY)
        if fate is Outcome.STAY:
            return f"{each.vm} stays there ({each.why})"
        if fate is not Outcome.LIVE and each.vm not in restarted:
            return f"{each.vm} cannot migrate live: {each.why}"
    for load in plan.loads(WAY):
        if load.fits is False:
            return f"its VMs do not fit on {load.node}"
    return None


def without(plan: EvacuationPlan, vms: Collection[str]) -> EvacuationPlan:
    return replace(plan, vms=tuple(each for each in plan.vms if each.vm not in vms))


def turn_commands(
    cluster: Cluster,
    plan: EvacuationPlan,
    reboot: RollingReboot,
    shut_down: Sequence[VM],
    homes: Mapping[str, str] = MappingProxyType({}),
) -> Iterator[Command]:
    """The commands of one turn. VMs that prefer the node go home by themselves: then those for
    their way home are left out. `homes`: where the VMs return to that are away already."""
    for vm in shut_down:
        yield stop_step(vm).command
    yield from plan.commands(WAY, allow_reboot=True)
    if reboot.update:
        yield start_update(plan.node, reboot.update, name_log(reboot.mark, plan.node))
    if reboot.command:
        yield power_commands.reboot(plan.node, reboot.command)
    yield from reboot.starts_on(plan.node)
    yield node_commands.delete_standby(plan.node)
    away = {each.vm: to for each in plan.vms if (to := each.goes_to(WAY)) is not None}
    after = _moved(cluster, away)
    yield from way_home(
        rebooted(after, plan.node) if reboot.command else after,
        plan.node,
        {**homes, **dict.fromkeys(away, plan.node)},
        {vm.id: [start_step(vm)] for vm in shut_down},
        plan.interrupted(WAY),
    )


def _moved(cluster: Cluster, away: Mapping[str, str]) -> Cluster:
    """The cluster once these VMs are on their targets."""
    vms = (
        replace(vm, node=away[vm.id], nodes=(away[vm.id],)) if vm.id in away else vm
        for vm in cluster.vms
    )
    return replace(cluster, vms=tuple(vms))


def rebooted(cluster: Cluster, node: str) -> Cluster:
    """The cluster once that node was rebooted: it has no operation history any more."""
    vms = (
        replace(vm, history=tuple(each for each in vm.history if each.node != node))
        for vm in cluster.vms
    )
    return replace(cluster, vms=tuple(vms))


def way_home(
    cluster: Cluster,
    node: str,
    homes: Mapping[str, str],
    shut_down: Mapping[str, Sequence[Step]],
    restarted: Collection[str],
) -> Iterator[Command]:
    """The commands at the end of a turn, when the node is in service again. `shut_down`: with what
    takes each shutdown back."""
    for vm, undo in shut_down.items():
        yield from (step.command for step in start_there(vm, node, undo).steps)
    away = dict(sorted(away_from(cluster, homes).items(), key=lambda each: each[0] in restarted))
    # A VM that has made room can return only after the one that took its place.
    alone = {*restarted, *(vm for vm, home in away.items() if home != node)}
    for wave in order_that_fits(cluster, away) or [away]:
        plain = {vm: home for vm, home in wave.items() if vm not in alone}
        yield from move_commands(cluster, sort_largest_first(cluster, plain) | wave, alone=alone)
    yield node_commands.unmark_for_reboot(node)


def away_from(cluster: Cluster, homes: Mapping[str, str]) -> dict[str, str]:
    """The homes of those VMs that run on another node."""
    return {
        vm.id: home
        for vm in cluster.vms
        if (home := homes.get(vm.id)) is not None and vm.node not in (None, home)
    }


def start_there(vm: str, node: str, undo: Sequence[Step]) -> Change:
    """Start a VM that was shut down, on this node. `undo`: what takes the shutdown back."""
    steps = (
        Step(constraint_commands.move_together({vm: node}), Reached.STOPPED),
        *undo,
        Step(constraint_commands.clear_move(vm, node), Reached.RUNNING),
    )
    return Change(ChangeKind.START, steps, vm=vm, node=node)
