"""The fixes for the doctor's findings that vmferry can apply itself. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from enum import StrEnum

from msgspec import Struct

from backends.analysis.stops import stopped_guests
from backends.model.cluster import VM, Cluster, VMState
from backends.model.effects import sets_migration_parameter
from backends.model.findings import Report
from backends.model.meaning import Meaning, Verb
from backends.model.plan import Action, Command


class When(StrEnum):
    """When a fix is applied. The journal has these words."""

    NOW = "now"
    AT_NEXT_STOP = "at its next stop"


class VmFix(Struct, frozen=True):
    """Changes to one VM that are made together. Those that restart it are a separate fix."""

    vm: str
    commands: tuple[Command, ...]
    restarts: bool
    checks: tuple[str, ...]
    """The names of the doctor's checks whose findings it fixes."""

    @property
    def when(self) -> When:
        """Return when to apply this fix by default: now, or at the VM's next stop if it would
        restart the VM."""
        return When.AT_NEXT_STOP if self.restarts else When.NOW


def vm_fixes(report: Report, vm: str | None = None) -> tuple[VmFix, ...]:
    """Return the fixes that vmferry can apply itself, for all VMs or for one, in the order of the
    report."""
    # By VM, and by whether they restart it: the commands, each with the check that asks for it.
    found: dict[str, dict[bool, dict[Command, str]]] = {}
    for finding in report.findings:
        if finding.vm is None or vm not in (None, finding.vm):
            continue
        for fix in report.fixes(finding):
            if fix.command is not None:
                of_vm = found.setdefault(finding.vm, {False: {}, True: {}})
                of_vm[fix.restarts].setdefault(fix.command, finding.check)
    fixes = []
    for name, of_vm in found.items():
        for restarts, check_by_command in of_vm.items():
            if check_by_command:
                checks = tuple(dict.fromkeys(check_by_command.values()))
                fixes.append(VmFix(name, _sort_commands(check_by_command), restarts, checks))
    return tuple(fixes)


def _sort_commands(commands: Collection[Command]) -> tuple[Command, ...]:
    """Sort a fix's commands so that location constraints are cleared last. That may move the VM,
    which the other commands may have enabled to migrate live."""
    return tuple(sorted(commands, key=lambda command: command.meaning.verb is Verb.CLEAR))


def guests_stopped(cluster: Cluster, fix: VmFix, actions: Sequence[Action]) -> tuple[str, ...]:
    """Return the VMs whose guests the fix would stop, by the predicted actions and by the fix's own
    `restarts`."""
    vm = cluster.vm(fix.vm)
    own = (fix.vm,) if fix.restarts and vm is not None and not is_fully_stopped(cluster, vm) else ()
    return tuple(dict.fromkeys((*own, *stopped_guests(cluster, actions))))


def is_fully_stopped(cluster: Cluster, vm: VM) -> bool:
    """Return whether the VM is stopped everywhere, none of its operations is pending, and no VM is
    migrating."""
    return (
        vm.state is VMState.STOPPED
        and not vm.nodes
        and not any(operation.pending for operation in vm.history)
        and not cluster.migrations
        and cluster.stale_pacemaker() is None
    )


def warn_of_pcs(commands: Sequence[Command]) -> tuple[str, ...]:
    """Return a warning if the commands put a parameter on `migrate_to`, which pcs does not show and
    may delete."""
    warning = (
        "pcs does not show parameters on migrate_to, and `pcs resource update VM op migrate_to …` "
        "deletes them. If you use that command, run `vmferry fix VM` afterwards, or the next "
        "standby may reboot the guest"
    )
    return (warning,) if any(map(sets_migration_parameter, commands)) else ()


def in_short(commands: Sequence[Command]) -> str:
    """Return the commands in a few words each, such as `force_stop=true on vm1`."""
    return ", ".join(map(_summarize_command, commands))


def _summarize_command(command: Command) -> str:
    """Return one command in a few words."""
    match command.meaning:
        case Meaning(Verb.SET_META | Verb.SET_PARAMETER, [vm], settings=[(name, str(value))]):
            return f"{name}={value} on {vm}"
        case _:
            return command.purpose
