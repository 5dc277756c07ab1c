"""Find the held resources that are about to lose their node or their storage.

Pacemaker does not wait for a resource in maintenance mode. It unmounts the storage under it, and
lets its node shut down. It does so as soon as no migration is running.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from backends.aio.threads import run_in_thread
from backends.analysis.moves.exclusions import list_stopping_services
from backends.analysis.op_history import failed_migration
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.plan import Action
from backends.model.record import Record
from backends.operations.checks.bystanders import find_outermost, list_active_nodes
from backends.pacemaker.cib.shared import SharedCib, read_shared


async def find_evicted(backend: Backend, held: Collection[str]) -> set[str]:
    """Return those of these held resources whose node shuts down, or stops a service that they
    need, as in a standby. Raises what `Backend.simulate` raises."""
    if not held:
        return set()
    due = await backend.simulate(())
    shared = await run_in_thread(read_shared, await backend.configuration())
    cluster = backend.cluster
    holds = (each for each in cluster.records if each.maintenance and each.resource in held)
    return {each.resource for each in holds if _is_evicted(cluster, shared, each, due)}


def _is_evicted(cluster: Cluster, shared: SharedCib, hold: Record, due: Sequence[Action]) -> bool:
    def includes_it(primitives: Collection[str]) -> bool:
        return any(find_outermost(cluster, each) == hold.resource for each in primitives)

    if (vm := cluster.vm(hold.resource)) is not None:
        is_in_doubt = failed_migration(vm) or any(each.pending for each in vm.history)
        if is_in_doubt or cluster.migration(vm.id):
            return False  # Until it has been probed, it could be restarted, or started twice.
    nodes = list_active_nodes(cluster, hold.resource)
    if any(node.shutting_down for node in cluster.nodes if node.name in nodes):
        return True
    if vm is None and includes_it(shared.dependencies.needed_by(hold.cause)):
        return False  # `hold_storage` holds it precisely so that a standby does not stop it.
    stopping = {name for node in nodes for name in list_stopping_services(cluster, node, due)}
    # What depends on the VM for whose sake the hold was set only follows that.
    stopping.difference_update(shared.dependents.get(hold.cause, ()))
    return any(includes_it(shared.dependents.get(each, ())) for each in stopping)
