"""What the lab's nodes say of themselves and of each other, without vmferry."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import cycle
from threading import Event, Thread
from xml.etree import ElementTree

from lab import Lab, LabError

_SERVES = {("online", "true"), ("standby", "false")}


def boot_ids(lab: Lab) -> dict[str, str]:
    return {node: lab.run(node, "cat", "/proc/sys/kernel/random/boot_id") for node in lab.nodes}


def rebooted_since(lab: Lab, before: dict[str, str]) -> set[str]:
    return {node for node, boot_id in boot_ids(lab).items() if boot_id != before[node]}


def dc(lab: Lab) -> str:
    return lab.crm_mon().findall("./summary/current_dc")[0].attrib["name"]


@contextmanager
def watched(lab: Lab) -> Iterator[list[tuple[str, ...]]]:
    """Which nodes were out of service at the same moment, in the order of their first sighting.
    One node is asked until it leaves service: one that has just joined takes all others for lost.
    """
    seen: list[tuple[str, ...]] = []
    over = Event()

    def watch() -> None:
        witnesses = cycle(lab.nodes)
        witness = next(witnesses)
        while not over.wait(1):
            try:
                status = lab.run(witness, "crm_mon", "-1", "--output-as=xml")
            except LabError:
                continue
            nodes = ElementTree.fromstring(status).findall("./nodes/node")
            # While a new DC is elected, nodes in service are pending, which is shown as standby.
            nodes = [node for node in nodes if node.get("pending") != "true"]
            out = tuple(n.attrib["name"] for n in nodes if not set(n.items()) >= _SERVES)
            if out and out not in seen:
                seen.append(out)
            if any(n.get("name") == witness and n.get("standby") == "true" for n in nodes):
                witness = next(witnesses)

    thread = Thread(target=watch)
    thread.start()
    try:
        yield seen
    finally:
        over.set()
        thread.join()
