"""Sets `on-fail=block` permanently, so that a failed migration does not stop the guest. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from backends.analysis.op_history import failed_migration
from backends.model.cluster import VM, Cluster
from backends.model.commands import edit_marks, op_commands
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.vm_settings import Options

BLOCK = "block"


def protections(vms: Sequence[VM]) -> tuple[Command, ...]:
    """Return the commands that set `on-fail=block` where it is missing, so that a failed migration
    does not stop the guest.

    Each VM gets operations of its own, since one in a template would change other VMs too.
    """
    commands = []
    for vm in vms:
        if operations := _list_unblocked_operations(vm):
            command = op_commands.block_failed_migrations(vm.id, operations)
            commands.append(edit_marks.permanent(command))
    return tuple(commands)


def _list_unblocked_operations(vm: VM) -> tuple[Options, ...]:
    """Return the operations that still need `on-fail=block`; none if one of them cannot be set."""
    found = (
        (vm.migrate_to_on_fail, vm.settings.migrate_to),
        (vm.migrate_from_on_fail, vm.settings.migrate_from),
    )
    operations = []
    for on_fail, options in found:
        if on_fail == BLOCK and not vm.settings.blocks_for_now:
            continue
        if options is None:
            return ()  # It is shared with other resources, or set by rules.
        operations.append(options)
    return tuple(operations)


def with_on_fail_block(cluster: Cluster, vms: Sequence[str]) -> Cluster:
    """Return the cluster state as if these VMs had `on-fail=block`, where it can be set."""

    def protect(vm: VM) -> VM:
        if vm.id in vms and protections([vm]):
            return replace(vm, migrate_to_on_fail=BLOCK, migrate_from_on_fail=BLOCK)
        return vm

    return replace(cluster, vms=tuple(map(protect, cluster.vms)))


def needs_block(cluster: Cluster, name: str) -> bool:
    """Return whether the VM must keep `on-fail=block`. Without the option, Pacemaker restarts the
    guest as long as a failed migration is in the history."""
    vm = cluster.vm(name)
    return vm is not None and vm.blocks_on_failure and failed_migration(vm) is not None
