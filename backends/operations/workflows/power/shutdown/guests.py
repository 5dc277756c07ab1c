"""Which guests a shutdown has to resume, and which have lost their power. Pure."""

from __future__ import annotations

from backends.analysis.pauses import stays_paused
from backends.model.cluster import VM, Cluster, PauseReason
from backends.model.commands import guest_commands
from backends.model.plan import Command
from backends.operations.workflows.power import edits

_BEYOND_RESUMING = (PauseReason.CRASHED, PauseReason.POSTCOPY_FAILED)
_CLOCK_STEP_S = 1.0
"""VirtualDomain counts whole seconds, so it may give up this much before the limit."""


def can_resume(vm: VM) -> bool:
    """Return whether the guest is paused, and can safely be resumed for its shutdown."""
    if vm.found_on or len(vm.nodes) > 1:
        return False  # Another instance may be writing to its disks.
    return stays_paused(vm) and vm.pause_reason not in _BEYOND_RESUMING


def plan_resume(cluster: Cluster) -> dict[str, Command]:
    """Return, by VM, the command that resumes or wakes each paused guest that is about to stop. A
    paused guest would ignore its power button."""
    resumes = {}
    for vm in edits.list_due_vms(cluster):
        if vm.node and can_resume(vm):
            is_asleep = vm.pause_reason is PauseReason.SUSPENDED
            build = guest_commands.wake_guest if is_asleep else guest_commands.resume_guest
            resumes[vm.id] = build(vm.domain or vm.id, vm.node)
    return resumes


def list_forced(before: Cluster, now: Cluster) -> list[str]:
    """Return the VMs that have stopped between the two states, and took so long that VirtualDomain
    has forced them off."""
    forced = []
    for earlier in before.vms:
        vm, limit_s = now.vm(earlier.id), earlier.shutdown_limit_s
        if vm is None or vm.nodes or not earlier.nodes or limit_s is None:
            continue
        stops = (op for op in vm.history if op.task == "stop" and op not in earlier.history)
        if any(op.exec_ms / 1000 >= limit_s - _CLOCK_STEP_S for op in stops):
            forced.append(vm.id)
    return forced
