"""Which clock counts for an end date, if the members' clocks differ or some do not answer."""

import asyncio
import time
from types import SimpleNamespace

import pytest

from backends.backend import CommandResult
from backends.clusters.live.clocks import Clocks
from backends.model.cluster import NodeKind, NodeState, Operation
from backends.model.errors import Unreachable
from support.virtual_clock import virtually

HOUR_S = 3600
REFUSES, HANGS = "refuses", "hangs"


class Members:
    """alpha is queried, and bravo is the DC. Each has the seconds by which its clock is ahead."""

    def __init__(self, alpha, bravo, charlie, history=()):
        self.ahead_s, self.asked = {"alpha": alpha, "bravo": bravo, "charlie": charlie}, []
        nodes = [
            SimpleNamespace(name=name, kind=NodeKind.MEMBER, state=NodeState.ONLINE)
            for name in self.ahead_s
        ]
        self.reading = SimpleNamespace(
            host="alpha",
            ahead_s=alpha,
            cluster=SimpleNamespace(nodes=nodes, dc="bravo"),
            cib=SimpleNamespace(history={"web1": history}),
        )
        self.clocks = Clocks(self._find_host)

    def _find_host(self, node):
        async def run(_argv):
            self.asked.append(node)
            if self.ahead_s[node] == REFUSES:
                raise Unreachable("the login was refused")
            if self.ahead_s[node] == HANGS:
                await asyncio.Event().wait()
            return CommandResult(0, b"%d\n" % (time.time() + self.ahead_s[node]))

        return SimpleNamespace(run=run, pace=SimpleNamespace(factor=1))

    async def compare(self, older_than_s=0):
        await self.clocks.compare(self.reading, older_than_s)
        found = self.clocks.find_dc(self.reading), self.clocks.find_furthest(self.reading)
        return tuple(round(each / HOUR_S) for each in found)


@pytest.mark.parametrize(
    ("ahead_s", "hours", "misleads"),
    [
        ((0, 0, 0), (0, 0), False),
        ((-HOUR_S, 0, 0), (0, 0), True),
        ((HOUR_S, 0, 0), (0, 1), True),
        ((0, -HOUR_S, 0), (-1, 0), True),
        ((0, 0, HOUR_S), (0, 1), False),
        ((HOUR_S, HOUR_S, HOUR_S), (1, 1), False),
        ((-HOUR_S, REFUSES, HANGS), (-1, 0), False),
        ((HOUR_S, HANGS, REFUSES), (0, 1), False),
    ],
)
@virtually
async def test_the_dc_ends_a_date_and_the_fastest_clock_sets_it(ahead_s, hours, misleads):
    members = Members(*ahead_s)
    assert await members.compare() == hours
    assert members.clocks.misleads(members.reading) is misleads


@virtually
async def test_the_history_of_a_member_that_does_not_answer_shows_its_fast_clock():
    probe = Operation("charlie", "monitor", 1, 7, 0, time.time() + HOUR_S)
    assert await Members(0, 0, REFUSES, [probe]).compare() == (0, 1)
    assert await Members(0, 0, 0, [probe]).compare() == (0, 0)  # It has been corrected since.


@virtually
async def test_a_member_that_falls_silent_keeps_its_clock_until_it_leaves():
    members = Members(0, 0, HOUR_S)
    await members.compare()
    members.ahead_s["charlie"] = HANGS
    assert await members.compare() == (0, 1)
    members.reading.cluster.nodes[2].state = NodeState.OFFLINE
    assert await members.compare() == (0, 0)


@virtually
async def test_nobody_is_asked_again_too_soon():
    members = Members(0, 0, HANGS)
    for _ in range(2):
        await members.compare(older_than_s=600)
    assert members.asked == ["alpha", "bravo", "charlie"]
