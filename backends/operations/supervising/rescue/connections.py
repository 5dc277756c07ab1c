"""End a migration that no abort reaches, because its target no longer answers.

QEMU then waits in its connections until TCP gives up, which takes 15 minutes. Parallel streams
outlast an abort. With auto-converge on QEMU 9.2 or later, the guest stands still, and QEMU does not
even hear the abort. Meanwhile Pacemaker neither fences the target nor restarts its VMs.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from weakref import WeakKeyDictionary

from backends.analysis.moves.connections import SILENT_AFTER_S, StuckMigration, find_stuck
from backends.analysis.moves.exclusions import is_lost
from backends.backend import Backend
from backends.model.cluster import VM
from backends.model.commands import guest_commands
from backends.model.errors import CommandFailed, NotPermitted, TimedOut, Unreachable
from backends.model.findings import NO_ANSWER, Probe
from backends.model.migration import AUTO_CONVERGE
from backends.model.text import with_reason
from backends.operations.checks.census import PROCESSES
from backends.operations.progress import Stage, note
from backends.operations.sending.run import Run
from backends.operations.supervising.rescue.absence import is_absent

CONNECTIONS = Probe(
    "connections", "ps -e -ww -o pid= -o ppid= -o args= && echo '#sockets' && ss -tinap"
)
_LOST_AFTER_S = 2.0
"""Enough silence, if Pacemaker has lost the target too."""
_CRASHES_WITHIN_S = 8.0
"""The timer that crashes QEMU expires five seconds after the connections were closed."""
_LOOK_AGAIN_S = 1.0

_closing: WeakKeyDictionary[Backend, defaultdict[str, asyncio.Lock]] = WeakKeyDictionary()
"""By VM. It is held until the guest has crashed, or no longer will."""


async def ask_connections(backend: Backend, vm: VM, source: str) -> StuckMigration | None:
    """Return the connections of the VM's migration if memory waits in them. Return `None` if not,
    or if this login cannot see them."""
    output = (await backend.collect(source, [CONNECTIONS])).outputs.get(CONNECTIONS.name, NO_ANSWER)
    processes, _, sockets = output.stdout.partition("\n#sockets\n")
    return find_stuck(vm.domain or vm.id, processes, sockets) if output.ok else None


async def is_stuck(backend: Backend, vm: VM, source: str) -> bool:
    """Return whether the VM's migration is known to wait for a target that does not answer."""
    stuck = await ask_connections(backend, vm, source)
    return stuck is not None and stuck.silent_s >= _LOST_AFTER_S


async def close_dead_connections(run: Run, vm: VM, source: str, target: str | None) -> bool:
    """Close the connections of the VM's migration if its target no longer answers them. Return
    whether they are gone, so that the migration fails."""
    async with _find_lock(run.backend, vm.id):
        has_closed = await _close_if_dead(run.about(vm.id), vm, source, target)
        if has_closed and AUTO_CONVERGE in vm.settings.options_of_virsh:
            await _watch_for_crash(run, vm, source)
        return has_closed


async def wait_for_closing(backend: Backend, vm: str) -> None:
    """Wait until it is known whether the guest has survived the closing of its connections. A probe
    before its crash would find it well, and it would stay down until its next monitor."""
    async with _find_lock(backend, vm):
        pass


def _find_lock(backend: Backend, vm: str) -> asyncio.Lock:
    return _closing.setdefault(backend, defaultdict(asyncio.Lock))[vm]


async def _close_if_dead(run: Run, vm: VM, source: str, target: str | None) -> bool:
    stuck = await ask_connections(run.backend, vm, source)
    is_target_lost = is_lost(run.cluster, target)
    if stuck is None or stuck.silent_s < (_LOST_AFTER_S if is_target_lost else SILENT_AFTER_S):
        return False
    # virsh would wait for the lost libvirt. With memory unsent, the guest cannot have arrived.
    dead = (*stuck.streams, *(stuck.control if is_target_lost else ()))
    ends = [(each.port, each.peer) for each in dead]
    try:
        command = guest_commands.close_connections(vm.domain or vm.id, source, ends)
        await run.on_node(command, Stage.ABORTING)
    except (CommandFailed, NotPermitted, TimedOut, Unreachable) as error:
        run.say(Stage.ABORTING, with_reason("the connections may still be open", error.what))
    if await ask_connections(run.backend, vm, source) is not None:
        # ss succeeds even if the kernel does not support it.
        run.say(Stage.ABORTING, f"{source} has not closed the connections of {vm.id} to {target}")
        return False
    return True


async def _watch_for_crash(run: Run, vm: VM, source: str) -> None:
    """Wait until the guest has crashed, or no longer will."""
    end = time.monotonic() + run.backend.limit_s(_CRASHES_WITHIN_S)
    while time.monotonic() < end:
        await asyncio.sleep(_LOOK_AGAIN_S)
        if is_absent(await run.backend.collect(source, [PROCESSES]), vm, run.cluster):
            run.supervisor.crashed.add(vm.id)
            run.report(note(vm.id, f"the QEMU of {vm.id} has crashed; the guest will be restarted"))
            return
