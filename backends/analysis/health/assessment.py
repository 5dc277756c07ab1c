"""Finds the problems in everything that vmferry knows about a cluster. Pure."""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from math import inf
from typing import NamedTuple

from backends.analysis.constraints import (
    SEAPATH,
    is_in_force,
    left_over,
    list_shown_vms,
)
from backends.analysis.health.advice import advise_on_finding, judge_mobility
from backends.analysis.health.causes import (
    QUORUM,
    Errors,
    down_no_later_than,
    failed_fencings,
    failure_text,
    fault_of_failure,
    fault_of_lost,
    is_halted,
    quote_of,
    steps_for_failure,
    why_down,
    why_left_down,
    why_lost,
    why_offline,
    why_starting,
)
from backends.analysis.health.failover import confined_by_rules
from backends.analysis.health.holds import judge_holds
from backends.analysis.health.holdups import (
    advise_lowering_votes,
    advise_manual_fencing,
    list_lost_members,
)
from backends.analysis.health.leftovers import (
    find_block_ends,
    judge_left_off,
    judge_leftovers,
    list_leftovers,
)
from backends.analysis.health.lifting import advise_on_bans
from backends.analysis.health.migrations import judge_migrations
from backends.analysis.health.power import is_expected, judge_power
from backends.analysis.health.problems import (
    IN_MAINTENANCE,
    NO_FENCING,
    Grade,
    Health,
    HealthInputs,
    Problem,
    ProblemKind,
    Suggestion,
    one_for_each_fault,
)
from backends.analysis.health.sightings import describe_sighting, step_for_sighting
from backends.analysis.hosts import needs_libvirt
from backends.analysis.moves.mobility import Mobility
from backends.analysis.moves.queue import STOPPED, QueueState
from backends.analysis.op_history import failed_migration, places
from backends.analysis.pauses import advise_on_pause
from backends.analysis.power.state import observe_power
from backends.analysis.quorum import meaning_of_no_quorum
from backends.analysis.states import (
    Presence,
    describe_silence,
    is_down,
    node_state_text,
    presence,
    state_words,
    unmanaged_text,
)
from backends.model.change import Statement
from backends.model.cluster import (
    IS_SLOW,
    LOST,
    NODE_IS_SILENT,
    VM,
    Cluster,
    Constraint,
    ConstraintKind,
    Failure,
    HypervisorState,
    Node,
    NodeKind,
    NodeState,
    VMState,
)
from backends.model.findings import TROUBLE, Code, Finding, Report, State
from backends.model.impact import Now, Stop
from backends.model.record import Life
from backends.model.replace import replace
from backends.model.text import all_of, moment_text, with_label, with_reason, without_colons

_Problems = tuple[Problem, ...]
_FULL_PERCENT = 97


class _Judged(NamedTuple):
    """What is known of a VM, from which its problems follow."""

    vm: VM
    mobility: Mobility | None
    failures: tuple[tuple[str, str], ...]
    """The text and the error of each failure that Pacemaker remembers, the newest last."""
    fault: str
    """What is wrong with its node; empty if nothing is."""
    outage: Problem | None
    """What has become of its guest, if that is down or misplaced."""
    unmanaged: str | None
    """Why Pacemaker leaves it alone, if it does."""
    blocked_until: str | None
    """When its temporary `on-fail=block` ends, unless an operation is about to recover it."""


def judge_health(cluster: Cluster, known: HealthInputs) -> Health:
    """Return the health of one cluster state. `known`: what is known in addition to it."""
    return HealthAssessor().judge(cluster, known)


