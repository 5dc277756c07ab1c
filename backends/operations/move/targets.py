"""Let the scheduler judge the targets that a placement has chosen."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from backends.analysis.stops import stopped_guests
from backends.backend import Backend
from backends.model import commands
from backends.model.cluster import Cluster
from backends.model.plan import Action, ActionKind, Verdict
from backends.model.text import all_of
from backends.operations.core.simulation import predict_side_effects

Objection = Callable[[Sequence[Action]], str | None]
"""Says why the scheduler's actions are not acceptable."""


async def preview_targets(backend: Backend, targets: Mapping[str, str]) -> dict[str, Verdict]:
    """Return the verdict on each of these moves by itself, in their order."""
    found: dict[str, dict[str, Verdict]] = {}
    for node in dict.fromkeys(targets.values()):
        vms = [vm for vm in targets if targets[vm] == node]
        found |= await backend.preview_separately(vms, [node])
    return {vm: found[vm][node] for vm, node in targets.items()}


async def predict_moves(backend: Backend, targets: Mapping[str, str]) -> tuple[Action, ...]:
    return await predict_side_effects(backend, [commands.moves(targets)]) if targets else ()


def list_arrivals(actions: Sequence[Action]) -> dict[str, str]:
    """Return the target of each live migration."""
    return {a.resource: a.target for a in actions if a.kind is ActionKind.MIGRATE and a.target}


def why_harmful(cluster: Cluster, actions: Sequence[Action]) -> str | None:
    stopped = stopped_guests(cluster, actions)
    return f"its move would stop {all_of(stopped)}" if stopped else None


async def reject_moves(
    backend: Backend, targets: Mapping[str, str], objection: Objection
) -> dict[str, str]:
    """Return the VMs that have to stay so that the other moves are acceptable together, and why.

    Earlier moves win. If all are acceptable, this takes one simulation; otherwise it bisects.
    """
    accepted: dict[str, str] = {}

    async def judge(vms: Sequence[str]) -> dict[str, str]:
        tried = accepted | {vm: targets[vm] for vm in vms}
        actions = await predict_moves(backend, tried)
        why = objection(actions)
        if why is None and tried.items() <= {(each.resource, each.target) for each in actions}:
            accepted.update(tried)
            return {}
        if half := len(vms) // 2:
            return await judge(vms[:half]) | await judge(vms[half:])
        return dict.fromkeys(vms, why or "Pacemaker would not move it as planned")

    return await judge([*targets])
