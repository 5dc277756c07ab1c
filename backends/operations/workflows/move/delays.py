"""What keeps a queued VM from moving: for a while, such as a backup, or for good."""

from __future__ import annotations

import time

from backends.analysis.moves.queue import QueueItem
from backends.analysis.states import standing_text
from backends.backend import Backend
from backends.model.cluster import Cluster, VMState
from backends.model.errors import GuestBusy
from backends.model.plan import Action, ActionKind
from backends.model.text import span_text
from backends.operations.checks.feasibility import find_busy

ASK_EVERY_S = 10.0
WAIT_S = 900.0
"""How long an operation waits for busy guests, once it has nothing else to do."""
_RESTARTING = (VMState.FAILED, VMState.STOPPING, VMState.STARTING)


class Patience:
    """Limits the wait for busy guests. The time runs from the first call of `announce`."""

    def __init__(self) -> None:
        self._end: float | None = None

    @property
    def has_run_out(self) -> bool:
        """Return whether the operation has waited long enough for busy guests."""
        return self._end is not None and time.monotonic() >= self._end

    def announce(self, busy: GuestBusy) -> str:
        """Return the message that vmferry waits for this busy guest. The first call starts the time
        limit."""
        if self._end is None:
            self._end = time.monotonic() + WAIT_S
        return f"{busy.what}; waiting up to {span_text(WAIT_S)}"


def why_obsolete(cluster: Cluster, item: QueueItem) -> str | None:
    """Return what has become of a queued VM, if its move no longer applies."""
    vm = cluster.vm(item.vm)
    if vm is None or vm.orphan:
        return "it is no longer in the configuration"
    if vm.is_disabled:
        return "somebody else has stopped it"
    if vm.node == item.source and vm.node == item.move.node:
        return f"it is already on {vm.node}"
    if vm.node == item.source:
        return None
    if item.source is None:
        return "it was started in the meantime"
    left = f"it is no longer on {item.source}"
    return f"{left}, but on {vm.node}" if vm.node else left


def find_restart(cluster: Cluster, name: str) -> GuestBusy | None:
    """Return the refusal of a move if Pacemaker restarts the VM, or is about to."""
    vm = cluster.vm(name)
    if vm is None or vm.maintenance or not vm.managed or vm.state is VMState.BLOCKED:
        return None
    if vm.state in _RESTARTING or vm.missing:
        return GuestBusy(name, standing_text(vm), fix="try again once it is running")
    return None


async def is_still_busy(backend: Backend, item: QueueItem, busy: GuestBusy) -> bool:
    """Return whether the guest for which this move was postponed is still restarting, or has a
    libvirt job such as a backup."""
    if find_restart(backend.cluster, busy.vm) is not None:
        return True
    migration = Action(ActionKind.MIGRATE, busy.vm, target=item.move.node)
    return bool(await find_busy(backend, [migration]))


async def find_job(backend: Backend, item: QueueItem) -> GuestBusy | None:
    """Return the libvirt job, such as a backup, that explains this failed move, provided that the
    VM runs normally on its source again."""
    vm = backend.cluster.vm(item.vm)
    if vm is None or vm.state is not VMState.RUNNING or vm.maintenance or vm.node != item.source:
        return None
    migration = Action(ActionKind.MIGRATE, item.vm, target=item.move.node)
    return (await find_busy(backend, [migration])).get(item.vm)