class HealthAssessor:
    """Assesses successive states of one cluster.

    A VM or report that is the same object as last time is not assessed again. If the problems are
    the same as before, the `Health` is the same object too.
    """

    def __init__(self) -> None:
        self._vms: dict[str, tuple[_Judged, _Problems]] = {}
        self._of_resources: tuple[HealthInputs | None, _Problems] = (None, ())
        self._report: tuple[Report | None, tuple[tuple[Problem, Finding], ...]] = (None, ())
        self._faulty: frozenset[str] = frozenset()
        self._found: list[_Problems] = []
        self._health = Health()

    def judge(self, cluster: Cluster, known: HealthInputs, *, only_numbers: bool = False) -> Health:
        """`only_numbers`: only loads and the progress of copies differ from the last state."""
        faults = {node.name: _fault_of(cluster, node) for node in cluster.nodes}
        if not only_numbers or not _is_same_for_vms(known, self._of_resources[0]):
            vms = list_shown_vms(cluster)
            problems = chain.from_iterable(self._resources(cluster, vms, known, faults))
            self._of_resources = (
                known,
                (
                    *problems,
                    *confined_by_bans(cluster, vms),
                    *confined_by_rules(cluster, vms),
                    *_of_unidentified(cluster),
                ),
            )
        found = list(self._all(cluster, known, faults))
        power = observe_power(cluster, self._health.power)
        if power is not None:
            found = [tuple(p for p in chain(*found) if not is_expected(cluster, power, p))]
        if cluster.shutdown:
            found.append((judge_power(cluster, power),))
        if found != self._found or power != self._health.power:
            self._found, self._health = found, replace(_sorted(found), power=power)
        return self._health

    def _resources(
        self, cluster: Cluster, vms: Iterable[VM], known: HealthInputs, faults: Mapping[str, str]
    ) -> Iterator[_Problems]:
        if cluster.limitation:
            return
        failures = _by_resource(cluster.failures)
        before, self._vms = self._vms, {}
        block_ends = find_block_ends(list_leftovers(cluster))
        for vm in vms:
            mobility, fault = known.mobilities.get(vm.id), faults.get(vm.node or "", "")
            own, last = failures.pop(vm.id, ()), before.get(vm.id)
            texts = _word_failures(own, known.errors) if own else ()
            unmanaged = None if vm.managed else unmanaged_text(cluster, vm)
            outage = _outage(cluster, vm, own, known)
            facts = (vm, mobility, texts, fault, outage, unmanaged, block_ends.get(vm.id))
            if last is None or last[0].vm is not vm or last[0] != facts:
                now = _Judged(*facts)
                last = now, (*_of_vm(now), *_of_mobility(now))
            self._vms[vm.id] = last
            yield last[1]
        yield tuple(_of_other_failures(cluster, failures, known.errors))

    def _all(
        self, cluster: Cluster, known: HealthInputs, faults: Mapping[str, str]
    ) -> Iterator[_Problems]:
        yield tuple(_of_cluster(cluster))
        for node in cluster.nodes:
            if node.name not in known.rebooting:
                yield tuple(_of_node(cluster, node, known))
        problems = self._of_resources[1]
        rescued = {*known.rescued, *_list_unprobed(cluster)}
        yield tuple(_while_rescued(each, rescued) for each in problems) if rescued else problems
        yield tuple(judge_migrations(cluster))
        yield tuple(judge_leftovers(cluster))
        yield tuple(map(judge_left_off, known.left_off))
        yield tuple(judge_holds(cluster))
        faulty = frozenset(name for name, fault in faults.items() if fault)
        if known.report is not self._report[0] or faulty != self._faulty:
            self._report = (known.report, tuple(_of_report(known.report, faulty)))
            self._faulty = faulty
        yield tuple(each for each, found in self._report[1] if not _is_outdated(cluster, found))
        yield tuple(_of_queue(known.queue))


def _is_same_for_vms(known: HealthInputs, last: HealthInputs | None) -> bool:
    if last is None or known.mobilities is not last.mobilities:
        return False
    is_same = (known.errors, known.down_since) == (last.errors, last.down_since)
    return is_same and known.lease_waits == last.lease_waits


def _list_unprobed(cluster: Cluster) -> Iterator[str]:
    """VMs that count as stopped only while an operation holds them, as adopt and release do."""
    for each in cluster.records:
        vm = cluster.vm(each.resource) if each.maintenance and each.life is Life.RUNNING else None
        if vm is not None and not vm.nodes and len(vm.found_on) == 1:
            yield vm.id


