"""What may go wrong with a live migration, and how vmferry would respond by itself. Pure.

What becomes of the VM itself depends on its `on-fail`. What becomes of others depends
on everything that connects them with it, so the scheduler is asked.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from backends.analysis.preconditions import unprotected
from backends.analysis.stops import stopped_guests
from backends.model.cluster import VM, Cluster, HypervisorState
from backends.model.commands import resource_commands
from backends.model.plan import Action, ActionKind, FailedOperation, Verdict, VerdictKind
from backends.model.text import all_of, any_of, some_of


def risks(
    cluster: Cluster, vms: Sequence[VM], targets: Mapping[str, str | None] | None = None
) -> Iterator[str]:
    """What may go wrong when these VMs migrate live, whoever starts it. `targets`: the target of
    each, if known."""
    going = {vm.id: (targets or {}).get(vm.id) for vm in vms}
    for (timeout_s, answer), names in _failures(cluster, vms, going, "migrate_to"):
        yield (
            f"if the migration of {any_of(names)} fails or takes longer than {_span(timeout_s)}, "
            f"{answer}"
        )
    copied = [vm for vm in vms if vm.migrate_to_on_fail != vm.migrate_from_on_fail]
    for (timeout_s, answer), names in _failures(cluster, copied, going, "migrate_from"):
        yield (
            f"if {any_of(names)} is not confirmed as running on the target within "
            f"{_span(timeout_s)} after the memory copy, {answer} (on-fail of migrate_from)"
        )
    yield from failed_stops(cluster, vms)
    yield from _too_slow(vms)


def failed_stops(cluster: Cluster, vms: Sequence[VM]) -> Iterator[str]:
    """The last operation of a live migration stops the resource on the source. It fails if libvirt
    there no longer answers. Pacemaker then takes the VM for active on both nodes."""
    fenced: dict[tuple[str, str], list[str]] = defaultdict(list)
    found: dict[str, list[str]] = defaultdict(list)
    for vm in vms:
        if vm.node is None or vm.stop_on_fail == "ignore":
            continue
        if vm.stop_on_fail in (None, "fence"):
            fenced[vm.node, "fences" if vm.stop_on_fail else "may fence"].append(vm.id)
        else:
            found[_AFTER_FAILED_STOP.get(vm.stop_on_fail, _RESTARTS)].append(vm.id)
    for (node, verb), names in fenced.items():
        others = [each.id for each in cluster.vms if each.node == node and each.id not in names]
        guests = f" ({some_of(others)})" if others else ""
        there = "there" if len(names) == 1 else "still there"
        restarts = f"which restarts all guests {there}{guests} and the migrated guest"
        found[f"Pacemaker {verb} {node}, {restarts}"] = names
    for answer, names in found.items():
        yield f"if stopping {any_of(names)} on the source node fails after the migration, {answer}"


_RESTARTS = "Pacemaker restarts the guest"
_AFTER_FAILED_STOP = {
    "block": "the VM is blocked: it runs on the target, but Pacemaker no longer manages it",
    "stop": "Pacemaker stops the guest and does not start it again",
}


def _failures(
    cluster: Cluster, vms: Sequence[VM], targets: Mapping[str, str | None], task: str
) -> Iterator[tuple[tuple[float | None, str], list[str]]]:
    """Groups the VMs by the timeout of this operation and by what Pacemaker does if it fails."""
    found: dict[tuple[float | None, str], list[str]] = defaultdict(list)
    leaving = targets.keys() if len(targets) > 1 else ()
    for vm in vms:
        if task == "migrate_to":
            on_fail, timeout_s = vm.migrate_to_on_fail, vm.migrate_to_timeout_s
            ends = (vm.node, targets[vm.id]) if vm.migrate_from_on_fail == on_fail else (vm.node,)
        else:
            on_fail, timeout_s = vm.migrate_from_on_fail, vm.migrate_from_timeout_s
            ends = (targets[vm.id],)
        answer = _answer(cluster, on_fail, [node for node in ends if node is not None], leaving)
        if answer is not None:
            found[timeout_s, answer].append(vm.id)
    yield from found.items()


def _answer(
    cluster: Cluster, on_fail: str | None, nodes: Sequence[str], leaving: Collection[str]
) -> str | None:
    """What Pacemaker does if the operation fails; `None` if it leaves the guest running. `nodes`:
    where the operation may fail. `leaving`: the VMs that may have left by then."""
    where = " or ".join(nodes) or "the node where it fails"
    there = [vm.id for vm in cluster.vms if vm.node in nodes and vm.id not in leaving]
    guests = f" ({', '.join(there)})" if there else ""
    match on_fail:
        case "block":
            return None
        case "fence":
            return f"Pacemaker fences {where}, including all guests there{guests}"
        case "standby":
            return (
                f"Pacemaker puts {where} into standby, and all VMs there{guests} have to leave "
                "it, live or by a restart"
            )
        case "stop":
            return "Pacemaker stops the guest and does not start it again"
        case "ignore":
            return "Pacemaker treats the migration as successful, and stops the guest on its source"
        case _:
            return _RESTARTS


def _too_slow(vms: Sequence[VM]) -> Iterator[str]:
    for vm in vms:
        if vm.memory_bytes and vm.migration_speed_bytes_per_s:
            needed_s = vm.memory_bytes / vm.migration_speed_bytes_per_s
            timeout_s = vm.migrate_to_timeout_s
            if timeout_s is not None and needed_s > timeout_s:
                yield (
                    f"{vm.id} needs {needed_s:.0f} s at its migration speed, but the migrate_to "
                    f"timeout is {timeout_s:.0f} s"
                )


def _span(timeout_s: float | None) -> str:
    return f"{timeout_s:.0f} s" if timeout_s is not None else "its timeout (which is unknown)"


def unknown_libvirt(
    cluster: Cluster, actions: Sequence[Action], unchecked: Collection[str] = ()
) -> Iterator[str]:
    """Warnings for nodes whose libvirt could not be asked. If it is down, the migration fails.

    `unchecked`: nodes that the plan already lists as out of reach.
    """
    migrating = [a for a in actions if a.kind is ActionKind.MIGRATE]
    for name in dict.fromkeys(n for a in migrating for n in (a.source, a.target) if n):
        node = cluster.node(name)
        if node is not None and node.hypervisor.state is HypervisorState.UNKNOWN:
            reason = node.hypervisor.reason
            if reason is not None and name not in unchecked:
                yield (
                    f"the state of libvirt on {name} is unknown ({reason}); if it is down, the "
                    "migration will fail"
                )


def automatic_protection(
    cluster: Cluster, vms: Sequence[VM], *, moved: bool = True
) -> Iterator[str]:
    """How vmferry protects these VMs by itself while their memory is copied, and which ones it
    cannot protect.

    `moved`: whether constraints move them; a standby sets none.
    """
    missing = {vm.id: unprotected(cluster, vm) for vm in vms}
    if protected := [name for name, why in missing.items() if why is None]:
        others = ", and the same for the other VMs" if len(protected) > 1 else ""
        yield (
            f"{_changes(protected, moved)}, vmferry puts the VM into maintenance mode until the "
            "migration has ended, or longer if Pacemaker would then stop other guests. It runs "
            f"{resource_commands.set_maintenance(protected[0])}{others}"
        )
    by_reason: dict[str, list[str]] = defaultdict(list)
    for name, why in missing.items():
        if why is not None:
            by_reason[why.option].append(name)
    for option, names in by_reason.items():
        yield (
            f"{_changes(names, moved)}, Pacemaker may restart the guest, and vmferry cannot "
            f"prevent it: {option}"
        )


def _changes(names: Sequence[str], moved: bool) -> str:
    """The changes during the copy that would endanger these VMs, as an if-clause."""
    changed = "the DC, a constraint or the target" if moved else "the DC or the target"
    return f"if {changed} changes while {any_of(names)} is migrating"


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
    racing: Collection[str] = (),
) -> Iterator[str]:
    """Names the guests that would be stopped besides the one whose migration fails, except those of
    a node that is fenced for it: `risks` names them. `anyway`: what the cluster would do even
    without the move. `racing`: VMs that are copied at the same time. Whether the failure of one
    stops another depends on timing, and has a warning of its own. What follows from a fencing is
    only possible, since it depends on which VMs have left that node by then."""
    known = {action.what for action in anyway}
    found: dict[tuple[bool, tuple[str, ...]], dict[str, None]] = defaultdict(dict)
    by_fencing: set[str] = set()
    for failed, actions in responses.items():
        new = [action for action in actions if action.what not in known]
        fenced = any((a.kind, a.resource) == (ActionKind.FENCE, failed.node) for a in new)
        named = {vm.id for vm in cluster.vms if fenced and vm.node == failed.node}
        stopped = {*stopped_guests(cluster, new)} - {failed.vm, *verdict.reboots, *named}
        if failed.vm in racing and failed.task == "migrate_to":
            stopped -= {*racing}
        if fenced and failed.task != "stop":
            by_fencing.add(failed.vm)
        if stopped:
            found[failed.task == "stop", tuple(sorted(stopped))][failed.vm] = None
    for (arrived, others), vms in found.items():
        names = [vm for vm in vms if not (arrived and vm in found.get((False, others), ()))]
        if not names:
            continue
        vm = any_of(names)
        what = f"stop of {vm} on its source" if arrived else f"migration of {vm}"
        guests = "the guest" if len(others) == 1 else "the guests"
        stops = "may also stop" if arrived or by_fencing.intersection(names) else "also stops"
        yield f"if the {what} fails, Pacemaker {stops} {guests} of {all_of(others)}"
