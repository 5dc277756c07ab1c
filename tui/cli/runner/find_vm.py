"""Finds the VM that the command line names."""

from __future__ import annotations

from backends.backend import Backend
from backends.model.cluster import VM
from backends.model.errors import Unknown


def named_vm(backend: Backend, vm_id: str) -> VM:
    """Find a VM by its name. Raises `Unknown`."""
    vm = backend.cluster.vm(vm_id)
    if vm is None:
        known = ", ".join(sorted(vm.id for vm in backend.cluster.vms)[:20]) or "none"
        raise Unknown(f"no VM {vm_id!r} in this cluster", fix=f"the VMs are: {known}")
    return vm