def _while_rescued(problem: Problem, rescued: Collection[str]) -> Problem:
    """An abort makes the migration fail on purpose, and clears that failure itself."""
    kinds = (ProblemKind.MISPLACED, ProblemKind.DOWN, ProblemKind.STATE, ProblemKind.FAILURE)
    expected = problem.vm in rescued and problem.kind in kinds
    return replace(problem, grade=Grade.NOTE) if expected else problem


def _word_failures(failures: Iterable[Failure], errors: Errors) -> tuple[tuple[str, str], ...]:
    return tuple((failure_text(each, errors), quote_of(each, errors)) for each in failures)


def _by_resource(failures: Iterable[Failure]) -> dict[str, tuple[Failure, ...]]:
    found: dict[str, tuple[Failure, ...]] = {}
    for failure in sorted(failures, key=lambda failure: failure.at or 0.0):
        found[failure.resource] = (*found.get(failure.resource, ()), failure)
    return found


def _without_repeats(problems: Iterable[Problem]) -> list[Problem]:
    """Keep the first of the problems that say the same, as the state and the doctor may."""
    first: dict[tuple[str, str | None, str | None], Problem] = {}
    for problem in problems:
        first.setdefault((problem.text, problem.vm, problem.node), problem)
    return list(first.values())


def _sorted(found: Iterable[_Problems]) -> Health:
    worst_first = sorted(chain.from_iterable(found), key=lambda problem: problem.order)
    problems = _without_repeats(worst_first)
    vms: dict[str, list[Problem]] = defaultdict(list)
    nodes: dict[str, list[Problem]] = defaultdict(list)
    for problem in problems:
        if problem.vm is not None:
            vms[problem.vm].append(problem)
        elif problem.node is not None:
            nodes[problem.node].append(problem)
    down: dict[str, list[Problem]] = defaultdict(list)
    outages = (p for p in problems if p.kind is ProblemKind.DOWN and p.grade is Grade.ERROR)
    for problem in sorted(outages, key=lambda problem: problem.since or inf):
        down[problem.fault].append(problem)
    return Health(
        tuple(problems),
        {name: tuple(its) for name, its in vms.items()},
        {name: tuple(its) for name, its in nodes.items()},
        tuple(one_for_each_fault(problems)),
        {fault: tuple(its) for fault, its in down.items()},
    )


def _of_cluster(cluster: Cluster) -> Iterator[Problem]:
    stale = cluster.stale_pacemaker()
    if stale is not None and stale.late:
        text = f"Pacemaker is slow to respond: {stale.reason}"
        yield Problem(Grade.WARNING, ProblemKind.SILENCE, text, reason=stale.reason)
    elif stale is not None:
        text = f"Pacemaker is not responding on any node: {stale.reason}"
        look = Suggestion("check the services on a node", "systemctl status pacemaker corosync")
        yield Problem(Grade.ERROR, ProblemKind.SILENCE, text, steps=(look,), reason=stale.reason)
    elif cluster.quorum is False:
        yield _no_quorum(cluster)
    elif cluster.quorum is None and not cluster.limitation:
        yield Problem(Grade.WARNING, ProblemKind.CLUSTER, "the quorum status is unknown")
    if cluster.maintenance:
        yield Problem(Grade.WARNING, ProblemKind.CLUSTER, IN_MAINTENANCE)
    if cluster.fencing_enabled is False:
        yield Problem(Grade.WARNING, ProblemKind.CLUSTER, NO_FENCING)


def _no_quorum(cluster: Cluster) -> Problem:
    lost = all_of(list_lost_members(cluster))
    steps = (
        Suggestion(f"bring back {lost}, or repair the network between the nodes"),
        *advise_lowering_votes(cluster),
    )
    return Problem(
        Grade.ERROR,
        ProblemKind.NO_QUORUM,
        f"no quorum{lost and f' without {lost}'}",
        fault=QUORUM,
        meaning=meaning_of_no_quorum(cluster),
        steps=steps if lost else (Suggestion("count the votes", "corosync-quorumtool -s"),),
    )


