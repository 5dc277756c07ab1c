"""What an operator asks for, before it is planned. Pure."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from backends.model.change import Change, ChangeKind, Step
from backends.model.cluster import VM, Cluster, Node
from backends.model.errors import Unknown


class Request(Struct, frozen=True):
    cluster: Cluster
    kind: ChangeKind
    name: str = ""
    """Of a VM, another resource or a node; empty for the cluster."""
    node: str | None = None
    """Of a ban or a preference, like `lifetime_s`."""
    lifetime_s: int | None = None

    @property
    def vm(self) -> VM:
        """Raises `Unknown`."""
        vm = self.cluster.vm(self.name)
        if vm is None:
            names = ", ".join(sorted(vm.id for vm in self.cluster.vms)[:20]) or "none"
            raise Unknown(f"no VM {self.name!r} in this cluster", fix=f"the VMs are: {names}")
        return vm

    def require_node(self, name: str) -> Node:
        """Raises `Unknown`."""
        node = self.cluster.node(name)
        if node is None:
            names = ", ".join(node.name for node in self.cluster.nodes)
            raise Unknown(f"no node {name!r} in this cluster", fix=f"the nodes are: {names}")
        return node

    def change_vm(self, *steps: Step, undo: Step | None = None) -> Change:
        return Change(self.kind, steps, (undo,) if undo else (), self.name, self.vm.node or "")


Planner = Callable[[Request], Change | str]
"""Returns the change with its commands, or why it is not possible or not needed now."""
