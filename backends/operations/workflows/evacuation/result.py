"""End an evacuation as complete, partial or given up, and word its last line."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NoReturn

from backends.analysis.moves.outcome import MoveOutcome
from backends.analysis.moves.queue import STOPPED
from backends.analysis.op_history import calls, was_started
from backends.analysis.states import has_vanished, immovable_text, standing_text, state_text
from backends.journal.intents import EvacuationIntent, Evacuee
from backends.model.cluster import LOST, VM, Cluster
from backends.model.errors import VmferryError, WorkflowFailed
from backends.model.text import all_of
from backends.operations.outcome import Outcome, describe_news, list_places
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.workflows.evacuation.cleanup import (
    clear_constraints,
    has_move_constraint,
    list_constrained_vms,
)
from backends.operations.workflows.evacuation.pins import (
    describe_pins,
)
from backends.operations.workflows.evacuation.plan import (
    EvacuatedVM,
    describe_leftovers,
    list_vms_on,
)


def close_and_report(run: Run, intent: EvacuationIntent, outcomes: Iterable[Outcome]) -> None:
    """Close the evacuation's journal entry, and report the result. Raises `WorkflowFailed` if the
    node is not empty, a guest was stopped without consent, or a temporary setting remains."""
    cluster, node = run.cluster, intent.node
    rebooted = {each.vm for each in outcomes if each.end is MoveOutcome.REBOOTED}
    tally = _Tally()
    for evacuee in intent.evacuees:
        if vm := cluster.vm(evacuee.vm):
            tally.add_vm(node, evacuee, vm, was_rebooted=vm.id in rebooted)
    problems = "; ".join((*tally.problems, *_describe_loose_ends(run, intent)))

    run.entry.close(problems or "empty")
    state = _describe_standby(cluster, node)
    if problems:
        raise WorkflowFailed(f"{state}, but {problems}")
    run.say(Stage.DONE, f"{state} and empty: {tally.describe_success()}")


async def finish_partial(run: Run, intent: EvacuationIntent, stays: str) -> None:
    """End an evacuation in which some VMs stay: remove the location constraints of the moved VMs
    where possible, and report. The node does not go into standby."""
    await clear_constraints(run, intent, is_partial=True)
    cluster, node = run.cluster, intent.node
    gone = {}
    for evacuee in intent.evacuees:
        vm = cluster.vm(evacuee.vm)
        if vm is None or not vm.node or not evacuee.target:
            continue
        if node not in (vm.node, *vm.nodes):
            gone[vm.id] = evacuee.target
    pins = "".join(f". Location {each}" for each in describe_pins(run))
    state = "NOT empty and" if list_vms_on(cluster, node) else "empty but"
    run.entry.close(f"left behind: {stays}")
    text = f"{node} is {state} not in standby. {_count_migrated(len(gone))}. {stays}"
    text += describe_kept(cluster, gone) + pins
    run.say(Stage.DONE, text, partial=True)


def _count_migrated(count: int) -> str:
    return f"{count} VM{'s' * (count != 1)} moved live"


async def give_up(run: Run, intent: EvacuationIntent, cause: VmferryError) -> NoReturn:
    """End the evacuation after an error: remove its location constraints, except those that keep a
    VM from moving back, and raise `WorkflowFailed` with the node's state."""
    places = list_places(run.cluster)
    await clear_constraints(run, intent)
    run.entry.close(f"given up: {cause.what}")
    node, cluster = intent.node, run.cluster
    held = list_constrained_vms(run, intent)
    staying = ", ".join(vm.id for vm in list_vms_on(cluster, node))
    state = f"{_describe_standby(cluster, node)} and has {staying or 'nothing'} on it"
    fixes = [cause.fix] if cause.fix else []
    fixes += describe_pins(run)
    if held:
        fixes.append(
            f"the constraints that keep {all_of(held)} from moving back remain. "
            f"To remove them, run `{shlex.join(('vmferry', 'clear', ','.join(held)))}`"
        )
    why = f"before that, {cause.text}" if describe_news(places, cluster) else cause.text
    raise WorkflowFailed(f"{state}; {why}", fix="; ".join(fixes) or None).quoting(cause)


