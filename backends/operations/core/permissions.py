"""Ask whether the login may send every command of a workflow, before the first one is sent."""

from __future__ import annotations

from collections.abc import Sequence

from backends.analysis.constraints import clear_command
from backends.analysis.op_history import ran_on_before
from backends.backend import Backend
from backends.model import commands as build_commands
from backends.model.cluster import VM
from backends.model.plan import Command
from backends.operations.core.protection import protections
from backends.operations.core.steps import Progress, ProgressCallback, Stage, require_writer


async def require_permission(
    backend: Backend, vm: str, commands: Sequence[Command], report: ProgressCallback
) -> None:
    """Raises `NotPermitted` with the missing permission. Reports it if that cannot be found out."""
    unknown = await require_writer(backend).require_permission(commands)
    if unknown is not None:
        report(Progress(vm, Stage.PREPARING, unknown))


def commands_of_move(vm: VM, node: str, *, protect: bool = False) -> tuple[Command, ...]:
    """Every command that moving this VM takes. `protect`: with `on-fail=block`."""
    return (
        *(protections([vm]) if protect else ()),
        *((build_commands.clear_node_history(vm.id, node),) if ran_on_before(vm, node) else ()),
        build_commands.move(vm.id, node),
        clear_command(vm, node),
    )
