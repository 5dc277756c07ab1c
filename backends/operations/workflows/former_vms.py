"""Find the VMs that had to leave a node, whoever or whatever has made them leave."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from backends.history.protocol import HasHistory
from backends.model.cluster import VMState
from backends.model.errors import Refused, VmferryError
from backends.model.failures import cite
from backends.model.text import some_of
from backends.operations.planning.proposal import Context
from backends.operations.states import wait_until_settled
from backends.operations.workflows.evacuation.run import read_last_evacuees


class FormerVMs(Struct, frozen=True):
    """The VMs that have not been back on a node since they had to leave it."""

    node: str
    away: tuple[str, ...]
    """Those that run on another node."""
    down: tuple[str, ...] = ()
    """Those that run nowhere."""
    doubt: str | None = None
    """Why there may be others."""

    def describe_doubt(self) -> str:
        """Say that the list may be incomplete, and why."""
        which = "whether other VMs" if self.away or self.down else "which VMs"
        return f"it is not known {which} ran on {self.node}, because {self.doubt}"

    def describe_none_away(self) -> str:
        """Say that there is no VM to move back, and name those that are down."""
        if self.doubt:
            return f"{self.describe_doubt()}. No VM is known to have left it"
        down = f" (not running: {some_of(self.down)})" if self.down else ""
        return f"no VM that belongs on {self.node} is running on another node{down}"

    def require_complete(self) -> None:
        """Raise `Refused` if VMs have left the node, and the list of them may be incomplete.
        Doubt alone is no reason: Pacemaker overwrites its old records on every cluster."""
        if self.doubt and (self.away or self.down):
            fix = "move them by name with `vmferry move`, or use `vmferry balance`"
            raise Refused(self.describe_doubt(), fix=fix)


async def find_former_vms(
    context: Context, node: str, seen: Iterable[str] = (), *, only_recent: bool = False
) -> FormerVMs:
    """Return the VMs that had to leave the node, according to Pacemaker's saved scheduler inputs,
    the journal, and what the caller has `seen` there. `only_recent`: read just the last few
    inputs."""
    # Imported here, so that the board appears before the history is loaded.
    from backends.history.displaced import read_displaced

    backend = context.backend
    names = {
        *seen,
        *(each.vm for each in read_last_evacuees(context.journal, backend.cluster, node)),
    }
    doubt: str | None = "Pacemaker's records are not accessible"
    if isinstance(backend, HasHistory):
        try:
            trace, doubt = await read_displaced(backend.record, node, only_recent=only_recent)
        except VmferryError as error:
            doubt = f"Pacemaker's records cannot be read ({cite(error.what)})"
        else:
            if doubt is None:
                names -= trace.returned
            names.update(trace.displaced)
    return _locate_vms(context, node, names, doubt)


async def wait_for_failover(context: Context, former: FormerVMs) -> FormerVMs:
    """Wait for the VMs that Pacemaker is still starting, since a node can be back before
    its VMs have arrived elsewhere. Raises what `wait_until_settled` raises."""
    names = (*former.away, *former.down)
    if pending := list_pending(context, former):
        await wait_until_settled(context.backend, pending)
    return _locate_vms(context, former.node, names, former.doubt)


def list_pending(context: Context, former: FormerVMs) -> list[str]:
    """Return the former VMs that are starting, or may be about to."""
    vms = filter(None, map(context.backend.cluster.vm, (*former.away, *former.down)))
    enabled = (vm for vm in vms if not vm.is_disabled)
    return [vm.id for vm in enabled if vm.node is None or vm.state is VMState.STARTING]


def _locate_vms(context: Context, node: str, names: Iterable[str], doubt: str | None) -> FormerVMs:
    """Sort these VMs into those on another node and those that are down."""
    vms = [*filter(None, map(context.backend.cluster.vm, sorted(names)))]
    away = tuple(vm.id for vm in vms if vm.node not in (None, node))
    down = tuple(vm.id for vm in vms if vm.node is None)
    return FormerVMs(node, away, down, doubt)