def _fault_of(cluster: Cluster, node: Node) -> str:
    """Return what is wrong with a node and with all VMs on it; empty if nothing is."""
    if node.state in LOST:
        return fault_of_lost(cluster, node.name)
    silent = node.hypervisor.is_silent or any(each.node == node.name for each in cluster.stale)
    return f"libvirt on {node.name}" if silent and needs_libvirt(cluster, node) else ""


_NODE_PROBLEMS = {
    NodeState.PENDING: (Grade.WARNING, node_state_text(NodeState.PENDING)),
    NodeState.MAINTENANCE: (Grade.NOTE, "in maintenance mode"),
    NodeState.STANDBY: (Grade.NOTE, "in standby"),
}


def _is(name: str, state: str) -> str:
    return Statement.about(name, state, " is ")


def _unclean(cluster: Cluster, name: str, error: str | None) -> Problem:
    meaning = f"its VMs are restarted elsewhere only once {name} is known to be off; until then "
    waiting = Problem(
        Grade.ERROR,
        ProblemKind.UNCLEAN,
        _is(name, "unclean, waiting to be fenced"),
        node=name,
        fault=fault_of_lost(cluster, name),
        meaning=f"{meaning}they may still be running there",
    )
    if is_halted(cluster):
        return replace(waiting, text=_is(name, "unclean, and cannot be fenced without quorum"))
    if not (failed := failed_fencings(cluster, name)):
        return replace(
            waiting,
            steps=(Suggestion("wait for fencing to finish, and do not start any VM by hand"),),
        )
    reason = error or failed[-1].reason
    return replace(
        waiting,
        kind=ProblemKind.FENCING_FAILED,
        text=f"fencing of {name} FAILED{reason and f' ({reason})'}",
        steps=advise_manual_fencing(name),
    )


def _judge_offline(cluster: Cluster, name: str) -> Problem:
    fenced = [e.at for e in cluster.fencing if e.node == name and e.status == "success" and e.at]
    when = moment_text(max(fenced), cluster.taken_at) if fenced else ""
    cause = why_offline(cluster, name)
    return Problem(
        Grade.ERROR,
        ProblemKind.NODE,
        _is(name, with_reason("offline", cause.reason)),
        node=name,
        fault=cause.fault,
        meaning=when and f"it was last fenced at {when}",
        steps=cause.steps,
    )


def _is_full(node: Node) -> bool:
    """Return whether a node has hardly any memory left. Unused huge pages count as free."""
    if not node.memory_bytes or node.memory_used_bytes is None:
        return False
    used_bytes = node.memory_used_bytes - (node.free_huge_pages_bytes or 0)
    return 100 * used_bytes > _FULL_PERCENT * node.memory_bytes


def _of_node(cluster: Cluster, node: Node, known: HealthInputs) -> Iterator[Problem]:
    fault, name, stale = _fault_of(cluster, node), node.name, cluster.stale
    if node.state is NodeState.UNCLEAN:
        yield _unclean(cluster, name, known.fencing_errors.get(name))
    elif node.state is NodeState.OFFLINE:
        yield _judge_offline(cluster, name)
    elif (found := _NODE_PROBLEMS.get(node.state)) is not None:
        grade, words = found
        yield Problem(grade, ProblemKind.NODE, _is(name, words), node=name, fault=fault)
    if node.state not in LOST and _is_full(node):
        text = _is(name, f"almost out of memory (over {_FULL_PERCENT} % used)")
        balance = Suggestion("move VMs to other nodes", "vmferry balance", "B")
        yield Problem(Grade.WARNING, ProblemKind.NODE, text, node=name, steps=(balance,))
    if node.health is not None:
        grade = Grade.WARNING if node.health == "red" else Grade.NOTE
        yield Problem(grade, ProblemKind.NODE, f"the health of {name} is {node.health}", node=name)
    if node.shutting_down and node.state is not NodeState.OFFLINE:
        text = f"Pacemaker is being stopped on {name}"
        yield Problem(Grade.WARNING, ProblemKind.NODE, text, node=name, fault=fault)
    for domain in node.unmanaged_domains:
        text = f"{domain.name} is running on {name} outside Pacemaker"
        yield Problem(Grade.NOTE, ProblemKind.NODE, text, node=name)
    silent = {each.source: each.reason for each in stale if each.node == name}
    if node.hypervisor.is_silent and node.state is NodeState.ONLINE:
        silent["libvirt"] = node.hypervisor.reason or "no reason given"
    if "libvirt" in silent and not needs_libvirt(cluster, node):
        del silent["libvirt"]
    for source, reason in silent.items():
        text = describe_silence(source, name, reason)
        steps = _steps_for_libvirt(node) if source == "libvirt" else ()
        quoted = "" if reason in (NODE_IS_SILENT, IS_SLOW) else reason
        yield Problem(
            Grade.WARNING,
            ProblemKind.SOURCE,
            text,
            node=name,
            fault=fault,
            steps=steps,
            reason=quoted,
        )


