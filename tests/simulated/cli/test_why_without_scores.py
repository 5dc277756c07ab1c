"""`why` without an answer of the scheduler: the rest is printed, and the failed tool is named."""

from __future__ import annotations

from collections.abc import Mapping

from backends.clusters.simulated import SimulatedBackend
from backends.model.errors import TimedOut
from support.cli.fixtures import Vmferry


class Slow(SimulatedBackend):
    async def scores(self, vm: str) -> Mapping[str, int]:
        raise TimedOut("crm_simulate gave no answer within 60 s")


def test_why_tells_what_it_knows_without_the_scheduler(vmferry: Vmferry) -> None:
    ended = vmferry("why", "web1", on=Slow(speed=0, scenario="calm"))
    assert ended.code == 0
    assert "web1 is running on alpha" in ended.out
    assert "the scores are unknown: crm_simulate gave no answer within 60 s" in ended.out
