"""The fencing history of a real Pacemaker 2.1.2 is dated by the boot of a node."""

from __future__ import annotations

import tarfile

import pytest

from backends.backend import CommandResult
from backends.history.inputs.fencings import BOOT_TIME, HISTORY, parse_boot_time
from backends.history.remote import HistorySource, NodeHistory
from backends.model.errors import Unreachable
from support.incidents.saved_incident import Kept
from support.paths import TESTS

SAMPLE = TESTS / "samples/incidents/2.1.2/the_dc_was_killed.tar.xz"


def recorded(name: str) -> bytes:
    with tarfile.open(SAMPLE) as archive:
        return archive.extractfile(name).read()


class Nodes(HistorySource):
    """`later_s`: by node, how long after the witness it has booted. The others are down."""

    nodes = ("alpha", "bravo", "charlie")

    def __init__(self, **later_s: float) -> None:
        self.later_s = later_s

    async def open(self): ...

    async def close(self): ...

    async def search_configs(self, files): ...

    async def ask(self, node, argv, stdin=b"", *, timeout_s=10.0):
        if node is not None and node not in self.later_s:
            raise Unreachable("no route", where=node)
        booted_at = parse_boot_time(recorded("boot.txt")) + self.later_s.get(node, 0)
        answers = {HISTORY: recorded("fencings.xml"), BOOT_TIME: f"{booted_at}\n0\n".encode()}
        return CommandResult(exit_status=0, stdout=answers[argv], stderr=b"")


class Recorded(NodeHistory):
    def __init__(self, nodes: Nodes, sample=SAMPLE) -> None:
        super().__init__(nodes)
        self.inputs = Kept.read(sample).inputs
        self.files = tuple(each.file for each in self.inputs[:-1])

    async def read(self, files):
        return [each for each in self.inputs if each.file in files]

    async def present(self):
        return self.inputs[-1]


async def test_the_node_that_has_been_up_longest_dates_a_fencing() -> None:
    history = Recorded(Nodes(alpha=86400, bravo=0))
    (fencing,) = await history.fencings()
    assert (fencing.kind, fencing.node) == ("node-fenced", "charlie")
    assert history.inputs[0].at - 1 < fencing.at < history.inputs[-1].at


async def test_no_fencing_is_invented_if_all_nodes_have_rebooted_since() -> None:
    assert await Recorded(Nodes(alpha=86400, bravo=86400)).fencings() == ()


@pytest.mark.parametrize("rounded_off_s", [0.0, 0.5, 0.99])
async def test_the_last_input_of_a_node_that_is_cut_off_does_not_hide_its_fencing(rounded_off_s):
    # Here charlie has written an input of its own 0.9 s before it was fenced.
    cut_off = TESTS / "samples/incidents/2.1.11/the_token_was_lost.tar.xz"
    later_s = Kept.read(cut_off).fencings[0].at - Kept.read(SAMPLE).fencings[0].at
    history = Recorded(Nodes(bravo=later_s - rounded_off_s), cut_off)
    assert [each.node for each in await history.fencings()] == ["charlie"]