def _steps_for_libvirt(node: Node) -> tuple[Suggestion, ...]:
    if node.hypervisor.state is HypervisorState.UNKNOWN and not node.hypervisor.is_late:
        return ()  # The node was not reached, so the daemon may be well.
    units = node.hypervisor.daemons.main or "libvirtd virtqemud"
    return (Suggestion(f"on {node.name}, check the daemon", f"systemctl status {units}"),)


_VM_PROBLEMS = {
    VMState.FAILED: Grade.ERROR,
    VMState.BLOCKED: Grade.ERROR,
    VMState.UNKNOWN: Grade.WARNING,
    VMState.PAUSED: Grade.WARNING,
}


def _outage(
    cluster: Cluster, vm: VM, failures: tuple[Failure, ...], known: HealthInputs
) -> Problem | None:
    if vm.found_on:
        text, steps = describe_sighting(vm), (step_for_sighting(cluster, vm),)
        return Problem(
            Grade.ERROR, ProblemKind.MISPLACED, text, vm.id, fault=f"VM {vm.id}", steps=steps
        )
    if vm.state is VMState.RUNNING or not (guest := presence(cluster, vm)).is_outage:
        return None
    if guest is Presence.LOST:
        cause = why_lost(cluster, vm.node or "")
    elif vm.state is VMState.STARTING:
        cause = why_starting(vm, waits_for_lease=vm.id in known.lease_waits)
    elif vm.missing:
        cause = why_left_down(cluster, vm, failures, known.errors)
    else:
        cause = why_down(cluster, vm, failures, known.errors)
    since = known.down_since.get(vm.id)
    return Problem(
        Grade.ERROR,
        ProblemKind.DOWN,
        _is(vm.id, f"DOWN{cause.reason and f': {cause.reason}'}"),
        vm.id,
        fault=cause.fault,
        steps=cause.steps,
        reason=cause.reason,
        since=since or down_no_later_than(cluster, vm),
        or_earlier=since is None,
        quote=cause.quote,
    )


def _steps_for_state(vm: VM) -> tuple[Suggestion, ...]:
    if vm.state is VMState.PAUSED:
        return (Suggestion(advise_on_pause(vm)),)
    if vm.state is not VMState.BLOCKED:
        return ()
    logs = Suggestion(
        "show its logs, including libvirt's messages", f"vmferry logs --vm {vm.id}", "L"
    )
    if failed_migration(vm) is None or vm.missing:
        return (logs,)
    return Suggestion(
        "recover it without restarting the guest", f"vmferry abort {vm.id}", "a"
    ), logs


