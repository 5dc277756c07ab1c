"""Runs the doctor in the background, and keeps what it has found."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

from backends.analysis.op_history import calls
from backends.analysis.states import silent_nodes
from backends.backend import Backend
from backends.model.cluster import LOST, CibVersion, Cluster
from backends.model.errors import VmferryError
from backends.model.findings import Code, Finding, Report, State
from backends.model.plan import Verdict
from backends.model.replace import replace
from backends.operations.planning.completion import advise
from tui.action import ActionSpec, Scope
from tui.session.runner import ActionRunner
from widgets.base.selection import Selection
from widgets.doctor.rows import Examination, new_and_gone

EXAMINE = ActionSpec(
    "examine",
    "Run doctor",
    "Run the doctor",
    Scope.CLUSTER,
    changes=False,
)
GROUP = "examination"
RESTING = "rest from an examination"
RETURNED = "examination after a node's return"
AFTER_RETURN_S = 60.0
"""The least time between two examinations that are caused by nodes that answer again. An
examination itself can make an overloaded libvirt answer late."""
_BUG = "a bug in vmferry stopped it"


class DoctorService:
    """One examination at a time. `on_examined` is called after each."""

    def __init__(
        self,
        runner: ActionRunner,
        clock: Callable[[], float] = time.time,
        on_examined: Callable[[], None] = lambda: None,
    ) -> None:
        self._runner = runner
        self._on_examined = on_examined
        self.clock = clock
        self.report: Report | None = None
        """The newest report."""
        self.examination = Examination()
        """The same, with its age and what has changed."""
        self._version: CibVersion | None = None
        """The configuration that was examined."""
        self._again = False
        self._silent: frozenset[str] = frozenset()
        """The nodes that were silent or still joining during an examination, and are not back."""
        self._returned: frozenset[str] = frozenset()
        """Those that have answered again since the last examination began."""
        self._missed: frozenset[str] = frozenset()
        """The VMs that were moving during the last examination, and could not be checked."""
        self._next_after_return = 0.0
        """When a node that answers again may cause the next examination, monotonic seconds."""

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return True

    def objection(self, chosen: Selection) -> str | None:
        return None

    def begin(self, chosen: Selection) -> None:
        self.examine()

    def adjust(self, verdict: Verdict) -> Verdict:
        """The verdict with the doctor's findings applied, if there are any."""
        if self.report is None:
            return verdict
        return advise(replace(self._runner.context, report=self.report), verdict)

    def examine(self) -> None:
        """Examine the cluster; if an examination runs, once more after it."""
        if self.examination.running_since is not None:
            self._again = True
            return
        self._again = False
        self.set_examination(replace(self.examination, running_since=self.clock()))
        self._runner.ui.run_in_background(GROUP, self._examine)

    def examine_when_old(self) -> None:
        """Examine the cluster if the report is old and no examination runs.

        After a costly examination there is a pause; who asks meanwhile gets the new report
        afterwards.
        """
        if self.examination.running_since is not None:
            return
        if self.examination.is_old(self.clock()):
            self.examine()
        elif self.examination.stale_since is not None:
            self._runner.ui.run_in_background(RESTING, self._examine_when_rested, exclusive=True)

    async def _examine_when_rested(self) -> None:
        await asyncio.sleep(self.examination.rests_for_s(self.clock()))
        self.examine_when_old()

    def set_examination(self, examination: Examination) -> None:
        self.examination = examination
        self._runner.ui.redraw()

    async def _examine(self) -> None:
        before = await self._runner.backend.settled()
        self._missed = frozenset()
        self._silent, self._returned = (
            self._silent | _list_absent(self._runner.backend.cluster),
            frozenset(),
        )
        examine = await asyncio.to_thread(_load)
        try:
            report = await examine(self._runner.backend)
        except VmferryError as error:
            self.set_examination(replace(self.examination, failed=str(error), running_since=None))
        else:
            self._follow_nodes(self._runner.backend.cluster)
            self._missed = _list_missed(report, before, self._runner.backend.cluster)
            self._take(_without(report, self._returned), before.version)
        if self._again:
            self.examine()
        self._on_examined()

    def _take(self, report: Report, version: CibVersion | None) -> None:
        known, report = self.examination, _keep_blocked_ports(self.report, report)
        self.report, self._version = report, version
        report = _with_one_doubt(report)
        new, gone = new_and_gone(known.report, report)
        self.set_examination(
            Examination(
                report, self.clock(), before=known.at, new=new, gone=gone, waiting=known.waiting
            )
        )
        self.follow_configuration(self._runner.backend.cluster)

    def ended_by_a_bug(self) -> None:
        """The error is reported elsewhere; the examination must not seem to go on."""
        self.set_examination(replace(self.examination, failed=_BUG, running_since=None))

    def _follow_nodes(self, cluster: Cluster) -> None:
        """What was found about a silent node is out of date as soon as it answers again."""
        if self.examination.running_since is not None:
            self._silent |= _list_absent(cluster)
        if self._silent and (back := self._silent - _list_absent(cluster)):
            self._silent, self._returned = self._silent - back, self._returned | back
            if self.report is not None:
                self.report = _without(self.report, back)
                self.set_examination(replace(self.examination, report=self.report))
            self._runner.ui.run_in_background(RETURNED, self._examine_returned, exclusive=True)

    def _follow_vms(self, cluster: Cluster) -> None:
        """A guest that the doctor has looked for in the wrong place is examined once it rests."""
        if self._missed and not cluster.migrations and not cluster.busy_resources:
            self._missed = frozenset()
            self.examine()

    async def _examine_returned(self) -> None:
        await asyncio.sleep(self._next_after_return - time.monotonic())
        if self._returned:
            self._next_after_return = time.monotonic() + AFTER_RETURN_S
            self.examine()

    def follow_configuration(self, cluster: Cluster) -> None:
        """Notice that the configuration or a node has changed since the examination."""
        self._follow_nodes(cluster)
        self._follow_vms(cluster)
        known, now = self._version, cluster.version
        if known is None or now is None or self.examination.stale_since is not None:
            return
        if (known.admin_epoch, known.epoch) != (now.admin_epoch, now.epoch):
            self.set_examination(replace(self.examination, stale_since=cluster.taken_at))


