"""What an operator asks for, before it is planned. Pure."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from backends.model.change import Change, ChangeKind, ChangeStep
from backends.model.cluster import VM, Cluster, Node
from backends.model.errors import Unknown


class Request(Struct, frozen=True):
    """A change that the operator asks for, with the cluster state to plan it on."""

    cluster: Cluster
    kind: ChangeKind
    name: str = ""
    """The VM, other resource or node to change; empty for the cluster."""
    node: str | None = None
    """The node of a ban or a preference."""
    lifetime_s: int | None = None
    """How long a ban or a preference lasts; `None`: until it is lifted."""

    @property
    def vm(self) -> VM:
        """Return the VM to change. Raises `Unknown`."""
        vm = self.cluster.vm(self.name)
        if vm is None:
            names = ", ".join(sorted(vm.id for vm in self.cluster.vms)[:20]) or "none"
            raise Unknown(f"no VM {self.name!r} in this cluster", fix=f"the VMs are: {names}")
        return vm

    def require_node(self, name: str) -> Node:
        """Return the node of this name. Raises `Unknown`."""
        node = self.cluster.node(name)
        if node is None:
            names = ", ".join(node.name for node in self.cluster.nodes)
            raise Unknown(f"no node {name!r} in this cluster", fix=f"the nodes are: {names}")
        return node

    def change_vm(self, *steps: ChangeStep, undo: ChangeStep | None = None) -> Change:
        """Return the requested change of the VM, made of these steps."""
        return Change(self.kind, steps, (undo,) if undo else (), self.name, self.vm.node or "")


Planner = Callable[[Request], Change | str]
"""Returns the change with its commands, or why it is not possible or not needed now."""
