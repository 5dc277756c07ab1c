"""A shutdown or a start as one problem, which replaces those that follow from it. Pure."""

from __future__ import annotations

from backends.analysis.health.holdups import Holdup, find_pending, find_standstill, judge_silent
from backends.analysis.health.problems import Grade, Problem, ProblemKind, Suggestion
from backends.analysis.power.state import list_marked_services, list_marked_vms
from backends.analysis.power.text import describe_power
from backends.model.cluster import Cluster
from backends.model.power import Power, PowerState
from backends.model.shutdown import START_CLUSTER
from backends.model.text import some_of

START_KEY, RETRY_KEY = "U", "Z"
_START = Suggestion("start the cluster", START_CLUSTER, START_KEY)
_EXPECTED_AT_REST = frozenset(
    {
        ProblemKind.SILENCE,
        ProblemKind.NO_QUORUM,
        ProblemKind.DOWN,
        ProblemKind.NODE,
        ProblemKind.SOURCE,
        ProblemKind.DOCTOR,
        ProblemKind.MOVE,
    }
)


def judge_power(cluster: Cluster, power: Power | None) -> Problem:
    """Judge a cluster with marks of a shutdown. For monitoring, stopped guests are an error."""
    if power is None:
        return _judge_leftover_marks(cluster)
    text, steps = describe_power(cluster, power), _list_steps(cluster, power)
    if holdup := _find_holdup(cluster, power):
        text, steps = f"{text}; the VMs are waiting for {holdup.what}", holdup.steps
    return Problem(Grade.ERROR, ProblemKind.SHUT_DOWN, text, fault="the shutdown", steps=steps)


def is_expected(cluster: Cluster, power: Power, problem: Problem) -> bool:
    """Return whether a problem is only the normal course of a shutdown or a start."""
    if power.is_at_rest:
        return problem.kind in _EXPECTED_AT_REST
    if power.state is PowerState.STARTING and problem.kind is ProblemKind.DOWN:
        is_due = any(mark.resource == problem.vm for mark in cluster.shutdown.resources)
        return is_due and all(each.resource != problem.vm for each in cluster.failures)
    return False


def _find_holdup(cluster: Cluster, power: Power) -> Holdup | None:
    """Return the first thing that a start waits for, or would wait for if it were repeated."""
    if not power.is_start and power.state is not PowerState.OFF:
        return None
    standstill = find_standstill(cluster)
    if standstill or power.state is PowerState.OFF:
        return standstill
    pending = find_pending(cluster)
    if power.state is PowerState.INCOMPLETE:
        return pending and Holdup(pending.what, (*pending.steps, *_list_steps(cluster, power)))
    return pending or _find_awaited(cluster, power)


def _find_awaited(cluster: Cluster, power: Power) -> Holdup | None:
    """Return what a running start waits for, unless it is the turn of the VMs."""
    unclean = [node.name for node in cluster.nodes if node.unclean]
    if unclean and cluster.quorum and power.pacemaker_nodes:
        return Holdup(f"the fencing of {some_of(unclean)}")
    if power.silent_nodes and not cluster.shutdown.stamp.is_resumed:
        return judge_silent(power.silent_nodes)
    if not power.pacemaker_nodes or cluster.dc is None:
        return Holdup("Pacemaker")
    has_run = {mark.resource for mark in cluster.shutdown.resources if mark.nodes}
    services = [e.id for e in list_marked_services(cluster) if e.id in has_run and not e.roles]
    if services and all(vm.is_disabled for vm in list_marked_vms(cluster)):
        return Holdup(some_of(services))
    return None


def _list_steps(cluster: Cluster, power: Power) -> tuple[Suggestion, ...]:
    if power.state is PowerState.OFF:
        return (_START,)
    if power.state is not PowerState.INCOMPLETE:
        return ()
    if power.is_start:
        started = [vm.id for vm in list_marked_vms(cluster) if not vm.is_disabled]
        also = f", which also restores the settings of {some_of(started)}" if started else ""
        return (Suggestion(f"repeat the start{also}", START_CLUSTER, START_KEY),)
    until = cluster.shutdown.stamp.until
    option = f" --until {until}" if until in ("pacemaker", "nodes") else ""
    return (
        Suggestion(
            "fix that, then repeat the shutdown", f"vmferry shutdown-cluster{option}", RETRY_KEY
        ),
        Suggestion("or start the cluster again", START_CLUSTER, START_KEY),
    )


def _judge_leftover_marks(cluster: Cluster) -> Problem:
    marks = cluster.shutdown
    if marks.why_unreadable:
        return Problem(Grade.ERROR, ProblemKind.SHUT_DOWN, marks.why_unreadable)
    names = [*(each.node for each in marks.nodes), *(each.resource for each in marks.resources)]
    return Problem(
        Grade.ERROR if cluster.stale_pacemaker() else Grade.WARNING,
        ProblemKind.SHUT_DOWN,
        f"`{START_CLUSTER}` has yet to restore the settings of {some_of(names)}",
        steps=(Suggestion("finish the start", START_CLUSTER, START_KEY),),
    )