def _list_absent(cluster: Cluster) -> frozenset[str]:
    """Return the nodes that cannot be examined fully. The doctor skips a node that is still
    joining the cluster, although its libvirt already answers."""
    return silent_nodes(cluster) | {node.name for node in cluster.nodes if node.state in LOST}


def _list_missed(report: Report, before: Cluster, after: Cluster) -> frozenset[str]:
    """Return the VMs with an unanswered check that have moved, stopped or started meanwhile."""
    unchecked = {each.vm for each in report.findings if each.state is State.UNKNOWN}
    earlier = {vm.id: calls(vm) for vm in before.vms if vm.id in unchecked}
    return frozenset(
        vm.id
        for vm in after.vms
        if vm.id in earlier and (calls(vm) != earlier[vm.id] or vm.id in after.busy_resources)
    )


def _keep_blocked_ports(before: Report | None, report: Report) -> Report:
    """Add the blocked migration ports of the earlier report, if this one could not try them."""
    untried = {(f.check, f.node) for f in report.findings if f.code is Code.PORTS_NOT_TRIED}
    if before is None or not untried:
        return report
    blocked = (f for f in before.findings if f.hinders and (f.check, f.node) in untried)
    return replace(report, findings=(*blocked, *report.findings))


def _with_one_doubt(report: Report) -> Report:
    """Replace the unknown findings by their common cause, if they have one."""
    if report.common_doubt is None:
        return report
    doubts = [each for each in report.findings if each.state is State.UNKNOWN]
    one = [replace(each, seen=report.common_doubt, node=None, vm=None) for each in doubts[:1]]
    known = [each for each in report.findings if each.state is not State.UNKNOWN]
    return replace(report, findings=tuple(sorted((*known, *one), key=lambda f: f.state.rank)))


def _without(report: Report, nodes: frozenset[str]) -> Report:
    """The report, in which nothing is known of these nodes."""
    if not nodes:
        return report
    seen = "it did not respond, and will be examined again"
    unknown = (Finding.of_silence(seen, n) for n in sorted(nodes))
    kept = (each for each in report.findings if not each.involves(nodes))
    return replace(report, findings=tuple(sorted((*kept, *unknown), key=lambda f: f.state.rank)))


def _load() -> Callable[[Backend], Awaitable[Report]]:
    """Imported late: loading all checks would take a fifth of the time until the first board."""
    from backends.doctor.examine import examine

    return examine