def _of_vm(known: _Judged) -> Iterator[Problem]:
    """Yield what is wrong with a VM. A failure that Pacemaker remembers of a VM that runs is
    over."""
    vm, failures = known.vm, known.failures
    own = known.outage.fault if known.outage is not None else f"VM {vm.id}"
    grade = Grade.NOTE if vm.state is VMState.STOPPED else _VM_PROBLEMS.get(vm.state)
    if known.outage is not None:
        yield known.outage
    elif grade is not None:
        where = f" on {vm.node}" if vm.node else ""
        gone = ", where libvirt cannot find its guest" if vm.missing else ""
        last, quote = failures[-1] if failures else ("", "")
        why = last and f", because {last}"
        if known.blocked_until and vm.state is VMState.BLOCKED:
            why += f"; Pacemaker will restart it at {known.blocked_until}"
        verb, state = state_words(vm)
        text: str = Statement.about(vm.id, f"{state}{where}{gone}{why}", f" {verb} ")
        fault, steps = known.fault or own, _steps_for_state(vm)
        yield Problem(grade, ProblemKind.STATE, text, vm.id, fault=fault, steps=steps, quote=quote)
    elif vm.failed and not failures:
        text = f"Pacemaker has recorded a failure of {vm.id}"
        yield Problem(Grade.WARNING, ProblemKind.FAILURE, text, vm.id, fault=own)
    if grade is None and known.fault and not (known.outage and vm.state is VMState.STARTING):
        text = f"cannot tell whether {vm.id} is running: {known.fault} is not responding"
        yield Problem(Grade.WARNING, ProblemKind.SOURCE, text, vm.id, fault=known.fault)
    for text, quote in failures:
        grade = Grade.WARNING if vm.failed else Grade.NOTE
        yield Problem(grade, ProblemKind.FAILURE, text, vm.id, fault=own, quote=quote)
    if not vm.found_on and len(places(vm)) > 1 and vm.state in (VMState.RUNNING, VMState.FAILED):
        text = f"Pacemaker reports {vm.id} as active on {' and '.join(vm.nodes)}"
        yield Problem(Grade.ERROR, ProblemKind.STATE, text, vm.id, fault=own)
    if known.unmanaged:
        yield Problem(Grade.NOTE, ProblemKind.STATE, _is(vm.id, known.unmanaged), vm.id)
    elif vm.maintenance:
        yield Problem(Grade.NOTE, ProblemKind.STATE, _is(vm.id, "in maintenance mode"), vm.id)
    for constraint in left_over(vm):
        left = f"still has the constraint {constraint.id} from an earlier move or ban"
        yield Problem(Grade.NOTE, ProblemKind.CONSTRAINT, Statement.about(vm.id, left), vm.id)


def _of_unidentified(cluster: Cluster) -> Iterator[Problem]:
    """Pacemaker calls a paused guest running too, and only libvirt tells them apart."""
    if cluster.awaits_names:
        return
    for vm in cluster.vms:
        if vm.is_unidentified and vm.state is VMState.RUNNING:
            text = f"cannot tell whether {vm.id} is running: its domain name could not be read"
            look = Suggestion(
                "check its config file", shlex.join(("vmferry", "doctor", "--vm", vm.id))
            )
            steps, fault = (look,), "names of domains"
            yield Problem(Grade.WARNING, ProblemKind.SOURCE, text, vm.id, fault=fault, steps=steps)


def _of_other_failures(
    cluster: Cluster, failures: Mapping[str, tuple[Failure, ...]], errors: Errors
) -> Iterator[Problem]:
    """Failures of resources that are no VMs count for their nodes."""
    for failure in chain.from_iterable(failures.values()):
        text, fault = failure_text(failure, errors), fault_of_failure(cluster, failure)
        steps = steps_for_failure(failure, errors)
        problem = Problem(Grade.WARNING, ProblemKind.FAILURE, text, node=failure.node, fault=fault)
        yield replace(problem, steps=steps, quote=quote_of(failure, errors))


