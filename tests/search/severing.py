"""The target of a running copy is lost, and no reset tells the source."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass
from xml.etree.ElementTree import tostring

from lab import Lab, power
from search.oracle import Observation, list_orders, list_processes
from support.waiting import PATIENCE_S

FENCED_WITHIN_S = 60
"""After the bare command, virsh gives its target up within about half a minute."""


@dataclass(frozen=True)
class Severing:
    node: str
    victims: frozenset[str]
    """The guests that the loss of this node would restart without any migration."""
    copies: tuple[str, ...]
    """The VMs that were migrating to it."""
    fenced_after_s: float

    def list_faults(self) -> Iterator[str]:
        if self.fenced_after_s > FENCED_WITHIN_S:
            yield f"failover: {self.node} was fenced only after {self.fenced_after_s:.0f} s"


def read_cib(lab: Lab) -> str:
    return tostring(lab.cib(), encoding="unicode")


def sever(lab: Lab, vm: str, before: Observation, cib: str) -> Severing | None:
    """Cut the link of the node to which the VM migrates, and wait for its fencing. `cib`: from
    before the command."""
    (source,), processes = before.processes[vm], list_processes(lab)
    target = next((node for node in processes.get(vm, ()) if node != source), None)
    if target is None or source not in processes[vm]:
        return None  # The copy has ended meanwhile.
    fenced, began = len(power.list_fenced(lab)), time.monotonic()
    lab.run(target, "ip", "link", "set", "eth0", "down")
    lab.kill(target)  # It could still reach the lab's power switch, and fence the source.
    lab.wait(lambda: target in power.list_fenced(lab)[fenced:], PATIENCE_S, "its fencing")
    fenced_after_s = time.monotonic() - began
    simulated = lab.run(source, "crm_simulate", "-R", "-p", f"--node-fail={target}", stdin=cib)
    residents = {name for name, nodes in processes.items() if nodes == (target,)}
    copies = tuple(name for name, nodes in processes.items() if target in nodes and nodes[1:])
    victims = frozenset({*residents, *list_orders(simulated)})
    return Severing(target, victims, copies, fenced_after_s)
