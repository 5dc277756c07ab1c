"""Shuts the whole cluster down, and starts it again."""

from __future__ import annotations

from backends.model.cluster import Cluster
from backends.model.replace import replace
from backends.operations.power.options import Depth, ShutdownOptions
from backends.operations.power.readiness import list_expected_nodes, list_outside
from backends.operations.power.shutdown import propose_shutdown
from backends.operations.power.start import StartOptions, propose_start
from tui.action import ActionSpec, Scope
from tui.dialogs.content import Choices, Confirmation
from tui.dialogs.proposal import proposal_dialog
from tui.session.queue import QueueService
from tui.session.runner import ActionRunner
from widgets.base.selection import Selection

SHUT_DOWN_CLUSTER = ActionSpec(
    "shutdown_cluster",
    "Shut down the cluster",
    "Stop all guests and storage, and on request the nodes, as before a power cut",
    Scope.CLUSTER,
    command="shutdown-cluster",
)
START_CLUSTER = ActionSpec(
    "start_cluster",
    "Start the cluster",
    "Start Pacemaker, storage and the VMs that ran before the cluster was shut down",
    Scope.CLUSTER,
    command="start-cluster",
)


class _PowerAction:
    def __init__(self, runner: ActionRunner, queue: QueueService) -> None:
        self._runner = runner
        self._queue = queue

    def objection(self, chosen: Selection) -> str | None:
        return self._queue.objection(alone=True)


class ShutdownAction(_PowerAction):
    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return True

    def begin(self, chosen: Selection) -> None:
        choices = Choices()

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
            return proposal_dialog(proposal, self._runner.start, switches)

        self._runner.propose(SHUT_DOWN_CLUSTER.label, make)


class StartAction(_PowerAction):
    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return bool(cluster.shutdown)

    def begin(self, chosen: Selection) -> None:
        without = Choices()

        async def make(_variant: int) -> Confirmation:
            self._queue.require_free(alone=True)
            cluster = self._runner.backend.cluster
            outside = list_outside(cluster, list_expected_nodes(cluster))
            options = StartOptions(without=tuple(name for name in outside if name in without))
            switches = (
                without.switch(name, str(number) if number < 10 else "", f"start without {name}")
                for number, name in enumerate(outside, 1)
            )
            proposal = await propose_start(self._runner.context, options)
            return proposal_dialog(proposal, self._runner.start, switches)

        self._runner.propose(START_CLUSTER.label, make)
