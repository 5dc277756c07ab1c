"""The VM or node that a command names, and its state when the command ends."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct

from backends.analysis.constraints import has_recorded_constraint
from backends.analysis.health.lifting import advise_on_move_constraint
from backends.analysis.states import node_state_text, standing_text, state_text
from backends.backend import Backend
from backends.model.cluster import VM, NodeState
from backends.model.plan import Action, ActionKind
from backends.model.text import some_of
from backends.operations.workflows.power.deadline.outcome import ShutdownResult
from tui.cli.documents.progress import ChangeEnd, ClusterEnd, NodeAndVMsEnd, NodeEnd, Place, VMEnd


class Subject(Struct, frozen=True):
    """The VM or node that a workflow is about, for the report at its end."""

    key: str | None
    """The JSON field that names it, if there is one."""
    state: Callable[[], Mapping[str, object]]
    """The JSON fields with its name and current state: one of `ENDS` in `documents/registry.py`."""
    words: Callable[[], str]
    """Its current state as text."""


def vm_subject(backend: Backend, vm: str) -> Subject:
    return Subject("vm", lambda: state_of(backend, vm), lambda: state_words(backend, vm))


def vms_subject(backend: Backend, vms: Sequence[str]) -> Subject:
    def state() -> ChangeEnd:
        return ChangeEnd(vm=None, state=None, node=None, vms=[state_of(backend, vm) for vm in vms])

    return Subject("vm", state, lambda: "; ".join(state_words(backend, vm) for vm in vms))


def node_subject(backend: Backend, name: str, vms: Sequence[str] | None = None) -> Subject:
    """`vms`: those whose places are reported with it."""

    def state() -> NodeEnd:
        fields = NodeEnd(node=name, state=node_state_of(backend, name))
        if vms is None:
            return fields
        known = filter(None, map(backend.cluster.vm, dict.fromkeys(vms)))
        places = [Place(vm=vm.id, state=vm.state, node=vm.node) for vm in known]
        return NodeAndVMsEnd(**fields, vms=places)

    return Subject("node", state, lambda: node_state_words(backend, name))


def cluster_subject(backend: Backend, result: ShutdownResult | None = None) -> Subject:
    """`result`: that of a shutdown with a deadline."""
    name = backend.cluster.name

    def state() -> ClusterEnd:
        vms = [state_of(backend, vm.id) for vm in backend.cluster.vms]
        fields = ClusterEnd(cluster=name, shut_down=bool(backend.cluster.shutdown), vms=vms)
        if result is not None:
            fields["forced"] = list(result.forced)
            fields["still_running"] = list(result.still_running)
            fields["silent_nodes"] = list(result.silent_nodes)
        return fields

    def words() -> str:
        return str(backend.cluster.shutdown or "the cluster is not shut down")

    return Subject("cluster", state, words)


def state_of(backend: Backend, vm_id: str) -> VMEnd:
    """The current state and node of the VM as JSON fields; `None` if not known."""
    vm = _current_vm(backend, vm_id)
    return VMEnd(vm=vm_id, state=vm.state if vm else None, node=vm.node if vm else None)


def node_state_of(backend: Backend, name: str) -> NodeState | None:
    cluster = backend.cluster
    node = cluster.node(name) if cluster.stale_pacemaker() is None else None
    return node.state if node else None


def state_words(backend: Backend, vm_id: str) -> str:
    """The current state of the VM as text, with what is left to clean up."""
    vm = _current_vm(backend, vm_id)
    if vm is None:
        return f"it is not known where {vm_id} is now"
    where = f" on {vm.node}" if vm.node else ""
    still = ""
    if has_recorded_constraint(backend.cluster, vm):
        removal = advise_on_move_constraint(backend.cluster, vm_id)
        still = f"; cli-prefer-{vm_id} is still set, so run `{removal}` once {vm_id} has settled"
    kept = "; it is in maintenance mode, which `vmferry abort` ends" if vm.own_maintenance else ""
    return f"{vm_id} {state_text(vm)}{where}{still}{kept}"


def place_words(backend: Backend, vm_id: str) -> str:
    """The current state and node of the VM as text."""
    vm, migration = _current_vm(backend, vm_id), backend.cluster.migration(vm_id)
    if vm is None:
        return f"it is not known where {vm_id} is now"
    if migration is not None and migration.target:
        return f"{vm_id} is still on its way to {migration.target}"
    return standing_text(vm)


def arrival_words(backend: Backend, actions: Sequence[Action]) -> str:
    """Say which of the VMs that these actions move have not reached their targets."""
    moves = (each for each in actions if each.kind in (ActionKind.MIGRATE, ActionKind.MOVE))
    targets = {each.resource: each.target for each in moves}
    cluster = backend.cluster
    if cluster.stale_pacemaker() is not None:
        return "it is not known where the VMs are now"
    vms = filter(None, map(cluster.vm, targets))
    away = [vm.id for vm in vms if vm.node != targets[vm.id] or cluster.migration(vm.id)]
    if not away:
        return "all VMs have arrived"
    has = "has" if len(away) == 1 else "have"
    return f"{some_of(away)} {has} not arrived; repeat the command to continue"


def _current_vm(backend: Backend, vm_id: str) -> VM | None:
    cluster = backend.cluster
    return None if cluster.stale_pacemaker() else cluster.vm(vm_id)


def node_state_words(backend: Backend, name: str) -> str:
    """The current state of the node as text."""
    if (state := node_state_of(backend, name)) is None:
        return f"the state of {name} is unknown"
    return f"{name} is {node_state_text(state)}"
