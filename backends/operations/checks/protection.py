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
    return tuple(
        edit_marks.permanent(op_commands.block_failed_migrations(vm.id, missing))
        for vm in vms
        if (missing := _missing(vm))
    )


def _missing(vm: VM) -> tuple[Options, ...]:
    """Return the operations that still need `on-fail=block`; none if one of them cannot be set."""
    found = (
        (vm.migrate_to_on_fail, vm.settings.migrate_to),
        (vm.migrate_from_on_fail, vm.settings.migrate_from),
    )
    options = [own for on_fail, own in found if on_fail != BLOCK or vm.settings.blocks_for_now]
    return () if None in options else tuple(own for own in options if own is not None)


def with_on_fail_block(cluster: Cluster, vms: Sequence[str]) -> Cluster:
    """Return the cluster state as it will be when these VMs are protected."""
    return replace(
        cluster,
        vms=tuple(
            replace(vm, migrate_to_on_fail=BLOCK, migrate_from_on_fail=BLOCK)
            if vm.id in vms and protections([vm])
            else vm
            for vm in cluster.vms
        ),
    )


def needs_block(cluster: Cluster, name: str) -> bool:
    """Return whether the VM must keep `on-fail=block`. Without the option, Pacemaker restarts the
    guest as long as a failed migration is in the history."""
    vm = cluster.vm(name)
    return vm is not None and vm.blocks_on_failure and failed_migration(vm) is not None
