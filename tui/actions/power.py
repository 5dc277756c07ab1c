"""Shuts the whole cluster down, and starts it again."""

from __future__ import annotations

from backends.analysis.health.power import START_KEY
from backends.analysis.power.state import list_hosts, observe_power
from backends.model.cluster import Cluster
from backends.model.replace import replace
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.power.shutdown.proposal import propose_shutdown
from backends.operations.workflows.power.start.plan import StartOptions
from backends.operations.workflows.power.start.proposal import propose_start
from backends.operations.workflows.power.start.readiness import list_expected_nodes, list_outside
from tui.action import ActionSpec, Scope
from tui.dialogs.content import Choices, Confirmation
from tui.dialogs.proposal import proposal_dialog
from tui.session.power import PowerService
from tui.session.queue import QueueService
from tui.session.runner import ActionRunner
from widgets.base.selection import Selection

SHUT_DOWN_CLUSTER = ActionSpec(
    "shutdown_cluster",
    "Shut down the cluster",
    "Stop all guests and storage, and optionally the nodes, for example before a power cut",
    Scope.CLUSTER,
    command="shutdown-cluster",
)
START_CLUSTER = ActionSpec(
    "start_cluster",
    "Start the cluster",
    "Start Pacemaker, storage and the VMs that were running before the shutdown",
    Scope.CLUSTER,
    key=START_KEY,
    command="start-cluster",
)


class _PowerAction:
    def __init__(self, runner: ActionRunner, queue: QueueService, power: PowerService) -> None:
        self._power = power
        self._runner = runner
        self._queue = queue

    def objection(self, chosen: Selection) -> str | None:
        return self._queue.objection(alone=True)


class ShutdownAction(_PowerAction):
    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return self._power.action is None

    def begin(self, chosen: Selection) -> None:
        # A repetition goes as far as the first attempt was meant to.
        stamp = self._runner.backend.cluster.shutdown.stamp
        goes_further = stamp.until in ("pacemaker", "nodes") and not stamp.is_resumed
        choices = Choices(stamp.until.upper()) if goes_further else Choices()

        async def make(_variant: int) -> Confirmation:
            self._queue.require_free(alone=True)
            depth = max((each for each in Depth if each.name in choices), default=Depth.STORAGE)
            options = ShutdownOptions(depth, is_storage_prepared="prepared" in choices)
            proposal = await propose_shutdown(self._runner.context, options)
            pacemaker = choices.switch(Depth.PACEMAKER.name, "r", "also stop Pacemaker")
            switches = [
                replace(pacemaker, on=depth >= Depth.PACEMAKER),
                choices.switch(Depth.NODES.name, "n", "also power off the nodes"),
            ]
            if proposal.plan.serves_storage:
                switches.append(choices.switch("prepared", "w", "the nodes' storage is prepared"))
            return proposal_dialog(proposal, self._power.carry_out, switches)

        self._runner.propose(SHUT_DOWN_CLUSTER.label, make)


def is_running(cluster: Cluster) -> bool:
    """Return whether Pacemaker runs on all nodes, and no shutdown has left anything to start."""
    if cluster.shutdown or cluster.stale_pacemaker():
        return False
    return not list_outside(cluster, list_expected_nodes(cluster))


class StartAction(_PowerAction):
    def objection(self, chosen: Selection) -> str | None:
        if is_running(self._runner.backend.cluster):
            return "The cluster is running."
        return super().objection(chosen)

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return bool(cluster.shutdown) and not cluster.power_runs and self._power.action is None

    def begin(self, chosen: Selection) -> None:
        """Propose a start. One that replaces a waiting start leaves out the silent nodes."""
        now = self._runner.backend.cluster
        awaited, power = self._power.list_awaited(now), observe_power(now)
        silent = [name for name in awaited if power and name in power.silent_nodes]
        if awaited and len(silent) == len(list_hosts(now)):
            self._runner.warn("No node is responding yet, so there is none to continue with.")
            return
        without = Choices(*silent)

        async def make(_variant: int) -> Confirmation:
            cluster = self._runner.backend.cluster
            if not (awaited and self._power.is_starting):
                self._queue.require_free(alone=True)
            outside = list_outside(cluster, list_expected_nodes(cluster))
            options = StartOptions(without=tuple(name for name in outside if name in without))
            switches = (
                without.switch(name, str(number) if number < 10 else "", f"start without {name}")
                for number, name in enumerate(outside, 1)
            )
            proposal = await propose_start(self._runner.context, options)
            return proposal_dialog(proposal, self._power.carry_out, switches)

        self._runner.propose("Continue without a node" if awaited else START_CLUSTER.label, make)
