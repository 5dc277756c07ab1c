"""Find the held resources that their nodes can no longer keep.

Pacemaker does not wait for a resource in maintenance mode. It unmounts the storage under it, and
lets its node shut down. It does so as soon as no migration is running.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from backends.aio.threads import run_in_thread
from backends.analysis.moves.exclusions import Reason, judge_node, list_stopping_services
from backends.analysis.op_history import failed_migration
from backends.backend import Backend
from backends.model.cluster import Cluster
from backends.model.plan import Action
from backends.model.record import Record
from backends.operations.checks.bystanders import find_outermost, list_active_nodes
from backends.pacemaker.cib.shared import SharedCib, read_shared


async def find_evicted(backend: Backend, held: Collection[str]) -> set[str]:
    """Return those of these held resources whose node is in standby, shuts down, or stops a service
    that they need. Raises what `Backend.simulate` raises."""
    shared = await run_in_thread(read_shared, await backend.configuration())

    def select(due: Sequence[Action]) -> set[str]:
        cluster = backend.cluster
        holds = (each for each in cluster.records if each.maintenance and each.resource in held)
        return {each.resource for each in holds if _is_evicted(cluster, shared, each, due)}

    # The usual reasons need no scheduler, and every second counts.
    evicted = select(())
    return evicted if evicted == {*held} else select(await backend.simulate(()))


def _is_evicted(cluster: Cluster, shared: SharedCib, hold: Record, due: Sequence[Action]) -> bool:
    vm = cluster.vm(hold.resource)
    if vm is not None and (cluster.migration(vm.id) or failed_migration(vm)):
        return False  # Its history is wrong until it has been probed, so it would be restarted.
    nodes = list_active_nodes(cluster, hold.resource)
    reasons = {judge_node(cluster.node(each)) for each in nodes}
    if Reason.SHUTDOWN in reasons:
        return True
    needs = (each for each in shared.dependencies.needed_by(hold.cause) if not cluster.vm(each))
    if any(find_outermost(cluster, each) == hold.resource for each in needs):
        return False  # `hold_storage` holds it precisely so that a standby does not stop it.
    cause = cluster.vm(hold.cause)
    if Reason.STANDBY in reasons and not (cause and cause.maintenance):
        return True  # A rescue may hold the storage too, so there only the scheduler can tell.
    for node in nodes:
        for service in list_stopping_services(cluster, node, due):
            if service in shared.dependents.get(hold.cause, ()):
                continue  # It only follows the VM for whose sake the hold was set.
            users = shared.dependents.get(service, ())
            if any(find_outermost(cluster, each) == hold.resource for each in users):
                return True
    return False
