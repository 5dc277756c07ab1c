"""A small simulated cluster on which a test stages what the simulated world cannot do."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from lxml import etree

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.state import MiB
from backends.model.cluster import Cluster
from backends.model.findings import Facts, Probe, ProbeResult
from backends.model.plan import Action, Command
from backends.model.replace import replace
from support.operations.scene import HookedWriter


class StagedCluster(SimulatedBackend):
    """web1 runs on alpha, web2 on bravo and db-primary on charlie. All are small and idle."""

    def __init__(self, vms: int = 3) -> None:
        super().__init__(3, vms, 1, speed=0, scenario="calm")
        self.answers: dict[tuple[str, str], ProbeResult] = {}
        """What a node answers instead, by node and name of the probe."""
        self.failures: dict[str, Facts] = {}
        """The nodes that cannot be asked."""
        self._predictions: dict[str, Sequence[Action]] = {}
        self._elements: list[tuple[str, str]] = []
        for guest in self.world.state.guests.values():
            guest.dirty_rate_bytes_per_s, guest.memory_bytes, guest.apart_from = 0.0, 64 * MiB, None

    def show(self, change: Callable[[Cluster], Cluster]) -> None:
        """Change each state that vmferry sees from now on."""
        read = self.world.cluster
        self.world.cluster = lambda: change(read())
        self._states.publish(self.world.cluster())

    def cut_off(self, node: str, **how: bool) -> None:
        """Let no probe reach this node, while Pacemaker still does."""
        self.failures[node] = Facts(node, error="no route to host", **how)

    def predict_also(self, text: str, *actions: Action) -> None:
        """Have the scheduler add these actions for any command that contains the text."""
        self._predictions[text] = actions

    def configure(self, section: str, xml: str) -> None:
        """Add an element to the CIB, without any effect on the simulated world."""
        self._elements.append((section, xml))

    def before_sending(self, text: str, event: Callable[[], object]) -> None:
        """Let something happen once, before the first command that contains the text."""
        due = [event]

        async def happen(command: Command) -> None:
            if due and text in f"{command} {command.purpose}":
                due.pop()()

        self.writer = HookedWriter(self.writer, happen)

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        facts = await super().collect(node, probes)
        outputs = {name: self.answers.get((node, name), own) for name, own in facts.outputs.items()}
        return self.failures.get(node) or replace(facts, outputs=outputs)

    async def simulate(self, commands):
        return (*await super().simulate(commands), *self._list_predicted(commands))

    async def simulate_states(self, steps):
        transitions = (*await super().simulate_states(steps), *map(self._list_predicted, steps))
        return tuple(filter(None, transitions))

    def _list_predicted(self, commands: Sequence[Command]) -> tuple[Action, ...]:
        sent = " ".join(map(str, commands))
        due = (actions for text, actions in self._predictions.items() if text in sent)
        return tuple(action for actions in due for action in actions)

    async def configuration(self) -> bytes:
        root = etree.fromstring(await super().configuration())
        for section, xml in self._elements:
            root.find(f"configuration/{section}").append(etree.fromstring(xml))
        return etree.tostring(root)

    general_configuration = configuration
