"""Explains why a guest is paused, and what that means for an operation. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Mapping

from backends.analysis.states import state_text
from backends.model.cluster import VM, Cluster, PauseReason, VMState

UNNOTICED = "Pacemaker counts a paused guest as running, and does not recover it"
_TEMPORARY = frozenset(
    {
        PauseReason.MIGRATION,
        PauseReason.SAVE,
        PauseReason.DUMP,
        PauseReason.SHUTTING_DOWN,
        PauseReason.SNAPSHOT,
        PauseReason.STARTING_UP,
    }
)
_RESUME = "to resume it, run `virsh resume {domain}` on {node}"
_ADVICE: Mapping[PauseReason | None, str] = {
    **dict.fromkeys(
        _TEMPORARY, "wait for libvirt to finish; see `virsh domjobinfo {domain}` on {node}"
    ),
    PauseReason.IO_ERROR: (
        "its storage is full or has failed: `virsh domblkerror {domain}` on {node} shows which "
        "disk. Fix that, then run `virsh resume {domain}`"
    ),
    PauseReason.WATCHDOG: "its operating system stopped responding; run `vmferry restart {vm}`",
    PauseReason.CRASHED: "its operating system has crashed; run `vmferry restart {vm}`",
    PauseReason.POSTCOPY_FAILED: (
        "its memory is split between two nodes, so do not stop it on either; finish the "
        "migration with `virsh migrate --postcopy-resume`"
    ),
    PauseReason.SUSPENDED: "to wake it, run `virsh dompmwakeup {domain}` on {node}",
}


def stays_paused(vm: VM) -> bool:
    """Return whether the guest is paused until somebody acts."""
    return vm.state is VMState.PAUSED and vm.pause_reason not in _TEMPORARY


def may_have_arrived_paused(vm: VM) -> bool:
    """Return whether a paused guest may not have run since its last migration. QEMU 7.2 crashes
    if it is then migrated again. An I/O error, for instance, proves that it has run."""
    own = [op.task for op in vm.history if op.node == vm.node and op.task != "monitor"]
    has_run = vm.ran_before_pause or vm.pause_reason not in (None, PauseReason.USER)
    return own[-1:] == ["migrate_from"] and not has_run


def advise_on_pause(vm: VM) -> str:
    """Return what to do about a paused guest."""
    advice = _ADVICE.get(vm.pause_reason, _RESUME)
    return advice.format(vm=vm.id, domain=shlex.quote(vm.domain or vm.id), node=vm.node)


def warn_of_pauses(
    cluster: Cluster, migrated: Collection[str], stopped: Collection[str]
) -> Iterator[str]:
    """Yield a warning for each paused guest that a plan migrates or stops."""
    for vm in (each for each in cluster.vms if each.state is VMState.PAUSED):
        if vm.id in stopped:
            yield (
                f"{vm.id} {state_text(vm)}, so it cannot shut down cleanly, and any data not yet "
                "written to its disks will be lost"
            )
        elif vm.id in migrated:
            yield f"{vm.id} {state_text(vm)}, and migrating it will not resume it"
