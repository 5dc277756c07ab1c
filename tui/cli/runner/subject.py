"""The VM or node that a command names, and its state when the command ends."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct

from backends.analysis.health.lifting import advise_on_move_constraint
from backends.analysis.states import node_state_text, standing_text, state_text
from backends.backend import Backend
from backends.model.cluster import VM
from backends.model.plan import Action, ActionKind
from backends.model.text import some_of


class Subject(Struct, frozen=True):
    """The VM or node that a workflow is about, for the report at its end."""

    name: Mapping[str, object]
    """A field of every JSON line: `{"vm": …}` or `{"node": …}`."""
    state: Callable[[], Mapping[str, object]]
    """The JSON fields with its current state."""
    words: Callable[[], str]
    """Its current state as text."""


def vm_subject(backend: Backend, vm: str) -> Subject:
    return Subject({"vm": vm}, lambda: state_of(backend, vm), lambda: state_words(backend, vm))


def vms_subject(backend: Backend, vms: Sequence[str]) -> Subject:
    def state() -> dict[str, object]:
        each = [{"vm": vm, **state_of(backend, vm)} for vm in vms]
        return {"state": None, "node": None, "vms": each}

    return Subject({"vm": None}, state, lambda: "; ".join(state_words(backend, vm) for vm in vms))


def node_subject(backend: Backend, name: str, vms: Sequence[str] | None = None) -> Subject:
    """`vms`: those whose places are reported with it."""

    def state() -> dict[str, object]:
        cluster = backend.cluster
        node = cluster.node(name) if cluster.stale_pacemaker() is None else None
        fields: dict[str, object] = {"state": node.state.value if node else None}
        if vms is not None:
            fields["vms"] = [
                {"vm": vm.id, "state": vm.state.value, "node": vm.node}
                for vm in filter(None, map(cluster.vm, dict.fromkeys(vms)))
            ]
        return fields

    return Subject({"node": name}, state, lambda: node_state_words(backend, name))


def cluster_subject(backend: Backend) -> Subject:
    def state() -> dict[str, object]:
        vms = [{"vm": vm.id, **state_of(backend, vm.id)} for vm in backend.cluster.vms]
        return {"shut_down": bool(backend.cluster.shutdown), "vms": vms}

    def words() -> str:
        return str(backend.cluster.shutdown or "the cluster is not shut down")

    return Subject({"cluster": backend.cluster.name}, state, words)


def state_of(backend: Backend, vm_id: str) -> dict[str, object]:
    """The current state and node of the VM as JSON fields; `None` if not known."""
    vm = _current_vm(backend, vm_id)
    return {"state": vm.state.value if vm else None, "node": vm.node if vm else None}


def state_words(backend: Backend, vm_id: str) -> str:
    """The current state of the VM as text, with what is left to clean up."""
    vm = _current_vm(backend, vm_id)
    if vm is None:
        return f"it is not known where {vm_id} is now"
    where = f" on {vm.node}" if vm.node else ""
    still = ""
    if any(each.resource == vm_id and each.prefers for each in backend.cluster.records):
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
    cluster = backend.cluster
    node = cluster.node(name)
    if node is None or cluster.stale_pacemaker() is not None:
        return f"the state of {name} is unknown"
    return f"{name} is {node_state_text(node.state)}"
