"""The copies and the configuration of the lab, seen and disturbed without vmferry."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from difflib import unified_diff
from xml.etree import ElementTree

from lab import Lab
from search.oracle import find_faults, observe, read_log
from support.engine.aftermath import Aftermath
from support.waiting import PATIENCE_S

_EMPTY_SETS = "/cib/configuration//*[contains(name(), '_attributes')][not(*)][not(@id-ref)]"


def is_copying(lab: Lab, vm: str, source: str = "alpha") -> bool:
    return "Data remaining" in lab.run(source, "virsh", "domjobinfo", lab.domains[vm], check=False)


def fail_copy(lab: Lab, vm: str, source: str = "alpha") -> None:
    lab.run(source, "virsh", "domjobabort", lab.domains[vm])


def rest(lab: Lab) -> None:
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster at rest")


def epoch(lab: Lab) -> int:
    """Rises with each change of the configuration."""
    return int(lab.cib().attrib["epoch"])


def preferred(lab: Lab, vm: str) -> str | None:
    """The node that the constraint of a move names."""
    constraint = lab.cib().find(f".//rsc_location[@id='cli-prefer-{vm}']")
    return None if constraint is None else constraint.get("node")


def order_after(first: str, *dependents: str) -> str:
    orders = (
        f'<rsc_order id="{vm}-after-{first}" first="{first}" then="{vm}"/>' for vm in dependents
    )
    return f"<constraints>{''.join(orders)}</constraints>"


class Log:
    """What Pacemaker logs from now on."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        powered = (name for name, node in lab.members.items() if node.init_pid)
        self._sizes = {node: len(read_log(lab, node)) for node in powered}

    def find(self, pattern: str) -> list[str]:
        logs = (read_log(self._lab, node)[size:] for node, size in self._sizes.items())
        return [found for log in logs for found in re.findall(pattern, log)]

    def list_guarded(self) -> list[str]:
        """Return the VMs that were put into maintenance mode for their own sake."""
        return self.find(r"vmferry-(\w+)-.*maintenance=\w+ .*for=\1\b")


def exact_configuration(lab: Lab) -> list[str]:
    """With ids, order and empty sets. Without what Pacemaker's tools and agents note there."""
    configuration = lab.cib().find("configuration")
    for parent in list(configuration.iter()):
        for child in list(parent):
            if child.tag == "utilization" or child.get("name") == "last-lrm-refresh":
                parent.remove(child)
    text = ElementTree.canonicalize(ElementTree.tostring(configuration), strip_text=True)
    return text.replace("><", ">\n<").splitlines()


@contextmanager
def without_trace(lab: Lab, aftermath: Aftermath, warned: tuple[str, ...] = ()) -> Iterator[None]:
    """Afterwards no guest was rebooted, the scheduler has never ordered that, nothing has failed,
    and the configuration is exactly as before. `warned`: the guests whose stop the scheduler may
    have planned, as the plan has said."""
    lab.cluster.ask("cibadmin", "--delete-all", "--force", "--xpath", _EMPTY_SETS)
    rest(lab)
    aftermath.begin()
    before, configured = observe(lab), exact_configuration(lab)
    yield
    aftermath.check()
    faults = [*find_faults(before, observe(lab), "", warned)]
    assert not faults, faults
    changed = "\n".join(unified_diff(configured, exact_configuration(lab), lineterm=""))
    assert not changed, changed
