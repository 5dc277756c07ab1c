"""Set `on-fail=block` on VMs, so that a failed migration does not stop their guests.

This needs no journal: each command is complete in itself, and restarts nothing.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.backend import Backend
from backends.model import commands
from backends.model.cluster import VM, Cluster
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.vm_settings import Options
from backends.operations.core.steps import (
    ProgressCallback,
    Stage,
    require_vm,
    require_writer,
    sending,
    wait_for,
)

BLOCK = "block"
NOTICED_WITHIN_S = 15.0


def protections(vms: Sequence[VM]) -> tuple[Command, ...]:
    """The commands that set `on-fail=block` where it is missing, so that a failed migration does
    not stop the guest.

    Each VM gets operations of its own, since one in a template would change other VMs too.
    """
    return tuple(
        commands.block_failed_migrations(vm.id, missing) for vm in vms if (missing := _missing(vm))
    )


def _missing(vm: VM) -> tuple[Options, ...]:
    """The operations that still need `on-fail=block`; none if one of them cannot be set."""
    found = (
        (vm.migrate_to_on_fail, vm.settings.migrate_to),
        (vm.migrate_from_on_fail, vm.settings.migrate_from),
    )
    options = [own for on_fail, own in found if on_fail != BLOCK]
    return () if None in options else tuple(own for own in options if own is not None)


def with_on_fail_block(cluster: Cluster, vms: Sequence[str]) -> Cluster:
    """The cluster state as it will be when these VMs are protected."""
    return replace(
        cluster,
        vms=tuple(
            replace(vm, migrate_to_on_fail=BLOCK, migrate_from_on_fail=BLOCK)
            if vm.id in vms and protections([vm])
            else vm
            for vm in cluster.vms
        ),
    )


async def set_on_fail_block(backend: Backend, vms: Sequence[str], report: ProgressCallback) -> None:
    """Set `on-fail=block` where it is missing, and wait until the cluster state shows it.

    This restarts nothing. Raises `WorkflowFailed` and what `Writer.send` raises.
    """
    for name in vms:
        for command in protections([require_vm(backend.cluster, name)]):
            writer = require_writer(backend)
            report(sending(name, Stage.PREPARING, command))
            await writer.send(command)
            await wait_for(
                backend,
                name,
                lambda vm: vm.blocks_on_failure,
                "on-fail=block",
                within_s=NOTICED_WITHIN_S,
            )
