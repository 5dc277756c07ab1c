"""Lets a presenter fail a node of the demo, and bring it back."""

from __future__ import annotations

from backends.model.cluster import Cluster
from backends.model.power_switches import PowerSwitches
from tui.action import ActionSpec, Scope
from tui.session.runner import NO_NODE, ActionRunner
from widgets.base.selection import Selection

FAIL_NODE = ActionSpec(
    "fail_node",
    "Fail node (demo)",
    "Cut the simulated node's power, and watch the cluster recover its VMs",
    Scope.NODE,
)
POWER_ON = ActionSpec(
    "power_on",
    "Power on (demo)",
    "Power the simulated node back on, so that it rejoins the cluster",
    Scope.NODE,
)


class PowerSwitchAction:
    """Needs no plan and no consent, since it sends no command and the node is simulated."""

    def __init__(self, runner: ActionRunner, switches: PowerSwitches, *, on: bool) -> None:
        self._runner = runner
        self._switches = switches
        self._on = on

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return self.objection(chosen) is None

    def objection(self, chosen: Selection) -> str | None:
        if chosen.node is None:
            return NO_NODE
        if self._switches.is_on(chosen.node) == self._on:
            return f"{chosen.node} is already {'on' if self._on else 'off'}."
        return None

    def begin(self, chosen: Selection) -> None:
        objection = self.objection(chosen)
        if objection is not None or chosen.node is None:
            self._runner.warn(objection or NO_NODE)
            return
        self._switches.switch(chosen.node, on=self._on)
