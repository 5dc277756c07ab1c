"""Find the VMs that had to leave a node, in the scheduler's recorded inputs."""

from __future__ import annotations

from collections.abc import Sequence

from backends.history.inputs.partitions import of_the_cluster
from backends.history.inputs.transition import TransitionInput
from backends.history.record import ClusterHistory
from backends.history.timeline.vm_events import active_on
from backends.model.cluster import LOST, NodeState
from backends.model.errors import Refused

_MOST_FILES = 200


async def read_displaced(record: ClusterHistory, node: str) -> tuple[str, ...]:
    """Return `list_displaced` for the newest inputs. Raises `Refused` if it finds no VM while
    records are out of reach."""
    await record.ready()
    newest = record.files[-_MOST_FILES:]
    vms = list_displaced(await record.span(newest[0].at), node) if newest else ()
    if not vms and record.unreachable:
        raise Refused(
            f"it is not known which VMs ran on {node}, because Pacemaker's records of "
            f"{', '.join(record.unreachable)} cannot be read",
            fix="move them by name with `vmferry move`",
        )
    return vms


def list_displaced(inputs: Sequence[TransitionInput], node: str) -> tuple[str, ...]:
    """Return the VMs that ran on the node when it failed or went into standby, and have not been
    back since.

    A fencing by hand erases the node's history before the scheduler's next input. Its VMs are
    then those of the previous input that run nowhere now."""
    previous: set[str] = set()
    displaced: set[str] = set()
    for each in of_the_cluster(inputs):
        residents = {vm.id for vm in each.cib.vms if node in active_on(each, vm.id)}
        if each.nodes.get(node) in (*LOST, NodeState.STANDBY):
            displaced |= residents | {vm for vm in previous if not active_on(each, vm)}
        else:
            displaced -= residents
        previous = residents
    return tuple(sorted(displaced))
