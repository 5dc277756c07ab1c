"""Whether a VM's dependencies turn its live migration into a restart.

Only the scheduler knows, so it is asked about each VM that has any dependencies.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from backends.doctor.causes import DEPENDENCIES
from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.model.cluster import VM, VMState
from backends.model.findings import Finding, MigrationPath, State, Topic
from backends.model.impact import MIGRATION_UNKNOWN, RESTARTS
from backends.model.plan import Action, ActionKind, Prediction
from backends.model.text import any_of, with_reason


def to_ask(context: CheckContext) -> dict[str, tuple[str, ...]]:
    """The VMs whose moves the scheduler has to predict, each with its targets."""
    hosts = [node.name for node in context.cluster.nodes if node.can_host]
    return {
        vm.id: tuple(node for node in hosts if node != vm.node)
        for vm, resource in context.vms
        if resource.allow_migrate is not False
        and vm.id in context.configuration.dependent
        and vm.state is VMState.RUNNING
        and context.cluster.migration(vm.id) is None
    }


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, targets in to_ask(context).items():
        known = context.cluster.vm(vm)
        predictions = context.predictions.get(vm)
        if predictions is None:
            seen = with_reason("how its dependencies affect a move", context.not_predicted)
            yield Finding(
                Topic.RESOURCE, DEPENDENCIES, State.UNKNOWN, seen, vm=vm, impact=MIGRATION_UNKNOWN
            )
        elif known is not None and targets:
            yield _judge_vm(known, predictions)


def _judge_vm(vm: VM, predictions: Mapping[str, Prediction]) -> Finding:
    bad = {
        node: action
        for node, prediction in predictions.items()
        if (action := _own(vm.id, prediction)) is not None and action.kind is not ActionKind.MIGRATE
    }
    unable = [node for node, each in predictions.items() if _own(vm.id, each) is None]
    if not bad:
        seen = (
            f"migrates live to {', '.join(n for n in predictions if n not in unable) or 'no node'}"
        )
        return Finding(Topic.RESOURCE, DEPENDENCIES, State.OK, seen, vm=vm.id)
    reasons = {action.reason for action in bad.values() if action.reason}
    others = {
        other.resource
        for node in bad
        for other in predictions[node].moved
        if other.resource != vm.id
    }
    because = f" ({'; '.join(sorted(reasons))})" if reasons else ""
    beside = f", together with {', '.join(sorted(others))}" if others else ""
    return Finding(
        Topic.RESOURCE,
        DEPENDENCIES,
        State.WARNING,
        f"a move to {any_of(bad)} means a stop and a start{beside}{because}",
        "the guest is rebooted, because a resource that it depends on must stop or is missing",
        vm=vm.id,
        impact=RESTARTS,
        paths=() if len(bad) + len(unable) == len(predictions) else _to(bad),
    )


def _to(targets: Iterable[str]) -> tuple[MigrationPath, ...]:
    return tuple(MigrationPath(target=target) for target in targets)


def _own(vm: str, prediction: Prediction) -> Action | None:
    return next((action for action in prediction.moved if action.resource == vm), None)


CHECK = Check(Topic.RESOURCE, DEPENDENCIES, judge, in_plan=(DEPENDENCIES,))