def confined_by_bans(cluster: Cluster, vms: Iterable[VM]) -> Iterator[Problem]:
    """VMs that bans have left with one node or none: the loss of a node would end them, whoever
    set the bans, and whatever for."""
    hosts = [node.name for node in cluster.nodes if node.kind is not NodeKind.GUEST]
    for vm in vms:
        if not vm.constraints or vm.agent == SEAPATH:
            continue
        in_force = [c for c in vm.constraints if is_in_force(cluster, c)]
        bans = {c.node: c for c in in_force if c.kind is ConstraintKind.BAN and c.node in hosts}
        left = [name for name in hosts if name not in bans]
        if len(left) > 1 or len(left) == len(hosts):
            continue
        where = f"can run only on {left[0]}" if left else "cannot run on any node"
        kept = ", ".join(name for name in hosts if name in bans)
        text = Statement.about(vm.id, f"{where}: it is banned from {kept}")
        grade = Grade.WARNING if left else Grade.ERROR
        fault = f"VM {vm.id}" if is_down(vm) else ""
        steps = _steps_for_bans(cluster, vm, [*bans.values()])
        yield Problem(grade, ProblemKind.CONSTRAINT, text, vm.id, fault=fault, steps=steps)


def _steps_for_bans(cluster: Cluster, vm: VM, bans: Sequence[Constraint]) -> tuple[Suggestion, ...]:
    if vm.state not in (VMState.RUNNING, VMState.STOPPED):
        return ()  # During a migration or after its failure, that could restart the guest.
    return advise_on_bans(cluster, vm, bans, may_be_intended=True)


def _of_mobility(known: _Judged) -> Iterator[Problem]:
    if known.mobility is None:
        return
    problem = judge_mobility(known.vm.id, known.mobility, known.fault)
    if problem is not None:
        yield problem


def _of_report(report: Report | None, faulty: frozenset[str]) -> Iterator[tuple[Problem, Finding]]:
    """Yield the doctor's errors and urgent warnings, for each VM concerned. What follows from
    another error, or from the fault of a `faulty` node, appears only in the doctor's own view."""
    report = report or Report(())
    for finding in report.findings:
        grade = _grade_finding(report, finding)
        # A hung mount is the cause of a silent libvirt, not its consequence.
        follows = finding.involves(faulty) and finding.code is not Code.MOUNT_HUNG
        if grade is not None and not (finding.in_state or finding.cause or follows):
            where = f" on {finding.node}" if finding.node else ""
            what = f"{finding.check}{where}"
            text = with_label(what, finding.seen) if finding.needs_label else finding.seen
            if finding.vm:
                text = Statement.about(finding.vm, without_colons(text), ": ")
            fault = f"{finding.topic}: {finding.check}: {finding.why}"
            steps = tuple(advise_on_finding(report, finding))
            for vm in finding.concerns or (finding.vm,):
                node = None if vm else finding.node
                problem = Problem(
                    grade, ProblemKind.DOCTOR, text, vm, node, fault, finding.why, steps
                )
                yield replace(problem, is_shared=vm != finding.vm), finding


def _is_outdated(cluster: Cluster, finding: Finding) -> bool:
    """Whether it is only about a VM's migration to the node on which that VM has since arrived."""
    vm = cluster.vm(finding.vm) if finding.vm and finding.live_only else None
    targets = {path.target for path in finding.paths if path.source is None}
    return vm is not None and vm.node is not None and targets == {vm.node}


def _grade_finding(report: Report, finding: Finding) -> Grade | None:
    """Return `None` for what needs no attention before the next move."""
    impact = finding.impact
    if finding.state is State.WRONG:
        return Grade.ERROR
    is_urgent = impact.stop is Stop.LOSES_STATE or impact.now in (Now.AT_RISK, Now.IMPAIRED)
    may_hang = impact.now is Now.UNKNOWN and finding.doubts_storage
    if is_urgent or (may_hang and finding.node not in report.restricted_nodes):
        return Grade.WARNING if finding.state in TROUBLE else None
    return None


def _of_queue(queue: QueueState | None) -> Iterator[Problem]:
    """A queue that has stopped before its end."""
    if queue is not None and queue.stopped is not None and not queue.finished:
        why = queue.stopped
        text = f"the queue was {why}" if why == STOPPED else f"the queue stopped: {why}"
        yield Problem(Grade.ERROR, ProblemKind.QUEUE, text)
