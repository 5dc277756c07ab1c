"""Why guests are down now, since when, and what helps. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct

from backends.analysis.constraints import list_bans_in_force
from backends.analysis.health.lifting import advise_on_bans
from backends.analysis.health.problems import Suggestion
from backends.analysis.remedies import fix_for
from backends.analysis.remote import (
    find_connection,
    is_connection_disabled,
    list_failed_connects,
    name_daemon,
)
from backends.analysis.states import SILENT, node_state_text
from backends.model.cluster import (
    VM,
    Cluster,
    Constraint,
    Failure,
    Fencing,
    Node,
    NodeKind,
    VMState,
)
from backends.model.cluster_shell import in_shell
from backends.model.failures import OperationError, word_failure
from backends.model.text import all_of, span_text

QUORUM = "quorum"
"""The fault of everything that follows from a lost quorum."""
_RETRIED_WITHIN_S = 1200.0
"""Pacemaker repeats a failed fencing at the latest after its recheck interval of 15 minutes."""

Errors = Mapping[Failure, OperationError | None]


class Cause(Struct, frozen=True):
    """VMs with the same `fault` are down for the same reason."""

    fault: str
    reason: str = ""
    steps: tuple[Suggestion, ...] = ()
    quote: str = ""
    """The error of another program that `reason` quotes."""


def tell_cause(cause: Cause) -> str:
    """Return its reason, and the commands that remove it."""
    steps = (f". Run `{step.command}` to {step.text}" for step in cause.steps if step.command)
    return cause.reason.rstrip(".") + "".join(steps)


def is_halted(cluster: Cluster) -> bool:
    """Return whether Pacemaker starts no VM and fences no node, for want of quorum."""
    return cluster.quorum is False and cluster.no_quorum_policy != "ignore"


def fault_of_lost(cluster: Cluster, node: str) -> str:
    """Return the fault under which the consequences of a lost node are grouped."""
    return QUORUM if is_halted(cluster) else f"node {node}"


def failed_fencings(cluster: Cluster, node: str) -> list[Fencing]:
    """Return the failed attempts to fence a node that is unclean now, the oldest first."""
    attempts = [each for each in reversed(cluster.fencing) if each.node == node]
    failed: list[Fencing] = []
    for each in sorted(attempts, key=lambda each: each.at or 0.0):
        if each.status != "pending":
            failed = [*failed, each] if each.status == "failed" else []
    is_tried = any(each.status == "pending" for each in attempts)
    last_at = failed[-1].at if failed else None
    is_old = last_at is not None and cluster.taken_at - last_at > _RETRIED_WITHIN_S
    return [] if is_tried and is_old else failed


def failure_text(failure: Failure, errors: Errors) -> str:
    """Describe a failed operation, with the real error if that has been looked up."""
    what = f"{failure.task} of {failure.resource} failed on {failure.node}"
    return word_failure(what, failure.resource, failure.reason, errors.get(failure))


def quote_of(failure: Failure, errors: Errors) -> str:
    """Return the error that `failure_text` quotes."""
    error = errors.get(failure)
    return (error and error.message) or failure.reason


def fault_of_failure(cluster: Cluster, failure: Failure) -> str:
    """Return the fault under which the consequences of a failed operation are grouped."""
    if find_connection(cluster, failure.resource):
        return f"node {failure.resource}"
    return f"{'VM' if cluster.vm(failure.resource) else 'resource'} {failure.resource}"


def why_offline(cluster: Cluster, name: str) -> Cause:
    """Say what keeps a node offline, if the cluster knows that, and how to bring it back."""
    fault, quoted = fault_of_lost(cluster, name), shlex.quote(name)
    boot = f"power it on and start {name_daemon(cluster, name)} there"
    if is_connection_disabled(cluster, name):
        enable = Suggestion(
            "once Pacemaker Remote runs there, connect it", f"vmferry start {quoted}"
        )
        return Cause(fault, "its connection is disabled", (enable,))
    if failed := list_failed_connects(cluster, name):
        members = all_of(sorted({each.node for each in failed}))
        retry = Suggestion(
            "once Pacemaker Remote runs there, connect again", f"vmferry cleanup {quoted}"
        )
        return Cause(fault, f"the start of its connection failed on {members}", (retry,))
    steps = (
        Suggestion("find out why it left the cluster", f"vmferry why {name}"),
        Suggestion(f"if {name} does not rejoin by itself, {boot}"),
    )
    return Cause(fault, "", steps)


def why_lost(cluster: Cluster, node: str) -> Cause:
    """Explain the outage of a VM whose node is lost, and not known to be off."""
    if is_halted(cluster):
        return Cause(QUORUM, f"{node} was lost and cannot be fenced without quorum")
    if failed_fencings(cluster, node):
        return Cause(f"node {node}", f"{node} was lost, and fencing it FAILED")
    return Cause(f"node {node}", f"{node} was lost and has not been fenced yet")


def why_starting(vm: VM, *, waits_for_lease: bool) -> Cause:
    """Explain the outage of a VM whose start is pending."""
    start = f"the start on {vm.node}" if vm.node else "the start"
    if waits_for_lease:
        wait = Suggestion(
            "wait about 140 s for the lost node's leases to expire; libvirt is busy until then"
        )
        return Cause(f"libvirt on {vm.node}", f"{start} is waiting for a sanlock lease", (wait,))
    logs = Suggestion("check the logs if it takes too long", f"vmferry logs --vm {vm.id}", "L")
    return Cause(start, f"{start} has not finished", (logs,))


def steps_for_failure(failure: Failure, errors: Errors) -> tuple[Suggestion, ...]:
    """Return how to repair a failed resource that is no VM, if its error has a known remedy."""
    fix = fix_for(error) if (error := errors.get(failure)) else None
    again = Suggestion("then let Pacemaker try again", f"vmferry cleanup {failure.resource}")
    return (Suggestion(fix), again) if fix else ()


def why_down(cluster: Cluster, vm: VM, failures: Sequence[Failure], errors: Errors) -> Cause:
    """Explain why a VM that should run runs nowhere. `failures`: its own, the newest last."""
    if is_halted(cluster) and vm.needs_quorum:
        return Cause(QUORUM, "the cluster has no quorum")
    if (held := _find_blocking_setting(cluster, vm)) is not None:
        return held
    if starts := [each for each in failures if each.task == "start"]:
        return _explain_failures(cluster, vm, starts, errors)
    if (homeless := why_no_host(cluster, vm, errors)) is not None:
        return homeless
    if failures:
        return _explain_failures(cluster, vm, failures[-1:], errors)
    return Cause("down")


def why_left_down(cluster: Cluster, vm: VM, failures: Sequence[Failure], errors: Errors) -> Cause:
    """Explain why Pacemaker does not restart a guest that has ended."""
    name, node = shlex.quote(vm.id), cluster.node(vm.node or "")
    interval_s = vm.settings.monitor_interval_s
    start = Suggestion("start it", f"vmferry start {name}", "P")
    end = "end the maintenance mode"
    if cluster.maintenance:
        why = "the cluster is in maintenance mode"
        step = Suggestion(end, "vmferry maintenance cluster --end")
    elif node is not None and node.maintenance:
        why = f"{node.name} is in maintenance mode"
        step = Suggestion(end, f"vmferry maintenance {shlex.quote(node.name)} --end")
    elif any(each.resource == vm.id and each.maintenance for each in cluster.records):
        why = "vmferry has put it into maintenance mode"
        step = Suggestion("recover it", f"vmferry abort {name}", "a")
    elif vm.maintenance:
        why = "it is in maintenance mode"
        step = Suggestion(end, f"vmferry maintenance {name} --end", "H")
    elif vm.state is VMState.BLOCKED and vm.own_managed is None:
        why = "it is blocked" + (f" since {failure_text(failures[-1], errors)}" if failures else "")
        step = Suggestion("clean up its failures", f"vmferry cleanup {name}", "C")
    elif not vm.managed:
        why, step = "it is unmanaged", Suggestion("manage it again", f"vmferry manage {name}")
    elif interval_s is None:
        why, step = "it has no enabled monitor", start
    else:
        why, step = f"its monitor runs only every {span_text(interval_s)}", start
    steps: tuple[Suggestion, ...] = (step,)
    if step is not start and interval_s is None and not vm.failed:
        steps = (step, Suggestion("then start it, since it has no monitor", start.command))
    gone = f"libvirt cannot find its guest on {vm.node}"
    return Cause(f"VM {vm.id}", f"{gone}, and Pacemaker has not restarted it because {why}", steps)


def why_no_host(cluster: Cluster, vm: VM, errors: Errors) -> Cause | None:
    """Explain what keeps the nodes from starting the VM; `None` if nothing is known."""
    if disabled := _find_disabled_dependency(cluster, vm):
        start = Suggestion(f"start {disabled}", shlex.join(("vmferry", "start", disabled)))
        return Cause(f"disabled {disabled}", f"it needs {disabled}, which was shut down", (start,))
    hosts = [node for node in cluster.nodes if node.kind is not NodeKind.GUEST]
    usable = {node.name for node in hosts if node.can_host}
    failed_dependencies = _find_failed_dependencies(cluster, vm, usable)
    if failed_dependencies:
        return _explain_failures(cluster, vm, failed_dependencies, errors)

    barriers = list(_find_barriers(cluster, vm, usable))
    allowed = usable - {node for node, _ in barriers}
    unclean = [node.name for node in hosts if node.unclean]
    if unclean and allowed:
        return why_lost(cluster, unclean[0])  # It has a place, so it only waits for the fencing.
    if barriers or not usable:
        return _explain_barriers(cluster, vm, hosts, usable, barriers)
    return None


def _explain_barriers(
    cluster: Cluster,
    vm: VM,
    hosts: Sequence[Node],
    usable: set[str],
    barriers: Sequence[tuple[str, str]],
) -> Cause:
    """Say what keeps the VM from the usable nodes, why the others take no VM, and what helps."""
    closed = [node for node in hosts if not node.can_host]
    reasons = list(dict.fromkeys(reason for _, reason in barriers))
    reasons += [f"{node.name} is {node_state_text(node.state)}" for node in closed]
    reason = "; ".join(reasons)

    fault = reason
    steps: list[Suggestion] = []
    if bans := _list_bans(cluster, vm, usable):
        fault = f"VM {vm.id}"  # No other VM is down because of these bans.
        steps += advise_on_bans(cluster, vm, bans)
    for node in closed:
        if node.standby and node.state not in SILENT:
            steps.append(
                Suggestion(f"take {node.name} out of standby", f"vmferry unstandby {node.name}")
            )
            break  # One node is enough.
    return Cause(fault, reason, tuple(steps))


def _find_blocking_setting(cluster: Cluster, vm: VM) -> Cause | None:
    """Return a setting because of which Pacemaker does not try to start the VM."""
    if cluster.stops_all:
        unset = "crm_attribute --name stop-all-resources --delete"
        end = Suggestion("unset it", in_shell(unset, cluster.shell))
        return Cause("stop-all-resources", "stop-all-resources is set", (end,))
    if cluster.maintenance:
        return Cause("maintenance", "the cluster is in maintenance mode")
    if vm.maintenance:
        return Cause(
            f"VM {vm.id}",
            "it is in maintenance mode",
            (Suggestion("take it out of maintenance mode", key="H"),),
        )
    if not vm.managed and not vm.failed:
        manage = Suggestion("let Pacemaker manage it", f"vmferry manage {vm.id}")
        return Cause(f"VM {vm.id}", "it is unmanaged", (manage,))
    if vm.locked_to is not None:
        reason = f"shutdown-lock allows it to start only on {vm.locked_to}"
        return Cause(reason, reason, (Suggestion(f"start Pacemaker on {vm.locked_to}"),))
    return None


def _explain_failures(
    cluster: Cluster, vm: VM, failures: Sequence[Failure], errors: Errors
) -> Cause:
    """Make a cause of the last of these failures, which are of the VM or of what it needs."""
    *earlier, last = failures
    alike = (each.node for each in earlier if each.resource == last.resource)
    others = all_of(dict.fromkeys(node for node in alike if node != last.node))
    reason = failure_text(last, errors) + (others and f" (it also failed on {others})")
    fix = fix_for(error) if (error := errors.get(last)) else None
    again = Suggestion(
        "clean up its failures, so that Pacemaker tries again",
        f"vmferry cleanup {last.resource}",
        "C" if last.resource == vm.id else None,
    )
    steps = (Suggestion(fix or "fix that error"), again)
    return Cause(fault_of_failure(cluster, last), reason, steps, quote_of(last, errors))


def _find_failed_dependencies(cluster: Cluster, vm: VM, nodes: set[str]) -> list[Failure]:
    """Return the failed starts of what the VM needs, and has on none of these nodes; the newest
    last."""
    lacking = {(each.needs, each.node) for each in vm.obstacles if each.needs}
    needed = {name for name, _ in lacking if all((name, node) in lacking for node in nodes)}
    starts = (each for each in cluster.failures if each.task == "start" and nodes)
    found = (
        each for each in starts if not needed.isdisjoint(_walk_up_resource(cluster, each.resource))
    )
    return sorted(found, key=lambda each: each.at or 0.0)


def _find_disabled_dependency(cluster: Cluster, vm: VM) -> str | None:
    """Return a VM or resource that the VM needs, and whose `target-role` keeps it stopped."""
    for needed in dict.fromkeys(each.needs for each in vm.obstacles if each.needs):
        if (other := cluster.vm(needed)) is not None and other.is_disabled:
            return needed
        for name in _walk_up_resource(cluster, needed):
            resource = cluster.resource(name)
            if resource is not None and resource.is_disabled:
                return name
    return None


def _walk_up_resource(cluster: Cluster, name: str) -> Iterator[str]:
    """Yield a resource, and the groups and clones that contain it."""
    yield name
    if (resource := cluster.resource(name)) is not None and resource.parent is not None:
        yield from _walk_up_resource(cluster, resource.parent)


def _list_bans(cluster: Cluster, vm: VM, nodes: set[str]) -> list[Constraint]:
    """List the bans of the VM and its group from these nodes that have not expired."""
    bans = list_bans_in_force(cluster, vm)
    return [ban for ban in bans if ban.node in nodes]


def _find_barriers(cluster: Cluster, vm: VM, nodes: set[str]) -> Iterator[tuple[str, str]]:
    """Yield what keeps it from these nodes: pairs of a node and a reason."""
    banned = sorted({ban.node for ban in _list_bans(cluster, vm, nodes) if ban.node})
    yield from ((node, f"it is banned from {all_of(banned)}") for node in banned)
    yield from ((each.node, each.reason) for each in vm.obstacles if each.node in nodes)


def down_no_later_than(cluster: Cluster, vm: VM) -> float | None:
    """Return a time since which a VM that is down or lost has not run, from the cluster state
    alone. Fencing deletes the history of its node, so an older stop elsewhere may not be its
    last."""
    if vm.state is VMState.STARTING:
        return next((op.at for op in vm.history if op.task == "start" and op.pending), None)
    if vm.missing:
        return None  # Nobody has recorded when its guest ended.
    if vm.node is not None:
        return next((each.at for each in failed_fencings(cluster, vm.node)), None)
    stops = [op.at for op in vm.history if op.task == "stop" and op.at]
    fenced = {each.node: each.at for each in reversed(cluster.fencing) if each.status == "success"}
    if any(node.state in SILENT and not fenced.get(node.name) for node in cluster.nodes):
        return None
    return max((*stops, *filter(None, fenced.values())), default=None)
