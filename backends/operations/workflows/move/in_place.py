"""What a move still sets on a VM that is already on its target: a preference, or protection."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from backends.analysis.constraints import find_displaceable, has_recorded_constraint
from backends.analysis.health.lifting import advise_on_constraint
from backends.analysis.moves.outcome import is_preferred_on
from backends.model.cluster import VM, Cluster, Constraint, ConstraintKind, VMState
from backends.model.commands import constraint_commands, edit_marks
from backends.model.errors import Refused
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.checks.on_fail_block import protections
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import (
    Briefing,
    Context,
    Proposal,
    Remark,
    Work,
    describe_actions,
)
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import require_vm


class InPlace(Struct, frozen=True):
    """The VMs of a move that are already on `node`, and what they are to get."""

    vms: tuple[str, ...] = ()
    node: str = ""
    keep: bool = False
    """Whether they get a lasting preference for the node."""
    protect: bool = False
    """Whether they get `on-fail=block`."""

    def list_commands(self, cluster: Cluster) -> list[Command]:
        """Return the edits that give the VMs already on the target the requested `cli-prefer`
        constraint or `on-fail=block`, where missing. Raises `Refused` if one cannot be made."""
        edits: list[Command] = []
        for name in self.vms:
            if self.keep:
                edits += _plan_preference(cluster, require_vm(cluster, name), self.node)
            if self.protect:
                edits += _plan_protection(require_vm(cluster, name))
        return edits

    def describe(self, cluster: Cluster) -> list[Remark]:
        """Return a line for the plan about each setting that a VM already on the target still
        gets."""
        return [Remark(f"vmferry will {each.purpose}") for each in self.list_commands(cluster)]


def rests_on(cluster: Cluster, name: str, node: str) -> bool:
    """Return whether the VM is known to run on this node alone, and is not migrating."""
    vm = cluster.vm(name)
    if vm is None or cluster.stale_pacemaker() or vm.nodes != (node,) or vm.found_on:
        return False
    return vm.state in (VMState.RUNNING, VMState.PAUSED) and not cluster.migration(name)


def _plan_preference(cluster: Cluster, vm: VM, node: str) -> list[Command]:
    """Return the edit that adds a lasting `cli-prefer` constraint for the VM's present node, unless
    it has one. Raises `Refused`."""
    if not rests_on(cluster, vm.id, node):  # The preference would move it, and no plan says so.
        raise Refused(f"{vm.id} no longer runs on {node}", fix="run the command again")
    if is_preferred_on(vm, node):
        is_temporary = has_recorded_constraint(cluster, vm)
        return [constraint_commands.keep_move(vm.id, node)] if is_temporary else []
    for each in vm.constraints:
        if each == find_displaceable(vm) or (each.kind, each.node) == (ConstraintKind.BAN, node):
            what = f"{each.id} conflicts with making {vm.id} prefer {node}"
            raise Refused(what, fix=f"`{advise_on_constraint(cluster, each)}` removes it")
    preference = Constraint(f"cli-prefer-{vm.id}", vm.id, node, ConstraintKind.PREFER)
    command = replace(
        constraint_commands.add_constraint(preference), purpose=f"keep {vm.id} on {node}"
    )
    return [edit_marks.permanent(command)]


def _plan_protection(vm: VM) -> Sequence[Command]:
    """Return the edits that set `on-fail=block`, unless the VM has that. Raises `Refused`."""
    edits = protections([vm])
    if not edits and not vm.blocks_on_failure:
        raise Refused(f"on-fail=block cannot be set on the operations of {vm.id}")
    return edits


async def propose_in_place(context: Context, in_place: InPlace) -> Proposal[InPlace]:
    """Propose to set only the `cli-prefer` constraint or `on-fail=block`, for a move whose VMs are
    all on the target already."""
    cluster, names = context.backend.cluster, some_of(in_place.vms)
    edits = in_place.list_commands(cluster)
    actions = await predict_side_effects(context.backend, edits)
    draft = Proposal(
        context=context,
        plan=in_place,
        run=_run_in_place,
        name=in_place.vms[0] if len(in_place.vms) == 1 else "",
        title=f"Change the settings of {names}",
        label="Change",
        doing=f"changing the settings of {names}",
        work=Work(commands=tuple(edits), actions=actions, version=cluster.version),
        briefing=Briefing(
            effects=(*in_place.describe(cluster), *describe_actions(cluster, actions))
        ),
    )
    return await complete(draft)


async def _run_in_place(proposal: Proposal[InPlace], run: Run) -> None:
    """Set the confirmed `cli-prefer` constraint or `on-fail=block` on VMs that need not move, and
    report that."""
    await set_in_place(run.allowing(proposal.stakes.stopped), proposal.plan)
    run.say(Stage.DONE, f"the settings of {some_of(proposal.plan.vms)} were changed")


async def set_in_place(run: Run, in_place: InPlace) -> None:
    """Give the VMs that are already on the target their `cli-prefer` constraint or `on-fail=block`,
    in one CIB write."""
    if edits := in_place.list_commands(run.cluster):
        await run.require_permission(edits)
        await run.change(in_place.list_commands, Stage.PREPARING)