@dataclass
class _Tally:
    """What has become of the VMs of an evacuation."""

    moved: list[str] = field(default_factory=list)
    """The VMs that have migrated live."""
    restarted: list[str] = field(default_factory=list)
    """The VMs that were restarted with the operator's consent."""
    stopped: list[str] = field(default_factory=list)
    """The VMs that run nowhere now, with the operator's consent."""
    disabled: list[str] = field(default_factory=list)
    """The VMs that somebody else has stopped."""
    problems: list[str] = field(default_factory=list)
    """A clause for each VM that has not ended as the operator confirmed."""

    def add_vm(self, node: str, evacuee: Evacuee, vm: VM, *, was_rebooted: bool) -> None:
        """Count a VM that had to leave `node` as migrated, restarted, stopped, or a problem.
        `was_rebooted`: the supervisor saw a restart."""
        if node in vm.nodes or vm.node == node:
            self.problems.append(f"{vm.id} is still there ({_name_state(vm)})")
        elif vm.node is None:
            self._add_stopped_vm(evacuee, vm)
        elif evacuee.reboot and (was_rebooted or was_started(evacuee.calls, vm)):
            self.restarted.append(vm.id)  # That may have come only with the end of its pin.
        elif was_rebooted:
            self.problems.append(f"{vm.id} was restarted on {vm.node}")
        elif set(calls(vm)) - set(evacuee.calls):
            # A VM without new operations was moved earlier, and is only here for its constraint.
            self.moved.append(vm.id)

    def _add_stopped_vm(self, evacuee: Evacuee, vm: VM) -> None:
        """Count a VM that runs nowhere as disabled by somebody else, stopped with consent, or a
        problem."""
        if vm.is_disabled:
            self.disabled.append(vm.id)
        elif evacuee.reboot:
            self.stopped.append(f"{vm.id} {state_text(vm)}")
        else:
            self.problems.append(f"{vm.id} {state_text(vm)}")

    def describe_success(self) -> str:
        """Say how many VMs have migrated, and which were restarted or stopped."""
        results = []
        if self.moved or not (self.restarted or self.stopped):
            results.append(_count_migrated(len(self.moved)))
        if self.restarted:
            results.append(f"{', '.join(self.restarted)} restarted, as confirmed")
        if self.stopped:
            results.append(f"{', '.join(self.stopped)}, as confirmed")
        if self.disabled:
            results.append(f"{', '.join(self.disabled)} stopped by somebody else")
        return "; ".join(results)


def _describe_loose_ends(run: Run, intent: EvacuationIntent) -> Iterator[str]:
    """Yield the problems left after an evacuation: unplanned VMs or active resources on the node,
    remaining location constraints or maintenance modes, and the loss of the node."""
    cluster, node = run.cluster, intent.node
    planned = {evacuee.vm for evacuee in intent.evacuees}
    for vm in list_vms_on(cluster, node):
        if vm.id not in planned:
            yield f"{vm.id} has arrived there ({_name_state(vm)})"
    for name in list_constrained_vms(run, intent):
        yield f"the constraint of {name} remains"
    for record in run.records:
        if record.maintenance and record.cause == record.resource:
            yield f"{record.resource} stays in maintenance mode"
    yield from describe_pins(run)
    yield from describe_leftovers(cluster, node)
    known = cluster.node(node)
    if known is not None and known.state in LOST:
        yield f"{node} was lost or fenced during the evacuation"


def _describe_standby(cluster: Cluster, name: str) -> str:
    """Say whether the node is in standby."""
    node = cluster.node(name)
    if node is not None and node.standby:
        return f"{name} is in standby"
    return f"{name} is not in standby"


def list_unmet(node: str, cluster: Cluster) -> Iterator[str]:
    """Describe why the node does not count as evacuated: it has VMs, or is not in standby."""
    if (known := cluster.node(node)) is not None and not known.standby:
        yield f"{node} is no longer in standby"
    yield from map(standing_text, list_vms_on(cluster, node))


def _name_state(vm: VM) -> str:
    """Return the VM's state in a few words, or why Pacemaker leaves it alone."""
    state = immovable_text(vm) or vm.state.value
    return f"{state}, and its guest is no longer running" if has_vanished(vm) else state


def list_still_on_node(
    cluster: Cluster, node: str, staying: Iterable[EvacuatedVM]
) -> tuple[EvacuatedVM, ...]:
    """Return those of the `staying` VMs that are still on the node, and so keep it out of
    standby."""
    here = {vm.id for vm in list_vms_on(cluster, node)}
    return tuple(leaving for leaving in staying if leaving.vm in here)


def describe_remaining(node: str, staying: Sequence[EvacuatedVM]) -> str:
    """Say which VMs stay on the node, and why."""
    return ". ".join(f"{each.vm} stays on {node}: {each.why_left_behind}" for each in staying)


def describe_stopped_queue(cluster: Cluster, node: str) -> str:
    """Say which VMs are on the node after the operator has stopped the queue."""
    here = ", ".join(vm.id for vm in list_vms_on(cluster, node))
    return f"The evacuation was {STOPPED}, with {here or 'nothing'} left on {node}"


def describe_kept(cluster: Cluster, targets: Mapping[str, str]) -> str:
    """Return a clause for the final message that names the VMs which still have their move's
    location constraint. It is empty if none has."""
    held = [
        vm.id for vm in cluster.vms if vm.id in targets and has_move_constraint(vm, targets[vm.id])
    ]
    if len(held) > 1:
        return f". {all_of(held)} keep their constraints so that they do not move back"
    return f". {held[0]} keeps its constraint so that it does not move back" if held else ""
