"""Runs this board's shutdown or start of the cluster, and lays out the checklist of anybody's."""

from __future__ import annotations

import time
from functools import partial

from backends.analysis.health.power import RETRY_KEY, START_KEY
from backends.analysis.power.text import KEEP_STORAGE_ON, list_stages
from backends.model.checklist import Status
from backends.model.cluster import Cluster
from backends.model.keys import own_key
from backends.model.power import Power, PowerState
from backends.model.replace import replace
from backends.model.text import duration_text
from backends.operations.planning.proposal import AnyProposal
from backends.operations.workflows.power.start.readiness import list_expected_nodes, list_outside
from tui.session.checklist import list_nodes
from tui.session.runner import ActionRunner, RunningAction, running_action
from widgets.bars.tasks import Task
from widgets.base.lines import Span
from widgets.base.marks import Tone


class PowerService:
    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner
        self._last: RunningAction | None = None
        self._is_start = False

    @property
    def action(self) -> RunningAction | None:
        """Return the shutdown or start that this board is running."""
        return self._last if self._last in self._runner.under_way else None

    @property
    def is_starting(self) -> bool:
        return self._is_start and self.action is not None

    def carry_out(self, proposal: AnyProposal) -> None:
        """Run a confirmed shutdown or start. It replaces a start that is running."""
        if self._is_start and self.action is not None:
            self._runner.interrupt(self.action, partial(self.carry_out, proposal))
            return
        self._last, self._is_start = running_action(proposal), not proposal.traits.stops_cluster
        self._runner.start(proposal, action=self._last)

    def stop_start(self) -> None:
        if self._is_start and self.action is not None:
            key = own_key(START_KEY)
            text = f"The start was stopped. Running VMs keep running. Press {key} to continue."
            self._runner.interrupt(self.action, partial(self._runner.warn, text))

    def list_awaited(self, cluster: Cluster) -> list[str]:
        """Return the nodes that have yet to join, while this board's start is waiting."""
        if not self.is_starting or self.time_left_s is None:
            return []
        return list_outside(cluster, list_expected_nodes(cluster))

    @property
    def time_left_s(self) -> float | None:
        """Return how much longer this board's operation will wait, if it is waiting."""
        progress = self._runner.steps.get(self.action) if self.action else None
        if progress is None or progress.gives_up_at is None:
            return None
        return max(0.0, progress.gives_up_at - time.monotonic())

    def list_tasks(self, cluster: Cluster, power: Power, lines: int) -> list[Task]:
        """Return the heading, the checklist, and the step of this board's operation."""
        heading = self._make_heading(cluster, power)
        if cluster.history_position is not None:
            heading = replace(heading, keys=())
        stages = list_stages(cluster, power)
        current = [(each.text, Tone.TEXT) for each in stages if each.status is Status.ACTIVE]
        progress = self._runner.steps.get(self.action) if self.action else None
        below = [Task((" " * 11, Tone.MUTED), ((progress.line, Tone.MUTED),))] if progress else []
        return [heading, *list_nodes(stages, current, below, max(3, lines - 1))]

    def _make_heading(self, cluster: Cluster, power: Power) -> Task:
        storage: Span = (KEEP_STORAGE_ON, Tone.WARN)
        if power.state is PowerState.OFF:
            facts = (("no guests or resources are running", Tone.TEXT),)
            return Task(("○ Cluster off", Tone.TEXT), facts, ((START_KEY, "Start the cluster"),))
        if power.state is PowerState.STOPPING:
            return Task(("◔ Stopping the cluster", Tone.BUSY), (storage,))
        if power.state is PowerState.STARTING:
            return self._describe_start(cluster)
        if power.is_start:
            return Task(("✖ START INCOMPLETE", Tone.BAD), (storage,), ((START_KEY, "Retry"),))
        keys = ((RETRY_KEY, "Retry"), (START_KEY, "Start again"))
        return Task(("✖ SHUTDOWN INCOMPLETE", Tone.BAD), (storage,), keys)

    def _describe_start(self, cluster: Cluster) -> Task:
        task = Task(("◔ Starting the cluster", Tone.BUSY))
        if not self.is_starting:
            return task
        keys = [("z", "Stop")]
        if self.list_awaited(cluster):
            keys.insert(0, (START_KEY, "Skip nodes…"))
        if (left_s := self.time_left_s) is not None:
            task = replace(task, facts=((f"timeout in {duration_text(left_s)}", Tone.TEXT),))
        return replace(task, keys=tuple(keys))
