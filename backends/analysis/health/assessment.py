"""Finds the problems in everything that vmferry knows about a cluster. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import chain
from typing import NamedTuple

from backends.analysis.constraints import SEAPATH, left_over
from backends.analysis.health.problems import (
    Grade,
    Health,
    HealthInputs,
    Problem,
    ProblemKind,
    one_for_each_fault,
)
from backends.analysis.health.sightings import CHECK_NAME, describe_sighting
from backends.analysis.moves.forecast import Forecast, ForecastKind, reboots_in_s
from backends.analysis.moves.mobility import Mobility, MobilityKind
from backends.analysis.moves.queue import QueueState
from backends.analysis.op_history import places
from backends.analysis.states import is_down, state_text
from backends.model.cluster import (
    LOST,
    VM,
    Cluster,
    ConstraintKind,
    Failure,
    Node,
    NodeKind,
    NodeState,
    StaleSource,
    VMState,
)
from backends.model.findings import Report, State
from backends.model.replace import replace
from backends.model.text import duration_text

_Problems = tuple[Problem, ...]


class _Judged(NamedTuple):
    """What is known of a VM, from which its problems follow."""

    vm: VM
    mobility: Mobility | None
    failures: tuple[Failure, ...]
    """Its failed operations that Pacemaker remembers."""
    fault: str
    """What is wrong with its node; empty if nothing is."""


def judge_health(cluster: Cluster, known: HealthInputs) -> Health:
    """The health of one cluster state. `known`: what is known in addition to it."""
    return HealthAssessor().judge(cluster, known)


class HealthAssessor:
    """Assesses successive states of one cluster.

    A VM or report that is the same object as last time is not assessed again. If the problems are
    the same as before, the `Health` is the same object too.
    """

    def __init__(self) -> None:
        self._vms: dict[str, tuple[_Judged, _Problems]] = {}
        self._of_resources: tuple[Mapping[str, Mobility] | None, _Problems] = (None, ())
        self._report: tuple[Report | None, _Problems] = (None, ())
        self._faulty: frozenset[str] = frozenset()
        self._found: list[_Problems] = []
        self._health = Health()

    def judge(self, cluster: Cluster, known: HealthInputs, *, only_numbers: bool = False) -> Health:
        """`only_numbers`: only loads and the progress of copies differ from the last state."""
        faults = {node.name: _fault_of(node, cluster.stale) for node in cluster.nodes}
        if not only_numbers or known.mobilities is not self._of_resources[0]:
            problems = chain.from_iterable(self._resources(cluster, known, faults))
            self._of_resources = (
                known.mobilities,
                (*problems, *confined_by_bans(cluster, cluster.vms)),
            )
        found = list(self._all(cluster, known, faults))
        if found != self._found:
            self._found, self._health = found, _sorted(found)
        return self._health

    def _resources(
        self, cluster: Cluster, known: HealthInputs, faults: Mapping[str, str]
    ) -> Iterator[_Problems]:
        failures = _by_resource(cluster.failures)
        before, self._vms = self._vms, {}
        for vm in cluster.vms:
            mobility, fault = known.mobilities.get(vm.id), faults.get(vm.node or "", "")
            facts, last = (vm, mobility, failures.pop(vm.id, ()), fault), before.get(vm.id)
            if last is None or last[0].vm is not vm or last[0] != facts:
                now = _Judged(*facts)
                last = now, (*_of_vm(now), *_of_mobility(now))
            self._vms[vm.id] = last
            yield last[1]
        yield tuple(_of_other_failures(failures))

    def _all(
        self, cluster: Cluster, known: HealthInputs, faults: Mapping[str, str]
    ) -> Iterator[_Problems]:
        yield tuple(_of_cluster(cluster))
        for node in cluster.nodes:
            if node.name not in known.rebooting:
                yield tuple(_of_node(node, cluster.stale))
        problems = self._of_resources[1]
        yield (
            tuple(_while_rescued(each, known.rescued) for each in problems)
            if known.rescued
            else problems
        )
        yield tuple(_of_copies(cluster, known.forecasts))
        faulty = frozenset(name for name, fault in faults.items() if fault)
        if known.report is not self._report[0] or faulty != self._faulty:
            self._report = (known.report, tuple(_of_report(known.report, faulty)))
            self._faulty = faulty
        yield self._report[1]
        yield tuple(_of_queue(known.queue))


def _while_rescued(problem: Problem, rescued: Collection[str]) -> Problem:
    """An abort makes the migration fail on purpose, and clears that failure itself."""
    kinds = (ProblemKind.MISPLACED, ProblemKind.DOWN, ProblemKind.STATE, ProblemKind.FAILURE)
    expected = problem.vm in rescued and problem.kind in kinds
    return replace(problem, grade=Grade.NOTE) if expected else problem


def _by_resource(failures: Iterable[Failure]) -> dict[str, tuple[Failure, ...]]:
    found: dict[str, tuple[Failure, ...]] = {}
    for failure in failures:
        found[failure.resource] = (*found.get(failure.resource, ()), failure)
    return found


def _sorted(found: Iterable[_Problems]) -> Health:
    problems = sorted((each for its in found for each in its), key=lambda problem: problem.order)
    vms: dict[str, list[Problem]] = defaultdict(list)
    nodes: dict[str, list[Problem]] = defaultdict(list)
    for problem in problems:
        if problem.vm is not None:
            vms[problem.vm].append(problem)
        elif problem.node is not None:
            nodes[problem.node].append(problem)
    return Health(
        tuple(problems),
        {name: tuple(its) for name, its in vms.items()},
        {name: tuple(its) for name, its in nodes.items()},
        tuple(one_for_each_fault(problems)),
    )


_IF_SILENT = "Run `systemctl status pacemaker corosync` on a node"


def _of_cluster(cluster: Cluster) -> Iterator[Problem]:
    stale = cluster.stale_pacemaker()
    if stale is not None:
        text = f"Pacemaker does not answer on any node: {stale.reason}. {_IF_SILENT}"
        yield Problem(Grade.ERROR, ProblemKind.CLUSTER, text)
    elif cluster.quorum is False:
        yield Problem(Grade.ERROR, ProblemKind.CLUSTER, "no quorum")
    elif cluster.quorum is None:
        yield Problem(Grade.WARNING, ProblemKind.CLUSTER, "quorum not known")
    if cluster.maintenance:
        yield Problem(Grade.WARNING, ProblemKind.CLUSTER, "the cluster is in maintenance mode")
    if cluster.fencing_enabled is False:
        yield Problem(Grade.WARNING, ProblemKind.CLUSTER, "fencing is off")


def _fault_of(node: Node, stale: Iterable[StaleSource]) -> str:
    """What is wrong with a node and with all VMs on it; empty if nothing is."""
    if node.state in LOST:
        return f"node {node.name}"
    silent = node.hypervisor.is_silent or any(each.node == node.name for each in stale)
    return f"libvirt on {node.name}" if silent else ""


_NODE_PROBLEMS = {
    NodeState.UNCLEAN: (Grade.ERROR, "is unclean, waiting to be fenced"),
    NodeState.OFFLINE: (Grade.ERROR, "is offline"),
    NodeState.PENDING: (Grade.WARNING, "is joining the cluster"),
    NodeState.MAINTENANCE: (Grade.NOTE, "is in maintenance mode"),
    NodeState.STANDBY: (Grade.NOTE, "is in standby"),
}


def _of_node(node: Node, stale: Iterable[StaleSource]) -> Iterator[Problem]:
    fault, name = _fault_of(node, stale), node.name
    found = _NODE_PROBLEMS.get(node.state)
    if found is not None:
        grade, words = found
        yield Problem(grade, ProblemKind.NODE, f"{name} {words}", node=name, fault=fault)
    if node.shutting_down and node.state is not NodeState.OFFLINE:
        text = f"Pacemaker is being stopped on {name}"
        yield Problem(Grade.WARNING, ProblemKind.NODE, text, node=name, fault=fault)
    for domain in node.unmanaged_domains:
        text = f"{domain.name} runs on {name}, and Pacemaker does not manage it"
        yield Problem(Grade.NOTE, ProblemKind.NODE, text, node=name)
    silent = {each.source: each.reason for each in stale if each.node == name}
    if node.hypervisor.is_silent and node.state is NodeState.ONLINE:
        silent["libvirt"] = node.hypervisor.reason or "no reason given"
    for source, reason in silent.items():
        text = f"{source} on {name} does not answer: {reason}"
        yield Problem(Grade.WARNING, ProblemKind.SOURCE, text, node=name, fault=fault)


_VM_PROBLEMS = {
    VMState.FAILED: Grade.ERROR,
    VMState.BLOCKED: Grade.ERROR,
    VMState.UNKNOWN: Grade.WARNING,
    VMState.PAUSED: Grade.WARNING,
}


def _of_vm(known: _Judged) -> Iterator[Problem]:
    """What is wrong with a VM. A failure that Pacemaker remembers of a VM that runs is over."""
    vm, failures = known.vm, [_failed(failure) for failure in known.failures]
    grade = _VM_PROBLEMS.get(vm.state)
    if vm.state is VMState.STOPPED:
        grade = Grade.NOTE
    if vm.found_on:
        text = describe_sighting(vm)
        yield Problem(Grade.ERROR, ProblemKind.MISPLACED, text, vm.id, fault=f"VM {vm.id}")
    elif is_down(vm):
        reasons = failures[-1:] or dict.fromkeys(each.reason for each in vm.obstacles)
        text = f"{vm.id} is DOWN: {'; '.join(reasons)}".removesuffix(": ")
        yield Problem(Grade.ERROR, ProblemKind.DOWN, text, vm.id, fault=f"VM {vm.id}")
    elif grade is not None:
        where = f" on {vm.node}" if vm.node else ""
        why = f": {failures[-1]}" if failures else ""
        text = f"{vm.id} {state_text(vm)}{where}{why}"
        yield Problem(grade, ProblemKind.STATE, text, vm.id, fault=known.fault or f"VM {vm.id}")
    elif vm.failed and not failures:
        text = f"Pacemaker has recorded a failure of {vm.id}"
        yield Problem(Grade.WARNING, ProblemKind.FAILURE, text, vm.id, fault=f"VM {vm.id}")
    if grade is None and known.fault:
        text = f"not known whether {vm.id} runs: {known.fault} does not answer"
        yield Problem(Grade.WARNING, ProblemKind.SOURCE, text, vm.id, fault=known.fault)
    for text in failures:
        grade = Grade.WARNING if vm.failed else Grade.NOTE
        yield Problem(grade, ProblemKind.FAILURE, text, vm.id, fault=f"VM {vm.id}")
    if not vm.found_on and len(places(vm)) > 1 and vm.state in (VMState.RUNNING, VMState.FAILED):
        text = f"Pacemaker reports {vm.id} as active on {' and '.join(vm.nodes)}"
        yield Problem(Grade.ERROR, ProblemKind.STATE, text, vm.id, fault=f"VM {vm.id}")
    if not vm.managed:
        yield Problem(Grade.NOTE, ProblemKind.STATE, f"{vm.id} is unmanaged", vm.id)
    elif vm.maintenance:
        yield Problem(Grade.NOTE, ProblemKind.STATE, f"{vm.id} is in maintenance mode", vm.id)
    for constraint in left_over(vm):
        text = f"a move or a ban has left {constraint.id} on {vm.id}"
        yield Problem(Grade.NOTE, ProblemKind.CONSTRAINT, text, vm.id)


def _failed(failure: Failure) -> str:
    said = failure.reason.removeprefix(f"{failure.resource}: ")  # agents name it, too
    return f"{failure.task} of {failure.resource} failed on {failure.node}{said and f': {said}'}"


def _of_other_failures(failures: Mapping[str, tuple[Failure, ...]]) -> Iterator[Problem]:
    """Failures of resources that are no VMs count for their nodes."""
    for failure in chain.from_iterable(failures.values()):
        yield Problem(Grade.WARNING, ProblemKind.FAILURE, _failed(failure), node=failure.node)


def confined_by_bans(cluster: Cluster, vms: Iterable[VM]) -> Iterator[Problem]:
    """VMs that bans have left with one node or none: the loss of a node would end them, whoever
    set the bans, and whatever for."""
    hosts = [node.name for node in cluster.nodes if node.kind is not NodeKind.GUEST]
    for vm in vms:
        if not vm.constraints or vm.agent == SEAPATH:
            continue
        bans = {c.node for c in vm.constraints if c.kind is ConstraintKind.BAN and not c.node_left}
        left = [name for name in hosts if name not in bans]
        if len(left) > 1 or len(left) == len(hosts):
            continue
        where = f"can run only on {left[0]}" if left else "cannot run on any node"
        kept = ", ".join(name for name in hosts if name in bans)
        text = f"{vm.id} {where}: it is banned from {kept}"
        grade = Grade.WARNING if left else Grade.ERROR
        yield Problem(grade, ProblemKind.CONSTRAINT, text, vm.id)


_MOBILITY_PROBLEMS = {
    MobilityKind.FAILS: (Grade.WARNING, "a live migration of {} would fail"),
    MobilityKind.REBOOT: (Grade.NOTE, "a move would reboot {}"),
}


def _of_mobility(known: _Judged) -> Iterator[Problem]:
    """A VM without live migration is configured so by its owner: that is a note. A migration that
    would fail is a warning."""
    vm, mobility = known.vm, known.mobility
    found = _MOBILITY_PROBLEMS.get(mobility.kind) if mobility is not None else None
    if found is not None and mobility is not None:
        why = f": {mobility.why}" if mobility.why else ""
        text, fault = f"{found[1].format(vm.id)}{why}", known.fault or mobility.why or ""
        yield Problem(found[0], ProblemKind.MOVE, text, vm.id, fault=fault)


def _of_copies(cluster: Cluster, forecasts: Mapping[str, Forecast]) -> Iterator[Problem]:
    """A guarded migration may be late; that it will never arrive is still a warning."""
    for migration in cluster.migrations:
        forecast, vm = forecasts.get(migration.vm), cluster.vm(migration.vm)
        if forecast is None or not forecast.bad or vm is None:
            continue
        stalled = forecast.kind is ForecastKind.STALLED
        if vm.maintenance and not stalled:
            continue
        grade = Grade.ERROR if stalled and not vm.maintenance else Grade.WARNING
        left_s = reboots_in_s(vm, migration)
        reboot = f"REBOOT of {vm.id} in {duration_text(left_s)}: " if left_s is not None else ""
        text = f"{reboot}{forecast.text}"
        yield Problem(grade, ProblemKind.COPY, text, vm.id, fault=f"migration of {vm.id}")


def _of_report(report: Report | None, faulty: frozenset[str]) -> Iterator[Problem]:
    """What the doctor found wrong, for each VM concerned. Its warnings appear only in its
    own view, and so does what follows from the fault of a `faulty` node."""
    for finding in report.findings if report is not None else ():
        if finding.check == CHECK_NAME:
            continue  # the cluster state has it too, and is newer
        if finding.state is State.WRONG and not finding.involves(faulty):
            where = f" on {finding.node}" if finding.node else ""
            whose = f"{finding.vm}: " if finding.vm else ""
            what = f"{finding.check}{where}"
            text = whose + ("" if finding.seen.startswith(what) else f"{what}: ") + finding.seen
            fault = f"{finding.topic}: {finding.check}: {finding.why}"
            for vm in finding.concerns or (finding.vm,):
                node = None if vm else finding.node
                yield Problem(Grade.ERROR, ProblemKind.DOCTOR, text, vm, node, fault)


def _of_queue(queue: QueueState | None) -> Iterator[Problem]:
    """A queue that has stopped before its end."""
    if queue is not None and queue.stopped is not None and not queue.finished:
        why = queue.stopped
        text = f"the queue was {why}" if why.startswith("stopped ") else f"the queue stopped: {why}"
        yield Problem(Grade.ERROR, ProblemKind.QUEUE, text)
