"""Which other guests Pacemaker stops if a live migration fails. Pure.

What becomes of the VM itself depends on its `on-fail`, see `risks`. What becomes of others depends
on everything that connects them with it, so the scheduler is asked.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from backends.analysis.stops import stopped_guests
from backends.model.cluster import Cluster
from backends.model.joined_names import all_of, any_of
from backends.model.plan import Action, ActionKind, FailedOperation, Verdict, VerdictKind


def possible_failures(cluster: Cluster, verdict: Verdict) -> tuple[FailedOperation, ...]:
    """The operations of a verdict's live migrations. None if the cluster has no other VMs."""
    if verdict.kind is VerdictKind.REFUSED or len(cluster.vms) == 1:
        return ()
    first: dict[str, Action] = {}
    for action in verdict.actions:
        first.setdefault(action.resource, action)
    return tuple(
        FailedOperation(action.resource, task, node)
        for action in first.values()
        if action.kind is ActionKind.MIGRATE
        for task, node in (
            ("migrate_to", action.source),
            ("migrate_from", action.target),
            ("stop", action.source),
        )
        if node is not None
    )


def also_stopped(
    cluster: Cluster,
    verdict: Verdict,
    responses: Mapping[FailedOperation, Sequence[Action]],
    anyway: Iterable[Action] = (),
) -> Iterator[str]:
    """Names the guests that would be stopped besides the one whose migration fails, except those of
    a node that is fenced for it: `risks` names them. `anyway`: what the cluster would do even
    without the move."""
    known = {action.what for action in anyway}
    found: dict[tuple[bool, tuple[str, ...]], dict[str, None]] = defaultdict(dict)
    for failed, actions in responses.items():
        new = [action for action in actions if action.what not in known]
        fenced = any((a.kind, a.resource) == (ActionKind.FENCE, failed.node) for a in new)
        named = {vm.id for vm in cluster.vms if fenced and vm.node == failed.node}
        stopped = {*stopped_guests(cluster, new)} - {failed.vm, *verdict.reboots, *named}
        if stopped:
            found[failed.task == "stop", tuple(sorted(stopped))][failed.vm] = None
    for (arrived, others), vms in found.items():
        names = [vm for vm in vms if not (arrived and vm in found.get((False, others), ()))]
        if not names:
            continue
        vm = any_of(names)
        what = f"stop of {vm} on its source" if arrived else f"migration of {vm}"
        yield (
            f"if the {what} fails, Pacemaker also stops "
            f"{'the guest' if len(others) == 1 else 'the guests'} of {all_of(others)}"
        )
