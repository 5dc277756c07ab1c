"""Whether the remaining nodes could fence the lost ones. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from backends.model.cluster import LOST, Cluster, Failure, NodeKind
from backends.model.replace import replace
from backends.model.text import all_of

if TYPE_CHECKING:
    from backends.model.audit import FenceDevice, FenceSetup, Loss


def members(cluster: Cluster) -> tuple[str, ...]:
    """The nodes that can fail, and fence: those of corosync that are up."""
    return tuple(
        node.name
        for node in cluster.nodes
        if node.kind is NodeKind.MEMBER and node.state not in LOST
    )


def why_unfenced(cluster: Cluster, setup: FenceSetup, loss: Loss) -> str | None:
    """Why one of the lost nodes could not be fenced; `None` if all can be, or fencing is off."""
    if not loss.quorum or cluster.fencing_enabled is False:
        return None
    remaining = {*members(cluster)} - {*loss.nodes}
    for node in loss.nodes:
        if why := why_not_fenced_by(cluster, setup, node, remaining):
            return why
    return None


def is_confirmed(cluster: Cluster, setup: FenceSetup, loss: Loss) -> bool:
    """Whether the devices suffice that are known to reach the lost nodes."""
    devices = (
        replace(d, targets=(d.targets or frozenset()) - d.unconfirmed) for d in setup.devices
    )
    return why_unfenced(cluster, replace(setup, devices=tuple(devices)), loss) is None


def why_not_fenced_by(
    cluster: Cluster, setup: FenceSetup, node: str, remaining: Collection[str]
) -> str | None:
    """Why none of the `remaining` nodes could fence this one."""
    return _why_no_device(cluster, setup, node, {*remaining}) or _failed_last_time(cluster, node)


def _why_no_device(
    cluster: Cluster, setup: FenceSetup, node: str, remaining: set[str]
) -> str | None:
    """One level is enough, but it needs all its devices. Without levels, any device will do."""
    able = {d.id: d for d in setup.devices if d.reaches(node) and d.users & remaining}

    def objection(level: Sequence[str]) -> str | None:
        for name in level:
            if name not in able:
                return f"the fencing topology needs {name}, which cannot fence {node}"
            if (failure := _lasting_failure(cluster, able[name], remaining)) is not None:
                said = f": {failure.reason}" if failure.reason else ""
                return (
                    f"{name}, which is needed to fence {node}, has failed on {failure.node}{said}"
                )
        if not any(able[name].isolates for name in level):
            return f"{all_of(able[name].agent for name in level)} cannot isolate {node} if it hangs"
        return None

    objections = [objection(level) for level in setup.levels.get(node) or [(n,) for n in able]]
    if not objections:
        return f"no fence device can fence {node}"
    return "; ".join(dict.fromkeys(filter(None, objections))) if all(objections) else None


def _lasting_failure(cluster: Cluster, device: FenceDevice, remaining: set[str]) -> Failure | None:
    """A device that runs again has answered since its failure: each start asks it. That does not
    help if it could not be started on any of the remaining nodes."""
    failures = [each for each in cluster.failures if each.resource == device.id]
    resource = cluster.resource(device.id)
    runs = resource is not None and bool(resource.roles) and not resource.failed
    cut_off = {each.node for each in failures if each.task == "start"}
    return None if runs and (device.users & remaining) - cut_off else next(iter(failures), None)


def _failed_last_time(cluster: Cluster, node: str) -> str | None:
    """A device may answer its monitor, and still refuse to cut the power."""
    ended = [
        each
        for each in cluster.fencing
        if each.node == node and each.action != "on" and each.status != "pending"
    ]
    last = max(ended, key=lambda each: (each.at or 0.0, each.completed or ""), default=None)
    if last is None or last.status != "failed":
        return None
    return f"the last attempt to fence {node} failed"
