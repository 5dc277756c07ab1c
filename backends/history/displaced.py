"""Find the VMs that had to leave a node, in the scheduler's recorded inputs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise

from backends.history.inputs.partitions import of_the_cluster
from backends.history.inputs.transition import TransitionInput
from backends.history.record import ClusterHistory
from backends.history.timeline.vm_events import active_on
from backends.model.cluster import LOST, NodeState
from backends.model.errors import Refused, VmferryError
from backends.model.plan import Transition

_MOST_FILES = 200


async def read_displaced(record: ClusterHistory, node: str) -> tuple[str, ...]:
    """Return `list_displaced` for the newest inputs. Raises `Refused` if it finds no VM while
    records or the scheduler are out of reach."""
    await record.ready()
    newest = record.files[-_MOST_FILES:]
    inputs = await record.span(newest[0].at) if newest else ()
    decisions: dict[str, Transition] = {}
    doubt = None
    for last, each in pairwise(of_the_cluster(inputs)):
        if each.nodes.get(node) in LOST and last.nodes.get(node) not in LOST:
            try:
                decisions[last.name] = await record.decided(last)
            except VmferryError:
                doubt = f"the scheduler could not replay {last.name}"
    if record.unreachable:
        doubt = f"Pacemaker's records of {', '.join(record.unreachable)} cannot be read"
    vms = list_displaced(inputs, node, decisions)
    if not vms and doubt:
        raise Refused(
            f"it is not known which VMs ran on {node}, because {doubt}",
            fix="move them by name with `vmferry move`",
        )
    return vms


def list_displaced(
    inputs: Sequence[TransitionInput], node: str, decisions: Mapping[str, Transition]
) -> tuple[str, ...]:
    """Return the VMs that ran on the node when it failed or went into standby, and have not been
    back since.

    A fencing by hand erases the node's history before the scheduler's next input. Its VMs are
    then those that run nowhere now, and that the previous input had there or sent there.
    `decisions`: by the name of such an input."""
    previous: set[str] = set()
    displaced: set[str] = set()
    for each in of_the_cluster(inputs):
        residents = {vm.id for vm in each.cib.vms if node in active_on(each, vm.id)}
        if each.nodes.get(node) in (*LOST, NodeState.STANDBY):
            displaced |= residents | {vm for vm in previous if not active_on(each, vm)}
        else:
            displaced -= residents
        decided = decisions.get(each.name, ())
        sent = {a.resource for a in decided if a.target == node and not a.is_blocked}
        previous = residents | {vm.id for vm in each.cib.vms if vm.id in sent}
    return tuple(sorted(displaced))
